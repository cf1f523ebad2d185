package main

import (
	"context"
	"time"

	"github.com/redis/rueidis"
)

// rueidisConns is a library that pipelines concurrent commands over shared connections, as
// Holdfast's client does. The clients are distributed evenly among the connections.
type rueidisConns struct {
	conns  []rueidis.Client // each has exactly one connection
	script *rueidis.Lua
}

func openRueidis(_ context.Context, addr string, conns int) (library, error) {
	db := &rueidisConns{script: rueidis.NewLuaScript(unlockScript)}
	for range conns {
		conn, err := rueidis.NewClient(rueidis.ClientOption{
			InitAddress: []string{addr}, ForceSingleClient: true, DisableCache: true,
			PipelineMultiplex: -1, // one connection
		})
		if err != nil {
			db.close()
			return nil, err
		}
		db.conns = append(db.conns, conn)
	}
	return db, nil
}

func (db *rueidisConns) conn(client int) rueidis.Client { return db.conns[client%len(db.conns)] }

// tryLock ignores its context. When a deadline passes, rueidis may close the shared connection, which
// would fail the unlocks of other clients at the end of a run.
func (db *rueidisConns) tryLock(_ context.Context, client int, key, uid string, ttl time.Duration) (bool, error) {
	conn := db.conn(client)
	err := conn.Do(context.Background(), conn.B().Set().Key(key).Value(uid).Nx().Px(ttl).Build()).Error()
	if rueidis.IsRedisNil(err) {
		return false, nil
	}
	return err == nil, err
}

func (db *rueidisConns) unlock(ctx context.Context, client int, key, uid string) (bool, error) {
	deleted, err := db.script.Exec(ctx, db.conn(client), []string{key}, []string{uid}).AsInt64()
	return deleted > 0, err
}

func (db *rueidisConns) close() {
	for _, conn := range db.conns {
		conn.Close()
	}
}
