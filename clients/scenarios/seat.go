package main

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"os"

	_ "modernc.org/sqlite"

	"holdfast"
	"holdfast/fence"
)

var errTaken = errors.New("the seat is taken")

// book sells the seat to the owner in a fenced transaction. It fails if the seat is taken or the
// tokens are stale.
func (w *work) book(tokens []holdfast.Token) {
	db, err := sql.Open("sqlite", "file:"+os.Getenv("SEATS")+"?_txlock=immediate&_pragma=busy_timeout(20000)")
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	err = fence.DoTx(context.Background(), db, nil, tokens, func(tx *sql.Tx) error {
		var who string
		if err := tx.QueryRow(`SELECT who FROM seat`).Scan(&who); err != nil {
			return err
		}
		if who != "" {
			return errTaken
		}
		_, err := tx.Exec(`UPDATE seat SET who = $1`, w.name)
		return err
	})
	switch {
	case err == nil:
		w.say("booked")
	case errors.Is(err, errTaken):
		w.say("taken")
	case errors.Is(err, fence.ErrStale):
		w.say("stale")
	default:
		log.Fatal(err)
	}
}
