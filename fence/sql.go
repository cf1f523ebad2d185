package fence

import (
	"context"
	"database/sql"
	"fmt"

	"holdfast"
)

// Exec runs a statement that writes a row with its own version, and returns [ErrStale] if it
// changed no row. It needs no other table, and only one statement, so db may be a [*sql.DB], a
// [*sql.Tx] or a [*sql.Conn]. The statement must compare the versions and write the new one:
//
//	UPDATE invoice SET total = $1, version = $2 WHERE id = $3 AND version <= $2
//
// The new values may depend on the arguments and on the row itself. The statement may see other
// rows and tables in the state from before the last owner's write: use [DoTx] for them.
//
// In a transaction, newer owners wait for the row until it ends. If the process may be paused, give it an
// idle_in_transaction_session_timeout on PostgreSQL, as [CheckTx] does.
//
// An update does not change a missing row either. Where the row may be missing, insert it:
//
//	INSERT INTO invoice (total, version, id) VALUES ($1, $2, $3)
//	ON CONFLICT (id) DO UPDATE SET total = excluded.total, version = excluded.version
//	WHERE invoice.version <= excluded.version
//
// Number the parameters in the order in which they first appear, as here: some
// SQLite drivers bind arguments in that order, whatever the numbers are.
//
// MySQL and MariaDB do not count a row that an update leaves unchanged, so a repeated write
// would count as stale. Connect with clientFoundRows=true (github.com/go-sql-driver/mysql), which
// makes them count it, and pass the version twice:
//
//	UPDATE invoice SET total = ?, version = ? WHERE id = ? AND version <= ?
//
// Their INSERT … ON DUPLICATE KEY UPDATE has no condition, and cannot recognize a stale write:
// where the row may be missing, run INSERT IGNORE with version 0 first, and then the update, not in
// the same transaction: two of them would deadlock.
//
// Always write a row under the same key, and do not delete it: its version would be lost, and an
// old owner could insert it again. Mark it as deleted instead, or use [CheckTx]. Existing rows need
// a version as well, since a comparison with NULL is never true:
//
//	ALTER TABLE invoice ADD COLUMN version bigint NOT NULL DEFAULT 0
//
// It refuses a malformed token, such as the zero Token, with [holdfast.CodeInvalid]. Other errors
// are those of the database, wrapped, with the cause of ctx if it has ended. See CheckTx on isolation
// levels. Above read committed, a row that was inserted after the beginning of the transaction is
// missing for an update, which then returns ErrStale for the newest owner, too.
func Exec(ctx context.Context, db execer, token holdfast.Token, query string, args ...any) error {
	if _, err := normalize([]holdfast.Token{token}); err != nil {
		return err
	}
	result, err := db.ExecContext(ctx, query, args...)
	if err != nil {
		return withCause(ctx, fmt.Errorf("fence: key %q: %w", token.Key, err))
	}
	changed, err := result.RowsAffected()
	if err != nil {
		return fmt.Errorf("fence: key %q: %w", token.Key, err)
	}
	if changed == 0 {
		return &staleError{token: token}
	}
	return nil
}

type execer interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}
