package faults

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// clusterBehindHAProxy creates a three-node cluster behind one HAProxy with Debian's default
// settings, which do not propagate client disconnects to the servers.
func clusterBehindHAProxy(s Site) (*Deployment, error) {
	return clusterBehind("haproxy", func(_, address string, servers []string) (string, error) {
		var nodes strings.Builder
		for i, server := range servers {
			fmt.Fprintf(&nodes, "\tserver node-%d %s check\n", i+1, strings.TrimPrefix(server, "http://"))
		}
		return fmt.Sprintf(`defaults
	mode http
	option dontlognull
	timeout connect 5000
	timeout client 50000
	timeout server 50000
frontend clients
	bind %s
	default_backend nodes
backend nodes
%s`, address, &nodes), nil
	}, runHAProxy)(s)
}

// clusterBehindOurHAProxy is like clusterBehindHAProxy, but uses deploy/haproxy.cfg.
func clusterBehindOurHAProxy(s Site) (*Deployment, error) {
	return clusterBehind("haproxy", func(_, address string, servers []string) (string, error) {
		text, err := os.ReadFile("../../../deploy/haproxy.cfg")
		addresses := []string{":80", address}
		for i, server := range servers {
			addresses = append(addresses, fmt.Sprintf("10.0.0.%d:3000", i+1), strings.TrimPrefix(server, "http://"))
		}
		return strings.NewReplacer(addresses...).Replace(string(text)), err
	}, runHAProxy)(s)
}

func runHAProxy(_, config string) *exec.Cmd { return exec.Command("haproxy", "-db", "-f", config) }
