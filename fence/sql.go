package fence

import (
	"context"
	"database/sql"
	"fmt"

	"holdfast"
)

// Exec runs a statement that writes a row that stores its own version, and returns [ErrStale] if no
// row was changed. It needs no extra table and only one statement, so db may be a [*sql.DB], a
// [*sql.Tx] or a [*sql.Conn]. The statement must both compare the versions and store the new one:
//
//	UPDATE invoice SET total = $1, version = $2 WHERE id = $3 AND version <= $2
//
// The new values may depend only on the arguments and on the row itself. The statement may see
// other rows and tables as they were before the previous owner's write; use [DoTx] if it needs
// them.
//
// If you read the row to compute the arguments, record the token with Exec before the read.
// Otherwise a former owner can write after the read, and its change is then overwritten:
//
//	UPDATE invoice SET version = $1 WHERE id = $2 AND version <= $1
//
// Inside a transaction, newer owners wait for the row until the transaction ends. If the process
// may be paused, set idle_in_transaction_session_timeout on PostgreSQL, as [CheckTx] does.
//
// An update of a missing row also changes nothing, and so returns ErrStale. If the row may be
// missing, use an upsert:
//
//	INSERT INTO invoice (total, version, id) VALUES ($1, $2, $3)
//	ON CONFLICT (id) DO UPDATE SET total = excluded.total, version = excluded.version
//	WHERE invoice.version <= excluded.version
//
// Number the parameters in order of first appearance, as shown here. Some SQLite drivers bind
// arguments in that order and ignore the numbers.
//
// MySQL and MariaDB do not count a row whose values an update leaves unchanged, so a retried write
// would appear stale. Connect with clientFoundRows=true (github.com/go-sql-driver/mysql) to count
// such rows, and pass the version twice:
//
//	UPDATE invoice SET total = ?, version = ? WHERE id = ? AND version <= ?
//
// Their INSERT … ON DUPLICATE KEY UPDATE takes no condition, so it cannot detect a stale write. If
// the row may be missing, first run INSERT IGNORE with version 0, and then the update. Do not run
// both in one transaction, because two such transactions would deadlock.
//
// Always protect a row with the same key, and never delete it: its version would be lost, and a
// former owner could insert it again. Mark the row as deleted instead, or use [CheckTx]. Existing
// rows need a version too, because a comparison with NULL is never true:
//
//	ALTER TABLE invoice ADD COLUMN version bigint NOT NULL DEFAULT 0
//
// Exec rejects a malformed token, such as the zero Token, with [holdfast.CodeInvalid]. Other errors
// wrap the database's error and, if ctx is done, its cause. See CheckTx for isolation levels. At
// levels above read committed, an update does not see a row that was inserted after the transaction
// started, so Exec returns ErrStale even for the newest owner.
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
