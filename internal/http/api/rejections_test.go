package api

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"holdfast/internal/http/calls"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/locks/rejections"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/apitest"
	"holdfast/internal/test/rejectiontest"
)

func TestRejectionsAreRecorded(t *testing.T) {
	lockTwo := func(s *testServer) { s.Post("/lock", `{"uid":"u","keys":["a","b"]}`) }
	// wait queues a request for each "uid:key", for keys that another owner holds.
	wait := func(requests ...string) func(*testServer) {
		return func(s *testServer) {
			s.Lock("holder", "a")
			s.Lock("holder", "b")
			c := s.OpenStream()
			for i, request := range requests {
				uid, key, _ := strings.Cut(request, ":")
				c.Send(fmt.Sprintf(`{"id":%d,"op":"lock","uid":%q,"keys":%q,"wait":3600000}`, i+1, uid, key))
			}
			c.Next().WantStatus(429)
		}
	}
	connectTwice := func(s *testServer) {
		ping(s.Dial())
		s.Post("/lock", `{"uid":"u","keys":"a"}`).WantStatus(429)
	}
	for _, test := range []struct {
		want    rejections.Reason
		table   table.Limits
		limits  Limits
		provoke func(*testServer)
	}{
		{want: rejections.MaxHolds, table: table.Limits{Holds: 1}, provoke: lockTwo},
		{want: rejections.MaxHoldsPerUID, table: table.Limits{HoldsOfUID: 1}, provoke: lockTwo},
		{want: rejections.MaxWaitersPerKey, table: table.Limits{WaitersOfKey: 1}, provoke: wait("u:a", "v:a")},
		{want: rejections.MaxWaitersPerUID, table: table.Limits{WaitersOfUID: 1}, provoke: wait("u:a", "u:b")},
		{want: rejections.MaxUnderWay, limits: Limits{Calls: calls.Limits{MaxInFlight: 4}}, provoke: wait("u:a", "v:a", "w:a", "x:a", "y:a")},
		{want: rejections.MaxConnections, limits: Limits{Server: httpserver.Limits{Connections: 1}}, provoke: connectTwice},
		{want: rejections.MaxConnectionsPerAddress, limits: Limits{Server: httpserver.Limits{ConnectionsPerAddress: 1}}, provoke: connectTwice},
		{want: rejections.MaxStreamsPerAddress, limits: Limits{StreamsPerAddress: 1}, provoke: func(s *testServer) {
			s.OpenStream()
			s.Do("GET", "/events", "").WantStatus(429)
		}},
		{want: rejections.MaxStreamRate, limits: Limits{RequestsPerSecond: 1}, provoke: func(s *testServer) {
			var checks []string
			for id := 1; id <= 100; id++ {
				checks = append(checks, fmt.Sprintf(`{"id":%d,"op":"check","keys":"a"}`, id))
			}
			s.OpenStream().Send("[" + strings.Join(checks, ",") + "]")
		}},
		{want: rejections.RequestSize, limits: Limits{Calls: calls.Limits{Keys: 1}}, provoke: lockTwo},
		{want: rejections.RequestSize, limits: Limits{Body: 10}, provoke: func(s *testServer) { s.OpenStream().Send(strings.Repeat(" ", 11)) }},
		{want: rejections.RequestSize, provoke: func(s *testServer) {
			s.Dial().Send("GET /ping HTTP/1.1\r\nHost: localhost\r\nX-Long: " + strings.Repeat("x", maxHeader+100) + "\r\n\r\n")
		}},
	} {
		t.Run(string(test.want), func(t *testing.T) {
			store, recorder := openStore(t), rejectiontest.New()
			store.SetLimits(test.table)
			test.provoke(openOver(t, store, Options{Limits: test.limits, Rejections: recorder.Recorder}))
			recorder.Want(t, test.want)
		})
	}
}

func TestSlowBodyIsRecorded(t *testing.T) {
	recorder := rejectiontest.New()
	inMemory(t, Options{Rejections: recorder.Recorder}, func(t *testing.T, _ storeapi.Store, m *apitest.MemoryServer) {
		conn := m.Dial()
		defer conn.Close()
		fmt.Fprint(conn, strings.TrimSuffix(rawPost("/lock", `{"uid":"u","keys":"a"}`), "}"))
		time.Sleep(2 * readTimeout)
		recorder.Want(t, rejections.RequestTimeout)
	})
}

func TestUnavailableStoreIsRecorded(t *testing.T) {
	recorder := rejectiontest.New()
	s := openOver(t, nil, Options{Rejections: recorder.Recorder})
	s.Do("GET", "/readyz", "").WantStatus(503)
	if log := recorder.Log.Take(); log != "" {
		t.Errorf("a readiness probe logged %q, want nothing", log)
	}
	s.Post("/lock", `{"uid":"u","keys":"a"}`).WantStatus(503)
	recorder.Want(t, rejections.Unavailable)
}

func TestLackOfFilesIsRecorded(t *testing.T) {
	recorder := rejectiontest.New()
	options := Options{Limits: Limits{Server: httpserver.Limits{Connections: 100}}, Rejections: recorder.Recorder}
	s := openWith(t, openStore(t), options, func(server *httpserver.Server, l net.Listener) error {
		return server.Serve(rejectiontest.OutOfFiles(l))
	})
	ping(s.Dial())
	recorder.Want(t, rejections.OpenFiles)
}
