package serve

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"slices"
	"time"

	"holdfast/internal/access/certs"
)

// On Debian and Ubuntu, /etc/hosts maps the machine's own name to 127.0.1.1. A server that listens
// on that name is unreachable from other machines, so this file warns about it.

// listenHosts returns the hosts that the server listens on, keyed by the setting that names each.
func (c *Command) listenHosts() map[string]string {
	names := map[string]string{"--host (HOST)": string(c.Host)}
	for setting, address := range map[string]string{
		"--redis-listen (REDIS_LISTEN)":                          string(c.RedisListen),
		"--peer-addr (PEER_ADDR), without another --peer-listen": cmp.Or(string(c.PeerListen), string(c.PeerAddr)),
	} {
		if host, _, err := net.SplitHostPort(address); err == nil {
			names[setting] = host
		}
	}
	return names
}

// lookupWithTimeout resolves host, giving up after one second.
func lookupWithTimeout(host string) ([]net.IP, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return net.DefaultResolver.LookupIP(ctx, "ip", host)
}

// warnLoopbackNames logs a warning for each of the given host names that resolves only to loopback
// addresses. It skips localhost and IP addresses.
func warnLoopbackNames(log *slog.Logger, names map[string]string, lookup func(host string) ([]net.IP, error)) {
	for setting, host := range names {
		if host == "" || certs.IsLoopbackHost(host) || net.ParseIP(host) != nil {
			continue
		}
		addresses, err := lookup(host)
		if err == nil && len(addresses) > 0 && !slices.ContainsFunc(addresses, func(ip net.IP) bool { return !ip.IsLoopback() }) {
			log.Warn("other machines cannot connect, because this name resolves to a loopback address (see /etc/hosts); listen on 0.0.0.0 instead",
				"setting", setting, "name", host, "address", addresses[0].String())
		}
	}
}
