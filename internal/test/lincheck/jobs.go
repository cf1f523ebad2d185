package lincheck

import (
	"cmp"
	"fmt"
	"slices"
)

// This file checks run-once jobs, which several clients compete to execute. An operation on a job
// has the job's name as its only key.

// These kinds record the behavior of an application, not calls to the service.
const (
	// Job is one execution of a job. Op.Call is a time at which the client held the job's key but
	// had not yet checked whether the job was complete. If the outcome is Done, Op.Return is a time
	// at which the client had stored the job's completion.
	Job Kind = "job"

	// Await is a period in which a client waits until some client has completed a job. The outcome
	// is NoEffect if the waiting client gave up.
	Await Kind = "await"
)

// JobRun is a handle to a recorded execution of a job.
type JobRun struct {
	record *Recorder
	id     int
}

// Job records that the named client starts to execute the job with the given key. The acquiredAt
// argument is the time at which the client acquired the key.
func (r *Recorder) Job(client, key string, acquiredAt int64) JobRun {
	r.mu.Lock()
	defer r.mu.Unlock()
	op := Op{ID: len(r.ops), Client: client, Kind: Job, Keys: []string{key}, Call: acquiredAt, Outcome: Open}
	r.ops = append(r.ops, op)
	r.write(op)
	return JobRun{r, op.ID}
}

// Recorded notes that the job's completion has been stored by now. Only the first call has an
// effect.
func (d JobRun) Recorded() {
	at := d.record.clock()
	d.record.mu.Lock()
	defer d.record.mu.Unlock()
	if op := &d.record.ops[d.id]; op.Outcome == Open {
		op.Outcome, op.Return = Done, at
		d.record.write(*op)
	}
}

// Await records how long the named client waited for the job with the given key. The wait function
// does the waiting, and reports whether the job was completed.
func (r *Recorder) Await(client, key string, wait func() (done bool)) {
	id := r.begin(Op{Client: client, Kind: Await, Keys: []string{key}})
	done := wait()
	r.end(id, func(op *Op) {
		op.Outcome = Done
		if !done {
			op.Outcome = NoEffect
		}
	})
}

func (op *Op) isAboutJob() bool { return op.Kind == Job || op.Kind == Await }

// jobs checks that no job runs again after its completion was stored, and that no job stays
// incomplete while a client waits for it. It assumes that the service loses no acknowledged
// changes.
func (d *invariantChecker) jobs() {
	done := map[string]*Op{} // first completion of each job
	for i := range d.ops {
		op := &d.ops[i]
		if op.Kind != Job || op.Outcome != Done {
			continue
		}
		if first := done[op.Keys[0]]; first == nil || op.Return < first.Return {
			done[op.Keys[0]] = op
		}
	}
	for i := range d.ops {
		op := &d.ops[i]
		switch {
		case op.Kind == Job && done[op.Keys[0]] != nil && op.Call > done[op.Keys[0]].Return:
			d.problem("a job is done again:\n\t%s\n\t%s", done[op.Keys[0]], op)
		case op.Kind == Await && op.Outcome == NoEffect:
			d.problem("a job is left undone while a program waits for it: %s", op)
		}
	}
}

// Jobs returns a summary of how many jobs were completed and how many executions started.
func Jobs(history []Op) string {
	var began int
	var done []string
	for i := range history {
		if op := &history[i]; op.Kind == Job {
			began++
			if op.Outcome == Done {
				done = append(done, op.Keys[0])
			}
		}
	}
	slices.SortFunc(done, cmp.Compare)
	return fmt.Sprintf("%d jobs done, %d begun", len(slices.Compact(done)), began)
}
