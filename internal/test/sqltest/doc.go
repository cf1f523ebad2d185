// Package sqltest tests package fence with SQL drivers on which the service
// must not depend: mattn/go-sqlite3, which needs cgo, and the one for MySQL and
// MariaDB. The tests in the directory fence use pgx and modernc.org/sqlite.
package sqltest
