package redisstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/access/certs"
	"holdfast/internal/test/freeport"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/redistest"
	"holdfast/internal/test/servicetest"
)

// TestCluster runs the conformance suite over a cluster of three nodes.
func TestCluster(t *testing.T) {
	needs.Long(t)
	nodes := redistest.StartCluster(t, 3)
	url := "redis+cluster://" + nodes[0].Addr() + "," + nodes[1].Addr() + "," + nodes[2].Addr()
	servicetest.Run(t, func(t *testing.T) servicetest.Target {
		return servicetest.NewTarget(openOver(t, url), openOver(t, url))
	})
	wantMessage(t, nodes[0].URL(), "redis+cluster://")
	wantNoGrantDuringSlotMigration(t, nodes, url)
}

// wantNoGrantDuringSlotMigration moves the slot of all keys to another node. During the move, some keys are on one node and some
// on the other, so that no script may run.
func wantNoGrantDuringSlotMigration(t *testing.T, nodes []*redistest.Server, url string) {
	s := openQuick(t, url)
	held := lock(t, s, "a", "x", time.Minute)
	slot := nodes[0].Do("CLUSTER", "KEYSLOT", "{holdfast}:")
	var from, to *redistest.Server
	for _, node := range nodes {
		if node.Do("CLUSTER", "COUNTKEYSINSLOT", slot) != "0" {
			from = node
		} else {
			to = node
		}
	}
	to.Do("CLUSTER", "SETSLOT", slot, "IMPORTING", from.Do("CLUSTER", "MYID"))
	from.Do("CLUSTER", "SETSLOT", slot, "MIGRATING", to.Do("CLUSTER", "MYID"))
	for _, keys := range [][]string{{"x"}, {"y"}, {"x", "y"}} {
		_, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "b", Keys: holdfast.Keys(keys...), Exp: time.Minute})
		e, ok := errors.AsType[*holdfast.Error](err)
		if !ok || e.Code != holdfast.CodeUnavailable || e.OutcomeUnknown || !strings.Contains(e.Message, "is moving") {
			t.Errorf("%v: got %v, want unavailable because a slot moves", keys, err)
		}
	}
	redistest.Eventually(t, "the store is not ready", func() bool { return s.Ready(t.Context()) != nil })
	for {
		keys := from.Do("CLUSTER", "GETKEYSINSLOT", slot, "100")
		if keys == "" {
			break
		}
		from.Do(append([]string{"MIGRATE", to.Host, fmt.Sprint(to.Port), "", "0", "5000", "KEYS"}, strings.Split(keys, "\n")...)...)
	}
	for _, node := range []*redistest.Server{to, from} {
		node.Do("CLUSTER", "SETSLOT", slot, "NODE", to.Do("CLUSTER", "MYID"))
	}
	redistest.Eventually(t, "the store is ready", func() bool { return s.Ready(t.Context()) == nil })
	if _, err := s.Lock(t.Context(), holdfast.LockRequest{UID: "b", Keys: holdfast.Keys("x")}); holdfast.ErrorCode(err) != holdfast.CodeLocked {
		t.Errorf("lock of b: got %v, want locked", err)
	}
	unlock(t, s, "a", held)
}

// TestTLS connects with rediss:// to a server with a self-signed certificate.
func TestTLS(t *testing.T) {
	cert, key := certificate(t)
	server := redistest.New(t, "--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", cert, "--tls-auth-clients", "no")
	tls := freeport.Port(t)
	server.Args("--tls-port", fmt.Sprint(tls))
	server.Start()
	s := openOver(t, fmt.Sprintf("rediss://127.0.0.1:%d?skip_verify=true", tls))
	if err := s.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	token := lock(t, s, "a", "x", time.Minute)
	reply := startWaiting(t, s, "b", "x")
	unlock(t, s, "a", token)
	wantGrant(t, "b is granted", reply)
	// The certificate has no known authority.
	wantMessage(t, fmt.Sprintf("rediss://127.0.0.1:%d", tls), "certificate")
}

// Redis may require client certificates, and have a certificate of a private authority.
func TestTLSWithClientCertificates(t *testing.T) {
	dir := t.TempDir()
	write := func(name string, pair certs.Pair) certs.Files {
		files := certs.Files{Cert: filepath.Join(dir, name+".pem"), Key: filepath.Join(dir, name+"-key.pem"), CA: filepath.Join(dir, "ca.pem")}
		if err := errors.Join(os.WriteFile(files.Cert, pair.Cert, 0o600), os.WriteFile(files.Key, pair.Key, 0o600)); err != nil {
			t.Fatal(err)
		}
		return files
	}
	issue := func(authority certs.Pair, kind certs.Kind, name string) certs.Files {
		pair, err := authority.New(kind, name, []string{"127.0.0.1"}, time.Now(), time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		return write(name, pair)
	}
	authority, err := certs.NewCA("test", time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	write("ca", authority)
	redis, client := issue(authority, certs.ForServer, "redis"), issue(authority, certs.ForClient, "client")
	server := redistest.New(t, "--tls-cert-file", redis.Cert, "--tls-key-file", redis.Key, "--tls-ca-cert-file", redis.CA)
	port := freeport.Port(t)
	server.Args("--tls-port", fmt.Sprint(port))
	server.Start()
	url := fmt.Sprintf("rediss://127.0.0.1:%d?cacert=%s", port, client.CA)
	s := openOver(t, url+"&cert="+client.Cert+"&key="+client.Key)
	if err := s.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	lock(t, s, "a", "x", time.Minute)
	anonymous := openWithoutWaiting(t, url)
	defer anonymous.Close()
	if anonymous.Ready(t.Context()) == nil {
		t.Error("the store is ready without a client certificate")
	}
	_, err = openStore(t.Context(), Options{URL: url + "&cert=" + client.Cert})
	if err == nil || !strings.Contains(err.Error(), "cert") {
		t.Errorf("a certificate without a key: got %v, want an error about cert", err)
	}
}

// certificate writes a certificate from a private CA and its key, and returns their paths.
func certificate(t *testing.T) (cert, key string) {
	t.Helper()
	authority, err := certs.NewCA("test", time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := authority.New(certs.ForServer, "redis", []string{"127.0.0.1"}, time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	cert, key = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	if err := errors.Join(os.WriteFile(cert, pair.Cert, 0o600), os.WriteFile(key, pair.Key, 0o600)); err != nil {
		t.Fatal(err)
	}
	return cert, key
}

// startSentinels starts a primary, a replica and three sentinels that know each other.
func startSentinels(t *testing.T) (primary, replica *redistest.Server, sentinels []*redistest.Server) {
	t.Helper()
	primary = redistest.Start(t)
	replica = redistest.StartReplica(t, primary, 0)
	for range 3 {
		sentinel := redistest.NewSentinel(t, primary, 2)
		sentinel.Start()
		sentinels = append(sentinels, sentinel)
	}
	redistest.Eventually(t, "the sentinels know the replica and each other", func() bool {
		for _, sentinel := range sentinels {
			known, _ := sentinel.Try("SENTINEL", "master", "main")
			if !strings.Contains(known, "num-slaves\n1\n") || !strings.Contains(known, "num-other-sentinels\n2\n") {
				return false
			}
		}
		return true
	})
	return primary, replica, sentinels
}

func sentinelURL(sentinels []*redistest.Server) string {
	var hosts []string
	for _, sentinel := range sentinels {
		hosts = append(hosts, sentinel.Addr())
	}
	return "redis+sentinel://" + strings.Join(hosts, ",") + "/main"
}

// When a sentinel does not respond, the store asks another one.
func TestFailoverWhileSentinelHangs(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	primary, _, sentinels := startSentinels(t)
	s := openWithTimeout(t, sentinelURL(sentinels), 2*time.Second)
	sentinels[0].Pause() // the store is connected to this one
	primary.Kill()
	began := time.Now()
	redistest.Eventually(t, "the store is not ready", func() bool { return s.Ready(t.Context()) != nil })
	redistest.Eventually(t, "the store is ready", func() bool { return s.Ready(t.Context()) == nil })
	t.Logf("ready after %v", time.Since(began))
}

// TestSentinelFailover kills the primary during traffic. The store continues with the replica, and versions still
// grow, though the replica has missed the last writes.
func TestSentinelFailover(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	primary, replica, sentinels := startSentinels(t)
	url := sentinelURL(sentinels)
	s, other := openQuick(t, url), openQuick(t, url)
	var highest atomic.Uint64
	var rounds, failed atomic.Int64
	var traffic sync.WaitGroup
	ended := make(chan struct{})
	end := sync.OnceFunc(func() { close(ended); traffic.Wait() })
	defer end()
	for i := range 4 {
		store := []*Store{s, other}[i%2]
		traffic.Go(func() {
			uid := fmt.Sprint("owner-", i)
			for {
				select {
				case <-ended:
					return
				default:
				}
				grant, err := store.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(uid), Exp: time.Second})
				if err != nil {
					failed.Add(1)
					if holdfast.ErrorCode(err) != holdfast.CodeUnavailable {
						t.Errorf("during the failover: got %v, want unavailable", err)
					}
					time.Sleep(10 * time.Millisecond)
					continue
				}
				rounds.Add(1)
				for version := grant.Tokens[0].Version; ; {
					known := highest.Load()
					if version <= known || highest.CompareAndSwap(known, version) {
						break
					}
				}
				store.Unlock(t.Context(), holdfast.UnlockRequest{UID: uid, Tokens: grant.Tokens})
			}
		})
	}
	redistest.Eventually(t, "there is traffic", func() bool { return rounds.Load() > 200 })
	replica.Pause() // it misses the last writes
	time.Sleep(50 * time.Millisecond)
	before := highest.Load()
	primary.Kill()
	replica.Resume()
	redistest.Eventually(t, "the replica is the primary", func() bool {
		// A sentinel closes all connections of the replica that it promotes.
		replication, _ := replica.Try("INFO", "replication")
		return strings.Contains(replication, "role:master")
	})
	redistest.Eventually(t, "both stores are ready", func() bool { return s.Ready(t.Context()) == nil && other.Ready(t.Context()) == nil })
	done := rounds.Load()
	redistest.Eventually(t, "traffic goes on", func() bool { return rounds.Load() > done+200 })
	end()
	if token := lock(t, s, "a", "after", time.Minute); token.Version <= before || token.Version <= highest.Load() {
		t.Fatalf("version %d, want more than %d and %d", token.Version, before, highest.Load())
	}
	// Messages come from the new primary, too.
	holder := lock(t, s, "a", "x", time.Minute)
	reply := startWaiting(t, other, "b", "x")
	unlock(t, s, "a", holder)
	wantGrant(t, "b is granted", reply)
	t.Logf("%d rounds, %d failed", rounds.Load(), failed.Load())
}

// Channels do not belong to a database of Redis, but a watcher gets the events of its own database only.
func TestEventsStayInTheirDatabase(t *testing.T) {
	server := redistest.Start(t)
	s, other := openOver(t, server.URL()), openOver(t, server.URL()+"/1")
	events, err := s.Watch(t.Context(), holdfast.WatchRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := other.Watch(t.Context(), holdfast.WatchRequest{}); err != nil { // so that Redis sends events there, too
		t.Fatal(err)
	}
	lock(t, other, "b", "there", time.Minute)
	lock(t, s, "a", "here", time.Minute)
	for e, err := range events {
		if err != nil || e.Key != "here" {
			t.Errorf("got the event %+v, %v, want one for the key here", e, err)
		}
		break
	}
}
