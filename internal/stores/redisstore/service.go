package redisstore

import (
	"cmp"
	"context"

	"github.com/redis/rueidis"
)

// ServiceName returns the name that all servers with the same Redis and prefix share. Clients use
// it to detect a server that belongs to a different service. It is empty until Redis has replied.
func (s *Store) ServiceName() string {
	if name := s.service.Load(); name != nil {
		return *name
	}
	return ""
}

// readName reads the service name from Redis, and writes the name if it is missing.
//
// It runs on every heartbeat, because Redis may lose its data at any time. If no running server
// restored the name, the next server to start would choose a new one. That server would then appear
// to belong to a different service. readName ignores errors, because the next heartbeat retries.
func (s *Store) readName(ctx context.Context) {
	client := s.conn.Client()
	if client == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, s.options.Timeout)
	defer cancel()
	key := s.keys[0] + "service"
	read := func() (string, error) { return client.Do(ctx, client.B().Get().Key(key).Build()).ToString() }
	name, err := read()
	if rueidis.IsRedisNil(err) {
		proposed := cmp.Or(s.ServiceName(), s.id)
		client.Do(ctx, client.B().Set().Key(key).Value(proposed).Nx().Build())
		name, err = read()
	}
	if err == nil {
		s.service.Store(&name)
	}
}
