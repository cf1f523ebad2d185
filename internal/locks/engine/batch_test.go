package engine

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/bubble"
)

// A call that changes very many holds is split into commands of bounded size, so that other requests go in between.
func TestLargeCallsRunInBatches(t *testing.T) {
	for _, many := range []int{0, 1, holdBatch, holdBatch + 1, 3 * holdBatch} {
		for _, test := range []struct {
			name             string
			lockInBackground table.Command // for the i-th hold; %d stands for i
			call             func(*fixture) (int, error)
		}{
			{"extend", table.Command{UID: "c", Keys: holdfast.Keys("key-%d")}, func(f *fixture) (int, error) {
				extension, err := f.Extend(t.Context(), holdfast.ExtendRequest{UID: "c", Exp: time.Hour})
				if many > 0 && extension.Exp != time.Hour {
					t.Errorf("%v are left, want 1h", extension.Exp)
				}
				return len(extension.Tokens), err
			}},
			{"force", table.Command{UID: "uid-%d", Keys: []holdfast.Ask{{Key: "shared", Mode: holdfast.Shared}}}, func(f *fixture) (int, error) {
				released, err := f.Force(t.Context(), holdfast.ForceRequest{Key: "shared"})
				return len(released), err
			}},
			{"force up to a version", table.Command{UID: "uid-%d", Keys: []holdfast.Ask{{Key: "shared", Mode: holdfast.Shared}}}, func(f *fixture) (int, error) {
				released, err := f.Force(t.Context(), holdfast.ForceRequest{Key: "shared", MaxVersion: f.engine.Version()})
				return len(released), err
			}},
		} {
			t.Run(fmt.Sprintf("%s/%d", test.name, many), func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					f := newFixture(t)
					for i := range many {
						cmd := test.lockInBackground
						cmd.Op, cmd.Exp, cmd.Keys = table.Lock, time.Minute, slices.Clone(cmd.Keys)
						cmd.UID, cmd.Keys[0].Key = numbered(cmd.UID, i), numbered(cmd.Keys[0].Key, i)
						f.engine.Apply(&cmd)
					}
					commands := 0
					f.intercept(func(*table.Command) error { commands++; return nil })
					done, err := test.call(f)
					if err != nil || done != many {
						t.Errorf("the call changed %d of %d holds: %v", done, many, err)
					}
					if least := (many + holdBatch - 1) / holdBatch; commands < least || commands > least+1 {
						t.Errorf("%d commands for %d holds", commands, many)
					}
				})
			})
		}
	}
}

func numbered(text string, i int) string {
	if !slices.Contains([]byte(text), '%') {
		return text
	}
	return fmt.Sprintf(text, i)
}
