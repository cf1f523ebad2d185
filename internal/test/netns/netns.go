// Package netns simulates the machines of a local network with Linux network namespaces. Unlike a
// proxy on the loopback interface, such a network can lose packets silently, so programs meet the
// real timeouts of TCP and of the resolver.
//
// Each [Host] is a namespace, and so is the bridge that connects the hosts. Nothing is added to the
// real machine's network, and the hosts can reach only each other. Any number of networks can
// therefore use the same addresses and ports at the same time.
//
// The namespaces and their processes disappear when the process that created them exits, even if it
// is killed. The package needs root, iproute2 and nftables; see [Available].
package netns

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// Domain is the DNS domain of all hosts.
const Domain = "locks.internal"

// maxAddresses limits how many addresses a network can assign.
const maxAddresses = 32

// ErrNotPermitted means that this process cannot create namespaces.
var ErrNotPermitted = errors.New("network namespaces need Linux, and root with CAP_SYS_ADMIN and CAP_NET_ADMIN")

// Available returns an error if [New] cannot work on this machine. The error wraps
// [ErrNotPermitted] unless the only obstacle is a missing program.
func Available() error {
	if err := run(exec.Command("unshare", "--net", "--mount", "true"), ""); err != nil {
		return fmt.Errorf("%w: %w", ErrNotPermitted, err)
	}
	for _, program := range []string{"ip", "nft"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%w; install it with: apt-get install iproute2 nftables", err)
		}
	}
	if err := run(exec.Command("unshare", "--net", "ip", "link", "set", "lo", "up"), ""); err != nil {
		return fmt.Errorf("%w: %w", ErrNotPermitted, err)
	}
	return nil
}

// Network is a set of hosts on one bridge. It is safe for concurrent use.
type Network struct {
	etc    string // directory of the files that the hosts see in /etc
	bridge *namespace
	hosts  []*Host

	mu       sync.Mutex    // also guards the mutable fields of each Host
	assigned int           // number of addresses assigned so far
	dnsLag   time.Duration // see SetDNSLag
}

// New creates a network of hosts with the given names, which must be valid interface names. The
// hosts get the addresses 10.0.0.1, 10.0.0.2 and so on, and find each other's [Host.FullName] in
// /etc/hosts. New keeps its files in a subdirectory of dir. The caller must close the network.
func New(dir string, names ...string) (*Network, error) {
	if len(names) > maxAddresses {
		return nil, fmt.Errorf("a network has at most %d hosts", maxAddresses)
	}
	etc, err := filepath.Abs(filepath.Join(dir, "etc"))
	if err != nil {
		return nil, err
	}
	bridge, err := newNamespace()
	if err != nil {
		return nil, err
	}
	n := &Network{etc: etc, bridge: bridge, assigned: len(names)}
	for i, name := range names {
		n.hosts = append(n.hosts, &Host{Name: name, network: n, number: i + 1})
	}
	if err := n.start(); err != nil {
		n.Close()
		return nil, err
	}
	return n, nil
}

func (n *Network) start() error {
	if err := n.bridge.ip("link add br0 type bridge", "link set br0 up"); err != nil {
		return err
	}
	var hosts strings.Builder
	for _, h := range n.hosts {
		fmt.Fprintln(&hosts, h.Addr(), h.FullName())
		if err := h.PowerOn(); err != nil {
			return err
		}
	}
	return n.configureResolver(hosts.String(), "nameserver 127.0.0.1\n")
}

func (n *Network) configureResolver(hosts, resolvConf string) error {
	return errors.Join(
		os.MkdirAll(n.etc, 0o755),
		os.WriteFile(filepath.Join(n.etc, "hosts"), []byte("127.0.0.1 localhost\n"+hosts), 0o644),
		os.WriteFile(filepath.Join(n.etc, "resolv.conf"), []byte(resolvConf), 0o644),
		os.WriteFile(filepath.Join(n.etc, "nsswitch.conf"), []byte("hosts: files dns\n"), 0o644),
	)
}

// Hosts returns all hosts, in the order of the names that were passed to [New].
func (n *Network) Hosts() []*Host { return n.hosts }

// Host returns the host with the given name or full name, or nil if there is none.
func (n *Network) Host(name string) *Host {
	for _, h := range n.hosts {
		if name == h.Name || name == h.FullName() {
			return h
		}
	}
	return nil
}

// BridgeCommand returns a command that runs in the namespace of the bridge. The bridge is called
// br0, and each of its ports is named after a host.
func (n *Network) BridgeCommand(program string, args ...string) *exec.Cmd {
	return n.bridge.command(program, args...)
}

// Close kills the processes of all hosts, and removes the network.
func (n *Network) Close() {
	for _, h := range n.hosts {
		if space := h.namespace(); space != nil {
			space.close()
		}
	}
	n.bridge.close()
}
