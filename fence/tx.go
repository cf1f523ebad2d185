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
	// ErrRolledBack is returned by [DoTx] if fn has succeeded, but nothing was written: ctx has
	// ended, the database has ended the transaction or refused to commit it, or fn has ignored the
	// error of a statement, after which PostgreSQL writes nothing.
	ErrRolledBack = errors.New("the transaction was rolled back")

	// ErrInDoubt is returned by [DoTx] if the answer to the commit was lost: the transaction was
	// committed, or rolled back. A retry with the same token passes, since the token is not older,
	// and so may write twice. Make the data prevent that, for example with a unique index on the
	// number of a payment.
	ErrInDoubt = errors.New("the transaction may have been committed")
)

// Schema creates the table that [DoTx] and [CheckTx] use, if it does not exist: one row for
// each key that was seen, with its newest version. It belongs in the database of the data that
// it protects; run it once, or add it to your migrations. Never delete a row: an old token
// would pass again. So it would after a failover of the database that loses the last commits.
const Schema = `CREATE TABLE IF NOT EXISTS holdfast_fence (
	key text PRIMARY KEY,
	version bigint NOT NULL
)`

// updateVersion changes no row if the version is older than the newest seen. Otherwise it
// writes the row, even with the same version, and so locks it until the transaction ends:
// transactions with other versions wait.
const updateVersion = `INSERT INTO holdfast_fence (key, version) VALUES ($1, $2)
ON CONFLICT (key) DO UPDATE SET version = excluded.version
WHERE holdfast_fence.version <= excluded.version`

// limitIdle lets PostgreSQL end the transaction when no statement has arrived for the default time to live of a hold. Otherwise an
// owner that is paused after its check would keep the next one out, whose row it has locked. A limit of the session stays.
const limitIdle = `SELECT set_config('idle_in_transaction_session_timeout', '10s', true)
WHERE current_setting('idle_in_transaction_session_timeout') = '0'`

// CheckTx checks the tokens as a part of tx: it stores the versions in the table of [Schema], or
// returns [ErrStale] if one is older than the newest seen for its key. After an error, roll tx
// back. After success, no other version of these keys passes until tx ends, and the writes of
// tx are protected. A rollback restores the earlier versions.
//
// Call it once, at the beginning of the transaction, with all tokens: data that was read before
// the call, or is read from a replica, may be out of date. It works on SQLite and PostgreSQL at
// every isolation level. At levels above read committed, PostgreSQL may make one of two
// transactions fail with a serialization failure (SQLSTATE 40001); retry that one. On SQLite begin
// with a write lock (for modernc.org/sqlite _txlock=immediate) and a busy timeout.
//
// A newer owner waits for the end of tx. So CheckTx lets PostgreSQL end a transaction that sends no
// statement for 10 s, as that of a process that is paused. If yours may think for longer, give its
// session or tx an idle_in_transaction_session_timeout before the call. SQLite has no such limit:
// there everyone who writes waits until the paused process continues or is ended.
//
// It refuses malformed tokens, and an empty list, with [holdfast.CodeInvalid]. Other errors are
// those of the database, wrapped, with the cause of ctx if it has ended.
func CheckTx(ctx context.Context, tx *sql.Tx, tokens ...holdfast.Token) error {
	_, err := checkTx(ctx, tx, tokens)
	return err
}

// checkTx is CheckTx, and tells PostgreSQL from SQLite.
func checkTx(ctx context.Context, tx *sql.Tx, tokens []holdfast.Token) (isPostgres bool, err error) {
	tokens, err = normalize(tokens)
	if err != nil {
		return false, err
	}
	_, err = tx.ExecContext(ctx, limitIdle)
	if isPostgres = err == nil; err != nil && !strings.Contains(err.Error(), "no such function") { // the words of SQLite
		return false, withCause(ctx, fmt.Errorf("fence: %w", err))
	}
	for _, token := range tokens {
		if err := Exec(ctx, tx, token, updateVersion, token.Key, int64(token.Version)); err != nil {
			return false, err
		}
	}
	return isPostgres, nil
}

// DoTx runs fn in a transaction that begins with [CheckTx], and commits it if fn succeeds. It
// returns the error of CheckTx or fn after a rollback. If fn has succeeded, an error is
// [ErrRolledBack] or [ErrInDoubt], and wraps that of the database. When ctx has ended,
// errors wrap its cause as well. opts may be nil. fn must not end tx itself.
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

// commit returns ErrRolledBack or ErrInDoubt if it fails.
func commit(ctx context.Context, tx *sql.Tx, isPostgres bool) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("fence: %w: %w", ErrRolledBack, err)
	}
	err := tx.Commit()
	switch {
	case err == nil:
		return nil
	case errors.Is(err, sql.ErrTxDone), // fn has ended the transaction
		isPostgres && !isCommitRejected(err):
		return fmt.Errorf("fence: %w: %w", ErrInDoubt, err)
	default:
		return fmt.Errorf("fence: %w: %w", ErrRolledBack, err)
	}
}

// isRefusal reports whether PostgreSQL has answered that it does not commit. If the connection has
// ended, no driver knows: pgx calls a commit safe to retry, although the server may have committed
// before it ended the session.
func isCommitRejected(err error) bool {
	if refusal, ok := errors.AsType[interface {
		error
		SQLState() string
	}](err); ok {
		return !isDisconnectState(refusal.SQLState())
	}
	// After the error of a statement, PostgreSQL rolls back without an error. pgx and lib/pq report
	// it with these words.
	return strings.Contains(err.Error(), "commit unexpectedly resulted in rollback") || strings.Contains(err.Error(), "in a failed transaction")
}

// comesWithTheEnd reports whether PostgreSQL sends this SQLSTATE when it ends connections. It may have committed before, and have
// waited for a synchronous replica.
func isDisconnectState(state string) bool {
	return slices.ContainsFunc([]string{"08", "40003", "57P", "58", "XX"}, func(class string) bool { return strings.HasPrefix(state, class) })
}

// because adds the cause of ctx to an error, if ctx has ended: drivers often say only that the
// transaction or the connection has ended.
func withCause(ctx context.Context, err error) error {
	for _, reason := range []error{ctx.Err(), context.Cause(ctx)} {
		if reason != nil && !errors.Is(err, reason) {
			err = fmt.Errorf("%w: %w", err, reason)
		}
	}
	return err
}
