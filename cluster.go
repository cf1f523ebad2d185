package holdfast

// Cluster is the state of a cluster as seen by one of its nodes. It is a snapshot: the leader may
// have changed by the time the caller reads it.
type Cluster struct {
	Name    string `json:"cluster"`          // a random name that identifies the cluster
	ID      string `json:"id"`               // the node that responded
	Leader  string `json:"leader,omitempty"` // empty while there is no leader
	Term    uint64 `json:"term"`             // increases with each election
	Applied uint64 `json:"applied"`          // index of the last log entry that this node has applied
	Nodes   []Node `json:"nodes"`            // ordered by ID

	// Problem explains why no locks are granted while there is no leader. If the quorum is lost, it
	// says which nodes are unreachable, since when, and how many are needed. It is empty while
	// there is a leader.
	Problem string `json:"problem,omitempty"`
}

// Node is a member of a cluster.
type Node struct {
	ID   string `json:"id"`
	API  string `json:"api,omitempty"` // URL for clients; empty while the node is unreachable
	Peer string `json:"peer"`          // host:port for the other nodes
	Role Role   `json:"role"`

	// Lag is the number of log entries by which the node trails the most up-to-date reachable node,
	// usually the leader. It is zero while the node is unreachable.
	Lag uint64 `json:"lag"`

	// Problem explains why a reachable node cannot store changes, for example because its disk is
	// read-only. It is empty for a healthy node.
	Problem string `json:"problem,omitempty"`
}

// Role is the current role of a node in its cluster.
type Role string

// The roles of a node.
const (
	RoleLeader   Role = "leader"   // decides on requests and writes the log
	RoleFollower Role = "follower" // replicates the log and votes; forwards requests to the leader
	RoleJoining  Role = "joining"  // is catching up with the log and does not vote yet
	RoleAway     Role = "away"     // is unreachable
)
