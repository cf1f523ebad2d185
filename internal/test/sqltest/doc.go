// Package sqltest tests package fence with real SQL drivers. It is a separate module, so that
// Holdfast does not depend on them. This directory covers mattn/go-sqlite3, which needs cgo, and
// the MySQL and MariaDB driver. The directory fence covers pgx and modernc.org/sqlite.
package sqltest
