package problems

import (
	"slices"
	"strings"

	"holdfast/internal/platform/lists"
)

// Cluster holds the problems of all nodes, as one node has collected them.
type Cluster struct {
	Node      string      `json:"node,omitempty"` // the ID of the collecting node; empty if redacted
	Problems  Merged      `json:"problems"`
	Unchecked []Unchecked `json:"unchecked,omitempty"`
}

// Unchecked is a node whose problems are unknown.
type Unchecked struct {
	Node   string `json:"node,omitempty"` // empty if redacted
	Reason string `json:"reason"`
}

// NoResponse is the only value of [Unchecked.Reason].
const NoResponse = "no_response"

// Peer is what another node has reported about itself.
type Peer struct {
	ID        string
	Responded bool
	Problems  []Relayed
}

// Relayed is a problem as nodes send it to each other. It has both messages, because only the node
// that serves the caller knows the caller's permissions.
type Relayed struct {
	Code    Code   `json:"code"`
	Message string `json:"message"`
	Public  string `json:"public"`
}

// Relay converts a list for another node.
func Relay(list []Problem) []Relayed {
	var relayed []Relayed
	for _, problem := range list {
		relayed = append(relayed, Relayed{problem.Code, problem.Message, problem.public})
	}
	return relayed
}

// cluster merges this node's problems, which are given in own, with those of its peers. Apart from
// unchecked nodes, the result does not depend on which node collects it.
func (s *State) cluster(own []Problem) *Cluster {
	c := &Cluster{Node: s.Node}
	views := []View{nodeView(s.Node, own)}
	for _, peer := range s.Peers {
		if !peer.Responded {
			c.Unchecked = append(c.Unchecked, Unchecked{peer.ID, NoResponse})
			continue
		}
		list := lists.Map(peer.Problems, func(r Relayed) Problem { return Problem{r.Code, r.Message, r.Public} })
		views = append(views, nodeView(peer.ID, list))
	}
	slices.SortFunc(views, func(a, b View) int { return strings.Compare(a.Server, b.Server) })
	c.Problems = append(Merged{}, Merge(views)...) // send [] instead of null
	return c
}

func nodeView(id string, list []Problem) View {
	notReady := slices.ContainsFunc(list, func(p Problem) bool { return p.Code == NotReady })
	return View{Server: id, Ready: !notReady, Problems: list}
}

// redact removes the details and the node IDs; see [Redact].
func (c *Cluster) redact() {
	public := Merged{}
	for _, entry := range c.Problems {
		public.Add(plain(entry.Code, entry.public))
	}
	c.Node, c.Problems = "", public
	for i := range c.Unchecked {
		c.Unchecked[i].Node = ""
	}
}
