package fence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"holdfast"
)

var (
	// ErrRolledBack is returned by [DoTx] if fn succeeded but nothing was written. This happens in
	// three cases:
	//   - ctx is done.
	//   - The database aborted the transaction or rejected the commit.
	//   - fn ignored a failed statement. PostgreSQL discards the transaction after such a failure.
	ErrRolledBack = errors.New("the transaction was rolled back")

	// ErrInDoubt is returned by [DoTx] if the response to the commit was lost, so the transaction
	// may have been either committed or rolled back. A retry with the same token passes the check
	// and may write twice. Make the write idempotent, for example with a unique index on a payment
	// number.
	ErrInDoubt = errors.New("the transaction may have been committed")
)

// Schema is the statement that creates the table used by [DoTx] and [CheckTx], unless it already
// exists. The table stores the newest version seen for each key, and belongs in the same database
// as the data that it protects. Run the statement once, or add it to your migrations.
//
// Never delete a row, because a stale token would be accepted again. A database failover that loses
// recent commits has the same effect.
const Schema = `CREATE TABLE IF NOT EXISTS holdfast_fence (
	key text PRIMARY KEY,
	version bigint NOT NULL
)`

// updateVersion stores a key's version. If a newer version is already stored, it changes no row. If
// the same version is stored, it still writes the row. The write matters because it locks the row,
// so that other transactions for the key wait until this one ends.
const updateVersion = `INSERT INTO holdfast_fence (key, version) VALUES ($1, $2)
ON CONFLICT (key) DO UPDATE SET version = excluded.version
WHERE holdfast_fence.version <= excluded.version`

// limitIdle makes PostgreSQL abort the transaction if it runs no statement for 10 s, the default
// TTL of a client's lock. Without this timeout, an owner that is paused after CheckTx would keep
// the key's row locked and block the next owner. An existing timeout is left unchanged.
const limitIdle = `SELECT set_config('idle_in_transaction_session_timeout', '10s', true)
WHERE current_setting('idle_in_transaction_session_timeout') = '0'`

// CheckTx checks the tokens as part of tx. It stores their versions in the table created by
// [Schema], or returns [ErrStale] if one is older than the newest version seen for its key. If
// CheckTx fails, roll back tx. If it succeeds, other transactions for these keys wait until tx
// ends, which protects the writes of tx. A rollback restores the previous versions.
//
// Call CheckTx once, at the start of the transaction, with all tokens. Data that was read before
// the call, or from a replica, may be out of date. CheckTx works on SQLite and PostgreSQL at every
// isolation level. At levels above read committed, PostgreSQL may abort one of two concurrent
// transactions with a serialization failure (SQLSTATE 40001); retry the aborted one. On SQLite,
// start the transaction with a write lock (_txlock=immediate for modernc.org/sqlite) and set a busy
// timeout.
//
// A newer owner has to wait for tx to end. So that a paused process cannot block it indefinitely,
// CheckTx makes PostgreSQL abort tx after 10 s without a statement. If your transaction may be idle
// for longer, set idle_in_transaction_session_timeout on the session or on tx before the call.
// SQLite has no such timeout: all writers wait until the paused process resumes or is killed.
//
// CheckTx rejects malformed tokens and an empty list with [holdfast.CodeInvalid]. Other errors wrap
// the database's error and, if ctx is done, its cause.
func CheckTx(ctx context.Context, tx *sql.Tx, tokens ...holdfast.Token) error {
	_, err := checkTx(ctx, tx, tokens)
	return err
}

// checkTx implements CheckTx, and also reports whether the database is PostgreSQL.
func checkTx(ctx context.Context, tx *sql.Tx, tokens []holdfast.Token) (isPostgres bool, err error) {
	tokens, err = normalize(tokens)
	if err != nil {
		return false, err
	}
	_, err = tx.ExecContext(ctx, limitIdle)
	isPostgres = err == nil
	// SQLite fails with "no such function" because it has no set_config. That error is expected.
	if err != nil && !strings.Contains(err.Error(), "no such function") {
		return false, withCause(ctx, fmt.Errorf("fence: %w", err))
	}
	for _, token := range tokens {
		if err := Exec(ctx, tx, token, updateVersion, token.Key, int64(token.Version)); err != nil {
			return false, err
		}
	}
	return isPostgres, nil
}

// DoTx starts a transaction, calls [CheckTx] and then fn, and commits if both succeed. The function
// fn must not commit or roll back the transaction itself. The opts argument may be nil.
//
// If CheckTx or fn fails, DoTx rolls back and returns that error. If the commit fails, the error is
// [ErrRolledBack] or [ErrInDoubt] and wraps the database's error. If ctx is done, errors also wrap
// its cause.
func DoTx(ctx context.Context, db *sql.DB, opts *sql.TxOptions, tokens []holdfast.Token, fn func(tx *sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, opts)
	if err != nil {
		return withCause(ctx, fmt.Errorf("fence: begin: %w", err))
	}
	defer tx.Rollback() // does nothing after a commit
	isPostgres, err := checkTx(ctx, tx, tokens)
	if err != nil {
		return err
	}
	if err := fn(tx); err != nil {
		return withCause(ctx, err)
	}
	if err := commit(ctx, tx, isPostgres); err != nil {
		return withCause(ctx, err)
	}
	return nil
}

// commit commits tx. Any error that it returns wraps ErrRolledBack or ErrInDoubt.
func commit(ctx context.Context, tx *sql.Tx, isPostgres bool) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("fence: %w: %w", ErrRolledBack, err)
	}
	err := tx.Commit()
	switch {
	case err == nil:
		return nil
	case errors.Is(err, sql.ErrTxDone), // the function passed to DoTx ended the transaction itself
		isPostgres && !isCommitRejected(err):
		return fmt.Errorf("fence: %w: %w", ErrInDoubt, err)
	default:
		return fmt.Errorf("fence: %w: %w", ErrRolledBack, err)
	}
}

// isCommitRejected reports whether err proves that PostgreSQL did not commit.
//
// A lost connection proves nothing, because the server may have committed before it closed the
// session. pgx reports such a commit as safe to retry, so the driver's own judgment is not used
// here.
func isCommitRejected(err error) bool {
	if refusal, ok := errors.AsType[interface {
		error
		SQLState() string
	}](err); ok {
		return !isDisconnectState(refusal.SQLState())
	}
	// After a failed statement, PostgreSQL turns a commit into a rollback without an error. pgx and
	// lib/pq report that with these messages.
	return strings.Contains(err.Error(), "commit unexpectedly resulted in rollback") || strings.Contains(err.Error(), "in a failed transaction")
}

// isDisconnectState reports whether state is a SQLSTATE that PostgreSQL sends when it closes a
// connection. Such an error does not prove that a commit failed. For example, the server may have
// committed the transaction locally, and then closed the connection while it was waiting for a
// synchronous replica.
func isDisconnectState(state string) bool {
	return slices.ContainsFunc([]string{"08", "40003", "57P", "58", "XX"}, func(class string) bool { return strings.HasPrefix(state, class) })
}

// withCause returns err, extended to wrap ctx.Err() and the cause of ctx if ctx is done. Drivers
// often report only that the transaction or the connection was closed, without saying why.
func withCause(ctx context.Context, err error) error {
	for _, reason := range []error{ctx.Err(), context.Cause(ctx)} {
		if reason != nil && !errors.Is(err, reason) {
			err = fmt.Errorf("%w: %w", err, reason)
		}
	}
	return err
}
