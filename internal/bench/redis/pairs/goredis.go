package main

import (
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"
)

// goRedis is a library that takes a connection from a pool for each command.
type goRedis struct {
	pool   *redis.Client
	script *redis.Script
}

func openGoRedis(ctx context.Context, addr string, conns int) (library, error) {
	db := &goRedis{redis.NewClient(&redis.Options{Addr: addr, PoolSize: conns}), redis.NewScript(unlockScript)}
	if err := db.script.Load(ctx, db.pool).Err(); err != nil {
		return nil, errors.Join(err, db.pool.Close())
	}
	return db, nil
}

func (db *goRedis) tryLock(ctx context.Context, _ int, key, uid string, ttl time.Duration) (bool, error) {
	return db.pool.SetNX(ctx, key, uid, ttl).Result()
}

func (db *goRedis) unlock(ctx context.Context, _ int, key, uid string) (bool, error) {
	deleted, err := db.script.Run(ctx, db.pool, []string{key}, uid).Int()
	return deleted > 0, err
}

func (db *goRedis) close() { db.pool.Close() }
