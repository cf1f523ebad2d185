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

// On Debian and Ubuntu, /etc/hosts has 127.0.1.1 for the name of the machine. A server that listens at that name is not reachable from
// other machines.

// listeningNames returns the hosts at which the server listens, by setting.
func (c *Command) listeningNames() map[string]string {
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

// lookupSoon returns the addresses of a host, if the resolver answers soon.
func lookupSoon(host string) ([]net.IP, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return net.DefaultResolver.LookupIP(ctx, "ip", host)
}

// warnOfLoopbackNames warns of names, other than localhost, that mean only this machine here.
func warnOfLoopbackNames(log *slog.Logger, names map[string]string, lookup func(host string) ([]net.IP, error)) {
	for setting, host := range names {
		if host == "" || certs.IsLoopbackHost(host) || net.ParseIP(host) != nil {
			continue
		}
		addresses, err := lookup(host)
		if err == nil && len(addresses) > 0 && !slices.ContainsFunc(addresses, func(ip net.IP) bool { return !ip.IsLoopback() }) {
			log.Warn("no other machine can connect, since this name means only this machine here (see /etc/hosts): listen at 0.0.0.0",
				"setting", setting, "name", host, "address", addresses[0].String())
		}
	}
}
