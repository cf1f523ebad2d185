package client_test

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/freeport"
	"holdfast/internal/test/needs"
)

// Browsers and Node.js accept compressed responses, and so does the default transport.
func TestEventsPassAProxyThatCompresses(t *testing.T) {
	for program, test := range map[string]struct {
		config    string // formatted with the proxy's address and the server's
		arguments []string
	}{
		"caddy": {
			"{\n\tadmin off\n\tauto_https off\n}\nhttp://%s {\n\tencode gzip\n\treverse_proxy %s\n}\n",
			[]string{"run", "--adapter", "caddyfile", "--config"},
		},
		"haproxy": {
			"listen locks\n\tmode http\n\ttimeout connect 1m\n\ttimeout client 1m\n\ttimeout server 1m\n" +
				"\tcompression algo gzip\n\tbind %s\n\tserver one %s\n",
			[]string{"-db", "-f"},
		},
	} {
		t.Run(program, func(t *testing.T) {
			path := needs.Program(t, program, program, "/usr/sbin/"+program)
			state, dir := store(t), t.TempDir()
			address, file := fmt.Sprintf("127.0.0.1:%d", freeport.Port(t)), filepath.Join(dir, "config")
			config := fmt.Appendf(nil, test.config, address, strings.TrimPrefix(serve(t, state), "http://"))
			if err := os.WriteFile(file, config, 0o600); err != nil {
				t.Fatal(err)
			}
			proxy := exec.Command(path, append(test.arguments, file)...)
			proxy.Env = append(os.Environ(), "HOME="+dir, "XDG_DATA_HOME="+dir, "XDG_CONFIG_HOME="+dir)
			url := startProxy(t, proxy, address)

			// The heartbeat after 15 s would push out whatever the proxy holds back.
			ctx, cancel := context.WithTimeout(t.Context(), 14*time.Second)
			defer cancel()
			request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/events", nil)
			if err != nil {
				t.Fatal(err)
			}
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				t.Fatalf("no response header before the first heartbeat: %v", err)
			}
			defer response.Body.Close()
			if _, err := state.Lock(ctx, holdfast.LockRequest{UID: "billing-7", Keys: holdfast.Keys("invoice/2031"), Exp: time.Hour}); err != nil {
				t.Fatal(err)
			}
			lines, granted := bufio.NewReader(response.Body), false
			for {
				line, err := lines.ReadString('\n')
				if err := cmp.Or(err, ctx.Err()); err != nil {
					t.Fatalf("no complete event before the first heartbeat: %v", err)
				}
				if granted && line == "\n" {
					return
				}
				granted = granted || strings.Contains(line, "invoice/2031")
			}
		})
	}
}
