package netns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"time"
)

// Host is a simulated machine. It shares everything but its network with the real machine.
type Host struct {
	Name string

	network    *Network
	number     int // the last byte of the host's address
	space      *namespace
	resolvesTo []*Host // see ResolveTo

	// The name servers report the address with the number cachedNumber until cachedUntil.
	cachedNumber int
	cachedUntil  time.Time
}

// FullName returns the name under which the other hosts resolve h.
func (h *Host) FullName() string { return h.Name + "." + Domain }

// Addr returns the host's IP address.
func (h *Host) Addr() netip.Addr {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	return address(h.number)
}

func address(number int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(number)}) }

func hardwareAddress(a netip.Addr) net.HardwareAddr { return append([]byte{2, 0}, a.AsSlice()...) }

func (h *Host) namespace() *namespace {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	return h.space
}

// Command returns a command that runs on the host. The started process becomes the program itself,
// so signals reach the program directly. The command's environment must include PATH.
func (h *Host) Command(program string, args ...string) *exec.Cmd {
	const script = `for file in "$0"/*; do mount -n --bind "$file" "/etc/${file##*/}" || exit; done; exec "$@"`
	return h.namespace().command("unshare", append([]string{"--mount", "sh", "-c", script, h.network.etc, program}, args...)...)
}

// DialContext connects from h to another host, like [net.Dialer.DialContext]. The address must
// contain that host's name or full name. No name server is involved.
func (h *Host) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	name, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	target := h.network.Host(name)
	if target == nil {
		return nil, fmt.Errorf("the network has no host %q", name)
	}
	var conn net.Conn
	err = h.namespace().enter(func() (err error) {
		// Given a single IP address, the dialer opens the socket on the calling goroutine.
		conn, err = new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(target.Addr().String(), port))
		return err
	})
	return conn, err
}

// Listen listens on a TCP port of the host. Port 0 selects a free port.
func (h *Host) Listen(port uint16) (net.Listener, error) {
	var listener net.Listener
	err := h.namespace().enter(func() (err error) {
		listener, err = net.Listen("tcp", netip.AddrPortFrom(h.Addr(), port).String())
		return err
	})
	return listener, err
}

// PowerOff disconnects the host and then kills its processes, so that the other hosts receive
// neither a FIN nor a reset.
func (h *Host) PowerOff() error {
	err := h.network.bridge.ip("link delete dev " + h.Name)
	h.namespace().close()
	return err
}

// PowerOn reconnects a host that is off. The host starts without processes, connections or drop
// rules.
func (h *Host) PowerOn() error {
	space, err := newNamespace()
	if err != nil {
		return err
	}
	h.network.mu.Lock()
	h.space = space
	h.network.mu.Unlock()
	err = h.network.bridge.ip(
		fmt.Sprintf("link add name %s type veth peer name eth0 address %s netns %d", h.Name, hardwareAddress(h.Addr()), space.keeper),
		fmt.Sprintf("link set dev %s master br0 up", h.Name),
	)
	if err != nil {
		return err
	}
	// Without segmentation offload, a drop rule sees packets of the size that a real network has.
	commands := []string{"link set lo up", fmt.Sprintf("address add %s/24 dev eth0", h.Addr()), "link set eth0 gso_max_segs 1 up"}
	// Static ARP entries keep a dead host silent, as in a cloud network. Without them, connections
	// to it would soon fail with "no route to host".
	for i := range maxAddresses {
		other := address(i + 1)
		commands = append(commands, fmt.Sprintf("neighbor replace %s lladdr %s dev eth0", other, hardwareAddress(other)))
	}
	return space.ip(commands...)
}

// ChangeAddr gives an unused address to a host that is off. Only name servers report the new
// address; see [Network.UseNameServers].
func (h *Host) ChangeAddr() error {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	if h.network.assigned == maxAddresses {
		return errors.New("the network has no unused address")
	}
	h.cachedNumber, h.cachedUntil = h.number, time.Now().Add(h.network.dnsLag)
	h.network.assigned++
	h.number = h.network.assigned
	return nil
}

// Drop makes the host silently discard each incoming packet that satisfies one of the nftables
// matches, such as "tcp dport 7000" or a result of [From] or [Percent]. It replaces the host's
// earlier rules, so a call without arguments heals the host.
func (h *Host) Drop(matches ...string) error {
	rules := []string{
		"add table ip faults",
		"add chain ip faults incoming { type filter hook input priority 0; }",
		"flush chain ip faults incoming",
	}
	for _, match := range matches {
		rules = append(rules, "add rule ip faults incoming iifname eth0 "+match+" drop")
	}
	return run(h.namespace().command("nft", "-f", "-"), strings.Join(rules, "\n")+"\n")
}

// Balance makes the host forward each new connection on a TCP port to one of the targets, chosen at
// random, as kube-proxy does. Without targets, the host refuses new connections. A call replaces the
// host's earlier targets, but does not affect existing connections.
func (h *Host) Balance(port uint16, targets ...*Host) error {
	rules := []string{
		"add table ip balancer",
		"add chain ip balancer incoming { type nat hook prerouting priority -100; }",
		"add chain ip balancer outgoing { type nat hook postrouting priority 100; }",
		"flush table ip balancer",
		"add rule ip balancer outgoing ct status dnat masquerade",
	}
	for i, target := range targets {
		rules = append(rules, fmt.Sprintf("add rule ip balancer incoming tcp dport %d numgen random mod %d == 0 dnat to %s", port, len(targets)-i, target.Addr()))
	}
	const script = "echo 1 >/proc/sys/net/ipv4/ip_forward && exec nft -f -"
	return run(h.namespace().command("sh", "-c", script), strings.Join(rules, "\n")+"\n")
}

// From returns a match for [Host.Drop] that selects the packets from h.
func From(h *Host) string { return "ip saddr " + h.Addr().String() }

// Percent returns a match for [Host.Drop] that selects a random share of all packets, from 1 to 100
// percent.
func Percent(share int) string { return fmt.Sprint("numgen random mod 100 <= ", share-1) }
