package lincheck

import (
	"cmp"
	"fmt"
	"slices"
)

// This file is about jobs that are done once, whichever program is first. A job is the only key of its operations.

// These are not calls to the service.
const (
	// Job is a program that does a job. It had the key of the job at Call, and looked afterwards whether the job is done. If it
	// is Done, that was recorded by Return.
	Job Kind = "job"

	// Await is a program that waits until a job is done, by itself or by another one. The outcome is Nothing if it has given up.
	Await Kind = "await"
)

// Did is a job that a program does.
type JobRun struct {
	record *Recorder
	id     int
}

// Job records that a program begins to do a job. It has had the key since a time of the clock.
func (r *Recorder) Job(client, key string, since int64) JobRun {
	r.mu.Lock()
	defer r.mu.Unlock()
	op := Op{ID: len(r.ops), Client: client, Kind: Job, Keys: []string{key}, Call: since, Outcome: Open}
	r.ops = append(r.ops, op)
	r.write(op)
	return JobRun{r, op.ID}
}

// Recorded records that the job counts as done from now on, unless that was recorded earlier.
func (d JobRun) Recorded() {
	at := d.record.clock()
	d.record.mu.Lock()
	defer d.record.mu.Unlock()
	if op := &d.record.ops[d.id]; op.Outcome == Open {
		op.Outcome, op.Return = Done, at
		d.record.write(*op)
	}
}

// Await records how long a program waits until a job is done. wait reports whether it was.
func (r *Recorder) Await(client, key string, wait func() (done bool)) {
	id := r.begin(Op{Client: client, Kind: Await, Keys: []string{key}})
	done := wait()
	r.end(id, func(op *Op) {
		if op.Outcome = Done; !done {
			op.Outcome = NoEffect
		}
	})
}

func (op *Op) isAboutJob() bool { return op.Kind == Job || op.Kind == Await }

// jobs checks that no job is done again after it was recorded, and that none is left undone while a program waits for it. The
// service must not lose what it has answered.
func (d *invariantChecker) jobs() {
	done := map[string]*Op{} // the first by job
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

// Jobs says how many jobs were done, and how many programs began one.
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
