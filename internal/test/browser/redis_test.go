package browser

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"testing"

	"github.com/redis/rueidis"

	"holdfast/internal/redis/redisapi"
	"holdfast/internal/test/needs"
)

// serveRedis serves the same locks to Redis clients, and returns the address.
func (s *testServer) serveRedis() string {
	s.t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		s.t.Fatal(err)
	}
	server := redisapi.New(s.store, redisapi.Options{})
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	s.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		if err := server.Shutdown(ctx); err != nil {
			s.t.Error(err)
		}
		if err := <-served; err != nil {
			s.t.Error(err)
		}
	})
	return listener.Addr().String()
}

// isReadable is a JavaScript function that reports whether all of a text is visible in an element.
// Checking the DOM is not enough, because it also contains clipped text.
const isReadable = `(element, text) => {
	const texts = document.createTreeWalker(element, NodeFilter.SHOW_TEXT);
	for (let node = texts.nextNode(); node; node = texts.nextNode()) {
		const from = node.data.indexOf(text);
		if (from < 0) continue;
		const range = new Range();
		range.setStart(node, from);
		range.setEnd(node, from + text.length);
		const lines = [...range.getClientRects()];
		if (lines.every(({ left, right, top, bottom }) =>
			[left + 3, right - 3].every((x) => document.elementFromPoint(x, (top + bottom) / 2) === node.parentElement))) return true;
	}
	return false;
}`

func TestRedisClientIsNamedAndReleasedByForce(t *testing.T) {
	t.Parallel()
	needs.Long(t)
	s := serve(t)
	address := s.serveRedis()
	p := s.browse(desktop).waitLive()
	for key, name := range map[string]string{"named": "web-1", "unnamed": ""} {
		shown := name
		client, err := rueidis.NewClient(rueidis.ClientOption{
			InitAddress: []string{address}, ClientName: name, DisableCache: true, ForceSingleClient: true,
			DialCtxFn: func(ctx context.Context, address string, dialer *net.Dialer, _ *tls.Config) (net.Conn, error) {
				conn, err := dialer.DialContext(ctx, "tcp", address)
				if err == nil && name == "" {
					shown = conn.LocalAddr().String()
				}
				return conn, err
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		set := client.B().Set().Key(key).Value("random value").Nx().PxMilliseconds(30_000).Build()
		if err := client.Do(t.Context(), set).Error(); err != nil {
			t.Fatal(err)
		}
		p.wantText(row(key)+`?.querySelector(".note").textContent`, "random value")
		p.want(fmt.Sprintf("(%s)(%s, %s)", isReadable, row(key), quote(shown)), "true")

		p.js(row(key) + `.querySelector(".release").click()`)
		p.wantShown("force", key, "Held by", shown)
		p.press("stuck")
		p.confirm()
		p.wantRemoved(key)
		if held, err := client.Do(t.Context(), client.B().Exists().Key(key).Build()).AsInt64(); held != 0 || err != nil {
			t.Errorf("%s after its release by force: got %d, %v, want 0", key, held, err)
		}
	}
}
