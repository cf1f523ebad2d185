// Package logs extends log/slog for servers. [Queue] keeps a stalled log reader from blocking the
// server. [Throttle] rate-limits lines that clients can trigger. [Audit] writes lines that no log
// level filters out. [ByLevel] routes lines to a different writer for each level.
package logs
