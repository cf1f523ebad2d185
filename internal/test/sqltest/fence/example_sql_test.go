package fence_test

// These examples need an SQL driver, which the main module must not require. They are therefore
// only compiled in package fence, and an identical copy runs in internal/test/sqltest/fence.

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"net/http/httptest"

	"holdfast"
	"holdfast/fence"
)

// A transaction that writes only if no newer owner has been seen. The same
// code runs on PostgreSQL.
func ExampleDoTx() {
	ctx := context.Background()
	db := exampleDB()
	defer db.Close()
	if _, err := db.Exec(fence.Schema); err != nil {
		panic(err)
	}
	pay := func(token holdfast.Token) error {
		return fence.DoTx(ctx, db, nil, []holdfast.Token{token}, func(tx *sql.Tx) error {
			_, err := tx.Exec(`UPDATE invoice SET total = total - 10 WHERE id = 2031`)
			return err
		})
	}
	fmt.Println(pay(holdfast.Token{Key: "invoice/2031", Version: 18}))
	fmt.Println(pay(holdfast.Token{Key: "invoice/2031", Version: 17}))
	fmt.Println(exampleTotal(db))
	// Output:
	// <nil>
	// key "invoice/2031": version 17 is older than the newest seen
	// 90
}

// One statement, for a row with its own version.
func ExampleExec() {
	ctx := context.Background()
	db := exampleDB()
	defer db.Close()
	set := func(total int, token holdfast.Token) error {
		return fence.Exec(ctx, db, token,
			`UPDATE invoice SET total = $1, version = $2 WHERE id = $3 AND version <= $2`,
			total, token.Version, 2031)
	}
	fmt.Println(set(18, holdfast.Token{Key: "invoice/2031", Version: 18}))
	fmt.Println(set(17, holdfast.Token{Key: "invoice/2031", Version: 17}))
	fmt.Println(exampleTotal(db))
	// Output:
	// <nil>
	// key "invoice/2031": version 17 is older than the newest seen
	// 18
}

// A handler that keeps the versions in the database to which it writes, which is necessary if
// several processes serve the same data.
func ExampleRefuse() {
	db := exampleDB()
	defer db.Close()
	if _, err := db.Exec(fence.Schema); err != nil {
		panic(err)
	}
	handler := func(w http.ResponseWriter, r *http.Request) {
		tokens, err := fence.Tokens(r.Header)
		if err == nil {
			err = fence.DoTx(r.Context(), db, nil, tokens, func(tx *sql.Tx) error {
				_, err := tx.ExecContext(r.Context(), `UPDATE invoice SET total = total - 10 WHERE id = 2031`)
				return err
			})
		}
		if err != nil {
			fence.Refuse(w, err)
			return
		}
		fmt.Fprintln(w, "paid")
	}
	for _, version := range []uint64{18, 17} {
		req := httptest.NewRequest("POST", "/pay", nil)
		fence.SetTokens(req.Header, holdfast.Token{Key: "invoice/2031", Version: version})
		w := httptest.NewRecorder()
		handler(w, req)
		fmt.Print(w.Code, " ", w.Body)
	}
	// Output:
	// 200 paid
	// 409 {"error":"stale","message":"key \"invoice/2031\": version 17 is older than the newest seen"}
}

// exampleDB has one invoice, number 2031, of 100.
func exampleDB() *sql.DB {
	db, err := sql.Open("sqlite", ":memory:")
	if err != nil {
		panic(err)
	}
	db.SetMaxOpenConns(1) // each connection would have its own memory
	_, err = db.Exec(`CREATE TABLE invoice (id integer PRIMARY KEY, total integer, version integer);
		INSERT INTO invoice VALUES (2031, 100, 1)`)
	if err != nil {
		panic(err)
	}
	return db
}

func exampleTotal(db *sql.DB) (total int) {
	if err := db.QueryRow(`SELECT total FROM invoice WHERE id = 2031`).Scan(&total); err != nil {
		panic(err)
	}
	return total
}
