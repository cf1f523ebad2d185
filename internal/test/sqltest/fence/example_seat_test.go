package fence_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"net/http/httptest"

	_ "modernc.org/sqlite"

	"holdfast"
	"holdfast/client"
	"holdfast/fence"
	"holdfast/internal/http/api"
	"holdfast/internal/stores/memory"
)

// The resource rejects a late write. A seat is sold only once, even if a process is paused between
// reading and writing.
func Example_seat() {
	locks, stop := start()
	defer stop()
	ctx := context.Background()
	db, err := sql.Open("sqlite", ":memory:")
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	db.SetMaxOpenConns(1) // each connection has its own database
	for _, statement := range []string{
		fence.Schema,
		`CREATE TABLE seat (id text PRIMARY KEY, who text NOT NULL)`,
		`INSERT INTO seat VALUES ('12A', '')`,
	} {
		if _, err := db.Exec(statement); err != nil {
			log.Fatal(err)
		}
	}
	errTaken := errors.New("the seat is taken")

	book := func(id, name string) error {
		return locks.Do(ctx, holdfast.Keys("seat/"+id), func(ctx context.Context, tokens []holdfast.Token) error {
			return fence.DoTx(ctx, db, nil, tokens, func(tx *sql.Tx) error {
				var who string
				if err := tx.QueryRowContext(ctx, `SELECT who FROM seat WHERE id = $1`, id).Scan(&who); err != nil {
					return err
				}
				if who != "" {
					return errTaken
				}
				_, err := tx.ExecContext(ctx, `UPDATE seat SET who = $1 WHERE id = $2`, name, id)
				return err
			})
		})
	}
	fmt.Println(book("12A", "anna"))
	fmt.Println(book("12A", "ben"))
	// Output:
	// <nil>
	// the seat is taken
}

// start runs an in-memory server and returns a client that is connected to it.
func start() (locks *client.Client, stop func()) {
	store := memory.New()
	server := httptest.NewServer(api.New(store, api.Options{}))
	locks, err := client.New(server.URL)
	if err != nil {
		log.Fatal(err)
	}
	return locks, func() {
		locks.Close()
		server.Close()
		store.Close()
	}
}
