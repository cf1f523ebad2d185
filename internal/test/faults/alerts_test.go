package faults

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/freeport"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/netns"
)

func TestProductionSingleServerRaisesNoAlert(t *testing.T) {
	needIdleMachine(t)
	program := programToTest(t)
	for _, store := range []string{"memory", "durable", "redis"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			if store == "redis" {
				needs.Program(t, "redis-server", "redis-server")
			}
			d := startDeployment(t, program, store)
			for _, extra := range d.Servers[1:] {
				if err := d.process(extra).Terminate(); err != nil {
					t.Fatal(err)
				}
			}
			locks := d.Client()
			defer locks.Close()
			if _, err := locks.Lock(t.Context(), holdfast.LockRequest{UID: "owner", Keys: holdfast.Keys("key"), Exp: time.Hour}); err != nil {
				t.Fatal(err)
			}
			const config = "rule_files: [alerts.yml]\nscrape_configs: [{job_name: holdfast, static_configs: [{targets: [%q]}]}]\n"
			check := startPrometheus(t, d.Dir, nil, fmt.Sprintf(config, strings.TrimPrefix(d.Servers[0], "http://")), 1)
			check()
		})
	}
}

// controlRule is appended to the shipped rules. Its alert proves that Prometheus has evaluated them
// with several samples from each server.
const controlRule = `
      - alert: Control
        expr: count(count_over_time(holdfast_ready[1m]) >= 3) == %d
`

// prometheus is a running Prometheus server.
type prometheus struct {
	via     *http.Client
	address string
}

// prometheusConfig returns the configuration in docs/high-availability.md, and creates the files that
// it names.
func (s *testbed) prometheusConfig() string {
	s.must(os.WriteFile(filepath.Join(s.d.Dir, "prometheus.token"), []byte(s.tokens["prometheus"]), 0o600))
	s.must(os.Link(s.ca(), filepath.Join(s.d.Dir, "ca.pem")))
	return manualFile(s.t, "high-availability.md", "prometheus.yml")
}

// runPrometheus runs Prometheus with the given configuration, on a host or, if that is nil, on the real
// machine. It loads docs/alerts.yml, after applying edit.
func runPrometheus(t *testing.T, dir string, on *netns.Host, config string, servers int, edit *strings.Replacer) prometheus {
	program := needs.Program(t, "prometheus", "prometheus")
	rules, err := os.ReadFile("../../../docs/alerts.yml")
	rules = []byte(edit.Replace(string(rules)))
	err = errors.Join(err,
		os.WriteFile(filepath.Join(dir, "alerts.yml"), fmt.Appendf(rules, controlRule, servers), 0o644),
		os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte("global: {scrape_interval: 3s, evaluation_interval: 1s}\n"+config), 0o644))
	if err != nil {
		t.Fatal(err)
	}
	address, newCommand, transport := freeport.Address(t), exec.Command, &http.Transport{DisableKeepAlives: true}
	if on != nil {
		address, newCommand, transport.DialContext = on.FullName()+":9090", on.Command, on.DialContext
	}
	p := &Process{Name: "prometheus", Dir: dir, Command: func() *exec.Cmd {
		command := newCommand(program, "--config.file=prometheus.yml", "--storage.tsdb.path=prometheus", "--web.listen-address="+address)
		command.Dir = dir
		return command
	}}
	if err := p.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	return prometheus{&http.Client{Transport: transport, Timeout: patience}, address}
}

// startPrometheus runs Prometheus with the unchanged rules. The returned function checks that there has
// been no alert. Pending alerts count too, because many rules take longer to fire than a test runs.
func startPrometheus(t *testing.T, dir string, on *netns.Host, config string, servers int) (check func()) {
	p := runPrometheus(t, dir, on, config, servers, strings.NewReplacer())
	return func() {
		var alerts map[string]bool
		var err error
		evaluated := eventually(func() bool {
			alerts, err = p.alerts("max_over_time(ALERTS[1h])")
			return alerts["Control"]
		})
		if !evaluated {
			t.Errorf("Prometheus has not evaluated the rules for %d servers; last error: %v", servers, err)
		}
		for name := range alerts {
			switch {
			case name == "Control":
			case isAboutLatency(name):
				t.Logf("%s was pending", name)
			default:
				t.Errorf("got the alert %s, want none", name)
			}
		}
	}
}

// alerts returns the alerts that a query of ALERTS selects. Each is named by its rule, followed by its
// reason label if it has one.
func (p prometheus) alerts(query string) (map[string]bool, error) {
	found, err := p.query(query)
	names := map[string]bool{}
	for _, s := range found {
		names[strings.TrimSpace(s.Metric["alertname"]+" "+s.Metric["reason"])] = true
	}
	return names, err
}

// isAboutLatency reports whether an alert can be pending without a fault. Among the few samples of a
// test, one slow write decides the 99th percentile.
func isAboutLatency(alert string) bool {
	return alert == "HoldfastDiskSlow" || alert == "HoldfastLocksSlow"
}

// series is an element of the result of an instant query.
type series struct {
	Metric map[string]string // the labels
	Value  [2]any            // the time, and the value as a string
}

func (p prometheus) query(expression string) ([]series, error) {
	response, err := p.via.Get("http://" + p.address + "/api/v1/query?query=" + url.QueryEscape(expression))
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("query %s: %s", expression, response.Status)
	}
	var body struct{ Data struct{ Result []series } }
	err = json.NewDecoder(response.Body).Decode(&body)
	return body.Data.Result, err
}
