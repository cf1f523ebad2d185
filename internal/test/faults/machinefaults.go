package faults

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"holdfast/internal/test/netns"
)

// packetLoss is the fault kind in which a machine silently drops some or all incoming packets.
const packetLoss = "packet loss"

// longestSilence limits the faults of machines. It is long enough for clients to fail over.
const longestSilence = 8 * time.Second

// nodeMachines returns the nodes that have their own machines. The target is the node's process,
// so that no other fault uses the process while its machine is off.
func (r *round) nodeMachines() []any {
	if r.d.machines == nil {
		return nil
	}
	return r.nodes()
}

// allMachines returns the nodes, the load balancer, the first name server and the client machines.
func (r *round) allMachines() []any {
	m := r.d.machines
	if m == nil {
		return nil
	}
	all := append(r.nodeMachines(), m.balancer, m.nameServers[0])
	for _, h := range m.clients {
		all = append(all, h)
	}
	return all
}

func losePower(r *round, target any, _ *rand.Rand) (func() error, error) {
	m := r.d.machines
	node := m.network.Host(nameOf(target))
	return func() error { return m.powerOn(r.ctx, node) }, m.powerOff(node)
}

func losePackets(r *round, target any, rng *rand.Rand) (func() error, error) {
	m := r.d.machines
	h := m.network.Host(nameOf(target))
	matches := []string{netns.Percent(100), netns.Percent(5 + rng.IntN(25)), netns.From(m.nodes[rng.IntN(len(m.nodes))])}
	if _, isNode := target.(*Process); isNode {
		matches = append(matches, "tcp dport 7000")
	}
	match := fmt.Sprintf("ip saddr != %s %s", m.ops.Addr(), matches[rng.IntN(len(matches))])
	return func() error { return h.Drop() }, h.Drop(match)
}

// powerOff turns off the machine of a node.
func (m *machines) powerOff(node *netns.Host) error {
	p := m.server(node)
	p.SetMayExit(true)
	defer p.SetMayExit(false)
	err := node.PowerOff()
	p.Kill() // waits for the exit
	return err
}

// powerOn turns on the machine of a node, and waits until the node is ready.
func (m *machines) powerOn(ctx context.Context, node *netns.Host) error {
	if err := node.PowerOn(); err != nil {
		return err
	}
	return m.server(node).Start(ctx)
}
