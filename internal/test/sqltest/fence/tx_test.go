package fence_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"
	"time"

	"holdfast/fence"
)

const idleLimit = `idle_in_transaction_session_timeout`

// An owner pauses after its check. Its row is locked until PostgreSQL ends the transaction.
func TestPausedOwnerDoesNotBlockTheNextOneForLong(t *testing.T) {
	db := prepared(t, openPostgres(t))
	want(t, "the first total", put(t.Context(), db, nil, 1, token("a", 1)), nil)
	for _, writes := range []bool{false, true} {
		checked, resume, late := make(chan bool), make(chan bool), make(chan error)
		go func() {
			late <- fence.DoTx(t.Context(), db, nil, tokens(token("a", 17)), func(tx *sql.Tx) error {
				if limit := setting(t, tx); limit != "10s" {
					t.Errorf("the limit is %s; want 10s", limit)
				}
				if _, err := tx.Exec(`SET LOCAL ` + idleLimit + ` = '100ms'`); err != nil { // the test does not wait for 10 s
					t.Error(err)
				}
				close(checked)
				<-resume
				if !writes {
					return nil
				}
				_, err := tx.Exec(`UPDATE invoice SET total = 17`)
				return err
			})
		}()
		<-checked
		want(t, "the next owner", put(t.Context(), db, nil, 18, token("a", 18)), nil)
		close(resume)
		if err := <-late; err == nil {
			t.Errorf("the paused owner continues, but is not refused (writes: %t)", writes)
		}
		wantTotal(t, db, 18)
		run(t, db, `DELETE FROM holdfast_fence`)
	}
}

func setting(t *testing.T, tx *sql.Tx) (value string) {
	t.Helper()
	if err := tx.QueryRow(`SHOW ` + idleLimit).Scan(&value); err != nil {
		t.Error(err)
	}
	return value
}

func TestLimitOfTheSessionStays(t *testing.T) {
	db := prepared(t, openPostgres(t))
	db.SetMaxOpenConns(1)
	for _, limit := range []string{"0", "1min", "2s"} {
		run(t, db, `SET `+idleLimit+` = '`+limit+`'`)
		err := fence.DoTx(t.Context(), db, nil, tokens(token("a", 1)), func(tx *sql.Tx) error {
			if within := setting(t, tx); limit == "0" && within != "10s" || limit != "0" && within != limit {
				t.Errorf("the limit of the session is %s, that of the transaction %s", limit, within)
			}
			return nil
		})
		want(t, "a transaction", err, nil)
		var after string
		if err := db.QueryRow(`SHOW ` + idleLimit).Scan(&after); err != nil || after != limit {
			t.Errorf("the limit of the session was %s, and is %s, %v", limit, after, err)
		}
	}
}

// The server commits, and waits for a replica that is down.
func TestCommitWithoutAnAnswerIsInDoubt(t *testing.T) {
	db := prepared(t, openPostgres(t))
	replicas := func(names string) {
		t.Helper()
		run(t, db, `ALTER SYSTEM SET synchronous_standby_names = '`+names+`'`)
		run(t, db, `SELECT pg_reload_conf()`)
		eventually(t, "the setting is read", func() bool {
			return number(t, db, `SELECT count(*) FROM pg_settings WHERE name = 'synchronous_standby_names' AND setting = $1`, names) == 1
		})
		// Commits wait for a replica only after the checkpointer has read the setting, too. It does
		// so before it serves this request.
		run(t, db, `CHECKPOINT`)
	}
	t.Cleanup(func() { replicas("") })
	replicas("away")
	const commits = `FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'SyncRep'`
	waiting := func(wanted int64) {
		t.Helper()
		eventually(t, "the commits wait", func() bool { return number(t, db, `SELECT count(*) `+commits) == wanted })
	}

	cause := errors.New("the request has ended")
	ctx, cancel := context.WithCancelCause(t.Context())
	told := make(chan error, 1)
	go func() { told <- put(ctx, db, nil, 50, token("a", 5)) }()
	waiting(1)
	cancel(cause)
	err := <-told
	if !errors.Is(err, fence.ErrInDoubt) || errors.Is(err, fence.ErrRolledBack) || !errors.Is(err, cause) || !errors.Is(err, context.Canceled) {
		t.Errorf("a commit without an answer: %v", err)
	}

	run(t, db, `SELECT pg_terminate_backend(pid) `+commits)
	waiting(0)
	// The session stops waiting a moment before its commit becomes visible.
	eventually(t, "the commit is visible", func() bool { return number(t, db, `SELECT count(*) FROM invoice`) == 1 })
	wantTotal(t, db, 50)

	go func() { told <- put(t.Context(), db, nil, 60, token("b", 6)) }()
	waiting(1)
	run(t, db, `SELECT pg_terminate_backend(pid) `+commits)
	want(t, "a commit whose session was ended", <-told, fence.ErrInDoubt)
	wantTotal(t, db, 60)
}

func TestCommitThatRollsBackIsAnError(t *testing.T) {
	db := prepared(t, openPostgres(t))
	run(t, db, `CREATE TABLE payment (id bigint UNIQUE DEFERRABLE INITIALLY DEFERRED)`)
	for name, fn := range map[string]func(tx *sql.Tx){
		"fn ignores a failure":     func(tx *sql.Tx) { tx.Exec(`INSERT INTO nothing VALUES (1)`) },
		"the database refuses":     func(tx *sql.Tx) { tx.Exec(`INSERT INTO payment VALUES (1), (1)`) },
		"a failure, and open rows": func(tx *sql.Tx) { tx.Exec(`SELECT 1/0`); tx.Query(`SELECT 1`) },
	} {
		err := fence.DoTx(t.Context(), db, nil, tokens(token("a", 1)), func(tx *sql.Tx) error {
			fn(tx)
			return nil
		})
		if !errors.Is(err, fence.ErrRolledBack) || errors.Is(err, fence.ErrInDoubt) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if n := number(t, db, `SELECT count(*) FROM holdfast_fence`); n != 0 {
		t.Errorf("%d versions were stored", n)
	}
}

func TestTransactionCommitsWithOpenRows(t *testing.T) {
	onEach(t, func(t *testing.T, db *sql.DB) {
		run(t, db, `INSERT INTO written (key, place, version) VALUES ('a', 1, 1), ('a', 2, 1)`)
		err := fence.DoTx(t.Context(), db, nil, tokens(token("a", 1)), func(tx *sql.Tx) error {
			if _, err := tx.Exec(upsert, 5, 0, 1); err != nil {
				return err
			}
			rows, err := tx.Query(`SELECT * FROM written`)
			if err != nil {
				return err
			}
			rows.Next() // and no Close
			return nil
		})
		want(t, "open rows", err, nil)
		wantTotal(t, db, 5)
	})
}

func TestErrorsSayWhyTheContextHasEnded(t *testing.T) {
	onEach(t, func(t *testing.T, db *sql.DB) {
		cause := errors.New("the hold is lost")
		for name, fn := range map[string]func(ctx context.Context, tx *sql.Tx) error{
			"fn returns the error of a statement": func(ctx context.Context, tx *sql.Tx) error {
				eventually(t, "the transaction has ended", func() bool {
					_, err := tx.Exec(`SELECT 1`)
					return err != nil
				})
				_, err := tx.Exec(`SELECT 1`)
				return err
			},
			"fn does not notice": func(context.Context, *sql.Tx) error { return nil },
		} {
			ctx, cancel := context.WithCancelCause(t.Context())
			err := fence.DoTx(ctx, db, nil, tokens(token("a", 1)), func(tx *sql.Tx) error {
				cancel(cause)
				return fn(ctx, tx)
			})
			if !errors.Is(err, cause) || !errors.Is(err, context.Canceled) || errors.Is(err, fence.ErrInDoubt) {
				t.Errorf("%s: %v", name, err)
			}
			want(t, "a transaction after the end", put(ctx, db, nil, 1, token("a", 1)), cause)
			want(t, "a statement after the end", fence.Exec(ctx, db, token("a", 1), upsert, 1, 1, 1), cause)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		err := fence.DoTx(ctx, db, nil, tokens(token("a", 1)), func(*sql.Tx) error {
			<-ctx.Done()
			return nil
		})
		if !errors.Is(err, context.DeadlineExceeded) || strings.Count(err.Error(), "deadline") > 1 {
			t.Errorf("a deadline: %v", err)
		}
	})
}

func TestTransactionThatFnHasEndedIsInDoubt(t *testing.T) {
	onEach(t, func(t *testing.T, db *sql.DB) {
		err := fence.DoTx(t.Context(), db, nil, tokens(token("a", 1)), (*sql.Tx).Commit)
		want(t, "fn commits", err, fence.ErrInDoubt)
	})
}

func TestPoolIsCleanAfterFnEndsTheTransaction(t *testing.T) {
	db := prepared(t, openPostgres(t))
	db.SetMaxOpenConns(1)
	disconnect := func(tx *sql.Tx) error {
		if _, err := tx.Exec(`SELECT pg_terminate_backend(pg_backend_pid()), pg_sleep(60)`); err == nil {
			return errors.New("the connection is still open")
		}
		return nil
	}
	for _, ending := range []struct {
		name  string
		end   func(*sql.Tx) error
		total int64
	}{
		{"commit", (*sql.Tx).Commit, 2},
		{"rollback", (*sql.Tx).Rollback, 1},
		{"disconnect", disconnect, 1},
	} {
		t.Run(ending.name, func(t *testing.T) {
			want(t, "the first total", put(t.Context(), db, nil, 1, token("a", 1)), nil)
			err := fence.DoTx(t.Context(), db, nil, tokens(token("a", 1)), func(tx *sql.Tx) error {
				if _, err := tx.Exec(`UPDATE invoice SET total = 2`); err != nil {
					return err
				}
				if err := ending.end(tx); err != nil {
					return err
				}
				if _, err := tx.Exec(`UPDATE invoice SET total = 3`); err == nil {
					t.Error("a write after the end of the transaction succeeded; want an error")
				}
				return nil
			})
			want(t, "the ended transaction", err, fence.ErrInDoubt)
			wantTotal(t, db, ending.total)
			if limit := number(t, db, `SELECT setting::int FROM pg_settings WHERE name = $1`, idleLimit); limit != 0 {
				t.Errorf("the next user's idle timeout is %d ms; want 0", limit)
			}
			want(t, "the next transaction", put(t.Context(), db, nil, 4, token("a", 1)), nil)
		})
	}
}
