package disk

import (
	"cmp"
	"crypto/rand"
	"strings"

	"holdfast/internal/stores/raftstore/raftfix"
)

// Every service has a random name, which lets clients detect that two servers belong to different
// services. The name survives restarts, restores, and the conversion of a single server to a
// cluster:
//
//  - A single server stores the service name in the stable store, next to Raft's keys. Backups
//    include it.
//  - If a cluster is created from data that already has a service name, the cluster is named
//    SERVICE.RANDOM, so every node can derive the service name from the cluster name. The random
//    suffix distinguishes clusters that were created from the same data, such as a cluster and one
//    restored from its backup.
//  - If a cluster is created from data without a service name, the cluster name has no dot and
//    also serves as the service name.

// keyService is the stable store's key for the service name.
var keyService = []byte("Service")

// Service returns the service name, or "" if there is none yet. A single server passes a nil
// identity.
func (d *Disk) Service(identity *Identity) (string, error) {
	if identity != nil {
		name, _, _ := strings.Cut(identity.Cluster, ".")
		return name, nil
	}
	name, err := d.Stable.Get(keyService)
	if raftfix.IsMissing(err) {
		err = nil
	}
	return string(name), err
}

// NameService returns a single server's service name. If the server has no name yet, NameService
// chooses one and stores it. It chooses restoredName, the name from a backup, if that is not empty.
// Otherwise it generates a random name.
func (d *Disk) NameService(restoredName string) (string, error) {
	name, err := d.Service(nil)
	if err != nil || name != "" {
		return name, err
	}
	name = cmp.Or(restoredName, newName())
	if err := d.Stable.Set(keyService, []byte(name)); err != nil {
		return "", err
	}
	return name, nil
}

// NameCluster generates a name for a new cluster that starts from the state in this directory.
func (d *Disk) NameCluster() (string, error) {
	service, err := d.Service(nil)
	if err != nil || service == "" {
		return newName(), err
	}
	return service + "." + newName(), nil
}

func newName() string { return rand.Text()[:16] }
