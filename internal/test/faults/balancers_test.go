package faults

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"go.yaml.in/yaml/v3"

	"holdfast/internal/test/needs"
	"holdfast/internal/test/netns"
)

func (s *testbed) deployFile(name string) string {
	text, err := os.ReadFile("../../../deploy/" + name)
	s.must(err)
	return string(text)
}

// startNginx runs the nginx sample that suits the nodes.
func (s *testbed) startNginx() {
	program := needs.Program(s.t, "nginx", "nginx")
	const common = "daemon off; master_process off; pid nginx.pid; error_log stderr; events { worker_connections 4096; }"
	var text string
	if s.d.PlainAPI {
		text = fmt.Sprintf("%s\nhttp { access_log off; %s\n%s}", common, nginxTempPaths(s.d.Dir), s.deployFile("nginx.conf"))
	} else {
		const module = "/usr/lib/nginx/modules/ngx_stream_module.so"
		if _, err := os.Stat(module); err != nil {
			needs.Missing(s.t, "this test needs nginx's stream module; install it with: apt-get install libnginx-mod-stream")
		}
		enabled, commented, _ := strings.Cut(s.deployFile("nginx-stream.conf"), "uncomment these lines")
		text = fmt.Sprintf("load_module %s; %s\n%s%s", module, common, enabled, strings.ReplaceAll(commented, "#", ""))
	}
	config := filepath.Join(s.d.Dir, "nginx.conf")
	s.must(os.WriteFile(config, []byte(text), 0o644))
	gateway, err := s.gateway(s.nginx)
	s.must(err)
	nginx := &Process{Name: "nginx", Dir: s.d.Dir,
		Command: func() *exec.Cmd { return s.nginx.Command(program, "-p", s.d.Dir, "-c", config, "-e", "stderr") },
		Ready:   func(ctx context.Context) error { return ready(ctx, gateway) },
	}
	s.t.Cleanup(nginx.Kill)
	s.must(nginx.Start(s.t.Context()))
}

// readinessProbe is the timing of a Kubernetes readiness probe.
type readinessProbe struct {
	Period    int `yaml:"periodSeconds"`
	Timeout   int `yaml:"timeoutSeconds"`
	Threshold int `yaml:"failureThreshold"`
}

func (s *testbed) manifestProbe() readinessProbe {
	var set struct {
		Spec struct {
			Template struct {
				Spec struct {
					Containers []struct {
						Probe readinessProbe `yaml:"readinessProbe"`
					}
				}
			}
		}
	}
	s.must(yaml.Unmarshal([]byte(s.deployFile("kubernetes/nodes/statefulset.yaml")), &set))
	return set.Spec.Template.Spec.Containers[0].Probe
}

// run probes a server until ctx is done, and reports its readiness after each probe.
func (p readinessProbe) run(ctx context.Context, server string, report func(isReady bool)) {
	ticks := time.Tick(time.Duration(p.Period) * time.Second)
	for failures := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
		}
		attempt, cancel := context.WithTimeout(ctx, time.Duration(p.Timeout)*time.Second)
		failures++
		if ready(attempt, server) == nil {
			failures = 0
		}
		cancel()
		report(failures < p.Threshold)
	}
}

// startService imitates the Service in deploy/kubernetes. It sends each new connection to a node that
// passes the readiness probe. It neither retries a connection attempt nor closes a connection.
//
// A machine that loses power runs no more probes, so Kubernetes keeps its pod in the Service for about
// a minute. The imitation keeps such a node until the test ends.
func (s *testbed) startService() {
	const port = 3000
	s.must(s.service.Balance(port, s.nodes...))
	var mu sync.Mutex
	unready := map[*netns.Host]bool{}
	update := func(node *netns.Host, isReady bool) {
		mu.Lock()
		defer mu.Unlock()
		if unready[node] == !isReady || s.deadMachine.Load() == node {
			return
		}
		unready[node] = !isReady
		targets := slices.DeleteFunc(slices.Clone(s.nodes), func(h *netns.Host) bool { return unready[h] })
		if err := s.service.Balance(port, targets...); err != nil {
			s.t.Error(err)
		}
	}
	probe := s.manifestProbe()
	var probes sync.WaitGroup
	s.t.Cleanup(probes.Wait)
	for i, node := range s.nodes {
		probes.Go(func() { probe.run(s.t.Context(), s.d.Servers[i], func(isReady bool) { update(node, isReady) }) })
	}
}
