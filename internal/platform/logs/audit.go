package logs

import (
	"context"
	"log/slog"
)

// LevelAudit is the level of audit lines. It is above LevelError, so no log level filters them out.
const LevelAudit = slog.LevelError + 4

// Audit logs an administrative action, such as a forced release, a membership change or a backup.
// The line has the message "audit" and the attribute "action". attrs should identify the caller,
// the target and the reason.
func Audit(log *slog.Logger, action string, attrs ...slog.Attr) {
	log.LogAttrs(context.Background(), LevelAudit, "audit", append([]slog.Attr{slog.String("action", action)}, attrs...)...)
}
