package netns

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

// UseNameServers makes all hosts resolve names through DNS instead of /etc/hosts. They query the
// given servers in order. A name server stops permanently when its host is powered off; for a
// temporary outage, use [Host.Drop].
func (n *Network) UseNameServers(servers ...*Host) error {
	var resolvConf strings.Builder
	for _, h := range servers {
		var conn net.PacketConn
		space := h.namespace()
		err := space.enter(func() (err error) {
			conn, err = net.ListenPacket("udp", net.JoinHostPort(h.Addr().String(), "53"))
			return err
		})
		if err != nil {
			return err
		}
		context.AfterFunc(space.ctx, func() { conn.Close() })
		go n.serveNames(conn)
		fmt.Fprintln(&resolvConf, "nameserver", h.Addr())
	}
	return n.configureResolver("", resolvConf.String())
}

// ResolveTo makes the name servers return the addresses of the targets for the name of h, as they do
// for a headless Service in Kubernetes.
func (h *Host) ResolveTo(targets ...*Host) {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	h.resolvesTo = targets
}

// SetDNSLag makes the name servers report a host's former address for the given time after each later
// call of [Host.ChangeAddr], as a DNS cache does.
func (n *Network) SetDNSLag(lag time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dnsLag = lag
}

// publishedAddr returns the address that the name servers report for h.
func (h *Host) publishedAddr() netip.Addr {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	if time.Now().Before(h.cachedUntil) {
		return address(h.cachedNumber)
	}
	return address(h.number)
}

func (h *Host) nameTargets() []*Host {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	if h.resolvesTo == nil {
		return []*Host{h}
	}
	return h.resolvesTo
}

// serveNames responds to DNS queries until conn is closed.
func (n *Network) serveNames(conn net.PacketConn) {
	packet := make([]byte, 1500)
	for {
		size, sender, err := conn.ReadFrom(packet)
		if err != nil {
			return
		}
		var query dnsmessage.Message
		err = query.Unpack(packet[:size])
		if err != nil || len(query.Questions) != 1 {
			continue
		}
		response, err := n.resolve(query).Pack()
		if err != nil {
			continue
		}
		conn.WriteTo(response, sender) // the resolver retries if the response is lost
	}
}

func (n *Network) resolve(query dnsmessage.Message) *dnsmessage.Message {
	response := &dnsmessage.Message{
		Header:    dnsmessage.Header{ID: query.ID, Response: true, Authoritative: true, RecursionAvailable: true},
		Questions: query.Questions,
	}
	question := query.Questions[0]
	h := n.Host(strings.TrimSuffix(question.Name.String(), "."))
	switch {
	case h == nil:
		response.RCode = dnsmessage.RCodeNameError
	case question.Type == dnsmessage.TypeA:
		for _, target := range h.nameTargets() {
			response.Answers = append(response.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: question.Name, Class: dnsmessage.ClassINET},
				Body:   &dnsmessage.AResource{A: target.publishedAddr().As4()},
			})
		}
	}
	return response
}
