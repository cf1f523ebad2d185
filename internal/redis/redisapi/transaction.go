package redisapi

import (
	"errors"
	"slices"

	"holdfast"
)

// transaction has the commands between MULTI and EXEC.
type transaction struct {
	steps []step
	bad   bool // one of them could not be read
}

// failTransaction notes that a command could not be read, so that EXEC does nothing.
func (s *session) failTransaction() {
	if s.queued != nil {
		s.queued.bad = true
	}
}

// sameAs reports whether a lock was read twice in the same state.
func (e *entry) sameAs(before *entry) bool {
	return e.uid == before.uid && e.version == before.version && e.before == before.before
}

// hasRead reports whether the commands have read all these locks, and at least one, in the same state.
func (v *view) hasRead(before []*entry) bool {
	return len(before) > 0 && !slices.ContainsFunc(before, func(one *entry) bool {
		e := v.known(one.key)
		return e == nil || !e.sameAs(one)
	})
}

// watch notes the state of keys: EXEC does nothing if it has changed.
func watch(s *session, j *job, keys []string) reply {
	if s.queued != nil {
		return failf("WATCH inside MULTI is not allowed")
	}
	j.barrier, j.keys = true, s.names(keys)
	j.run = s.withRetries(j, step{keys: j.keys, effect: reads, run: func(v *view) (reply, error) {
		if s.watched == nil {
			s.watched = map[string]*entry{}
		}
		for _, key := range keys {
			e, err := v.at(key)
			if err != nil {
				return nil, err
			}
			if _, already := s.watched[e.key]; !already {
				s.watched[e.key] = e
			}
		}
		return ok, nil
	}})
	return nil
}

func unwatch(s *session, _ *job, _ []string) reply {
	s.watched = nil
	return ok
}

func multi(s *session, _ *job, _ []string) reply {
	if s.queued != nil {
		return failf("MULTI calls can not be nested")
	}
	s.queued = &transaction{}
	return ok
}

func discard(s *session, _ *job, _ []string) reply {
	if s.queued == nil {
		return failf("DISCARD without MULTI")
	}
	s.queued, s.watched = nil, nil
	return ok
}

func execute(s *session, j *job, _ []string) reply {
	t, watched := s.queued, s.watched
	if t == nil {
		return failf("EXEC without MULTI")
	}
	s.queued, s.watched = nil, nil
	if t.bad {
		return failure("EXECABORT Transaction discarded because of previous errors.")
	}
	j.barrier = true
	for _, one := range t.steps {
		j.keys = append(j.keys, one.keys...)
	}
	for key := range watched {
		if !slices.Contains(j.keys, key) {
			j.keys = append(j.keys, key)
		}
	}
	database, answering := s.database, s.answers
	run := s.withRetries(j, step{keys: j.keys, effect: changes, run: func(v *view) (reply, error) {
		for key, before := range watched {
			e, err := v.named(key)
			switch {
			case err != nil:
				return nil, err
			case !e.sameAs(before):
				return noList, nil
			}
			e.compared = true
		}
		answers := list{}
		s.database, s.answers = database, answering // which an attempt before may have changed
		for _, one := range t.steps {
			answer, err := one.run(v)
			v.database = s.database // a SELECT holds for the commands behind it, and after EXEC
			if err != nil {
				refusal, refused := errors.AsType[failure](err)
				if !refused {
					return nil, err // an error of the service is the reply to the whole transaction
				}
				answer = refusal
			}
			if answer != noReply && !s.answers.silent() {
				answers = append(answers, answer)
			}
		}
		return answers, nil
	}})
	j.run = func() (reply, holdfast.UnlockRequest) {
		answer, granted := run()
		if _, failed := answer.(failure); failed {
			s.database, s.answers = database, answering
		}
		s.answers.next()
		if all, done := answer.(list); done && answering.silent() {
			// A CLIENT REPLY ON in the transaction counts from there.
			j.silent = len(all) == 0
			answer = loose(all)
		}
		return answer, granted
	}
	return nil
}
