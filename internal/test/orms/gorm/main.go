// Command gorm is the GORM driver of ../table.test.js, which describes its commands.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"sync"
	"time"

	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
	"gorm.io/gorm/schema"

	"holdfast/client"
)

// Account is a row of the table account.
type Account struct {
	ID      int
	Balance int
}

// afterWrite runs after each write of the current command.
var afterWrite func()

// AfterUpdate is the hook that GORM calls after it has written an account.
func (*Account) AfterUpdate(*gorm.DB) error {
	afterWrite()
	return nil
}

func main() {
	// The empty connection string leaves all settings to the PG* variables.
	db, err := gorm.Open(postgres.Open(""), &gorm.Config{
		Logger:         logger.Discard,
		NamingStrategy: schema.NamingStrategy{SingularTable: true},
	})
	if err != nil {
		log.Fatal(err)
	}
	locks, err := client.FromEnv()
	if err != nil {
		log.Fatal(err)
	}
	defer locks.Close()

	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		if err := execute(locks, db, lines.Text()); err != nil {
			fmt.Printf("error %q\n", err)
		} else {
			fmt.Println("ok")
		}
	}
	if err := lines.Err(); err != nil {
		log.Fatal(err)
	}
}

func execute(locks *client.Client, db *gorm.DB, command string) error {
	if command == "load" {
		var accounts []Account
		return db.Find(&accounts).Error
	}
	var verb string
	var source, target, amount int
	if _, err := fmt.Sscanf(command, "%s %d %d %d", &verb, &source, &target, &amount); err != nil {
		return err
	}
	afterWrite = func() {}
	if verb == "slow" {
		afterWrite = sync.OnceFunc(func() { keepPoolBusy(db) })
	}
	return transfer(context.Background(), locks, db, source, target, amount)
}

// keepPoolBusy runs concurrent queries for longer than the idle timeout.
func keepPoolBusy(db *gorm.DB) {
	end := time.Now().Add(12 * time.Second)
	var requests sync.WaitGroup
	for range 3 {
		requests.Go(func() {
			for time.Now().Before(end) {
				if err := db.Find(&[]Account{}).Error; err != nil {
					log.Fatal(err)
				}
				time.Sleep(250 * time.Millisecond)
			}
		})
	}
	requests.Wait()
}
