package redisapi

// Redis runs the commands of a connection in order. Doing the same here would cost one commit per
// command, although many callers often share a connection. A batch therefore runs in stages, and the
// jobs of a stage run concurrently. The stages keep the order on which locking relies:
//
//  1. Jobs for the same key run in order.
//  2. A read follows all earlier writes. Programs pipeline SET NX with a read of the data that the
//     lock protects.
//  3. A lock command follows all earlier data writes. Programs pipeline their last write with the
//     release.
//  4. A write that needs a new commit in any case also follows all earlier reads.
//  5. A data write follows all earlier lock commands, except in a batch that keeps alternating between
//     the two. Such a batch would otherwise need a commit for every few commands.
//
// A job that an outage has failed can stop the later stages; see outage.go.

// jobKind determines which other jobs of its batch a job must follow.
type jobKind int

const (
	readsOnly  jobKind = iota // changes no key
	storesData                // stores a value, or changes a part of one
	usesLock                  // acquires, renews or releases a lock
)

// maxAlternations is how often the writes of a batch may switch between lock commands and data
// writes before rule 5 stops applying. Two switches keep "write, unlock, notify" in order.
const maxAlternations = 2

// lockCommands are the commands that renew or release a lock, whatever their arguments are.
var lockCommands = map[string]bool{
	"DEL": true, "UNLINK": true, "GETDEL": true, "DELEX": true, "DELIFEQ": true, "GETEX": true,
	"EXPIRE": true, "PEXPIRE": true, "EXPIREAT": true, "PEXPIREAT": true, "PERSIST": true,
}

// kindOf returns the kind of the command called name, whose arguments give it the effect e.
func kindOf(name string, e effect) jobKind {
	switch {
	case e == reads:
		return readsOnly
	case e == acquires || lockCommands[name]:
		return usesLock
	}
	return storesData
}

// stagesOf divides a batch into stages that follow the rules at the top of this file.
func stagesOf(batch []*job) [][]*job {
	var stages [][]*job
	lastOfKey := make(map[string]int, len(batch))
	last := [...]int{readsOnly: -1, storesData: -1, usesLock: -1} // the latest stage with each kind
	lastWriteKind, alternations := readsOnly, 0
	for _, j := range batch {
		lastWrite := max(last[storesData], last[usesLock])
		var stage int
		switch {
		case j.barrier:
			stage = len(stages)
		case j.kind == readsOnly:
			stage = max(last[readsOnly], lastWrite+1)
		case j.kind == usesLock:
			stage = max(last[usesLock], last[storesData]+1)
		case alternations < maxAlternations:
			stage = max(last[storesData], last[usesLock]+1)
		default:
			stage = last[storesData]
		}
		for _, key := range j.keys {
			if earlier, used := lastOfKey[key]; used {
				stage = max(stage, earlier+1)
			}
		}
		if j.kind != readsOnly {
			if stage > lastWrite {
				stage = max(stage, last[readsOnly]+1)
			}
			if lastWriteKind != readsOnly && lastWriteKind != j.kind {
				alternations++
			}
			lastWriteKind = j.kind
		}

		last[j.kind] = stage
		for _, key := range j.keys {
			lastOfKey[key] = stage
		}
		if stage == len(stages) {
			stages = append(stages, nil)
		}
		stages[stage] = append(stages[stage], j)
	}
	return stages
}
