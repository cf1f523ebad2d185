package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/serve"
)

func TestCompose(t *testing.T) {
	var compose struct {
		Services map[string]struct {
			Image       string
			PullPolicy  string `yaml:"pull_policy"`
			Build       *struct{ Context, Dockerfile string }
			Command     []string
			Environment map[string]string
			Ports       []string
			Volumes     []string
		}
		Volumes map[string]any
	}
	if err := yaml.Unmarshal([]byte(deployFile(t, "compose.yaml")), &compose); err != nil {
		t.Fatal(err)
	}
	delete(compose.Services, "redis") // the load balancer; see TestComposeRedisProfile
	image := readDockerfile(t)
	var ids, published []string
	starters, builds := 0, 0
	for name, service := range compose.Services {
		if service.Image != "holdfast" {
			t.Errorf("%s runs the image %s, want holdfast", name, service.Image)
		}
		if service.Build != nil {
			builds++ // Docker refuses to build one image for several services at once
			if filepath.Join("deploy", service.Build.Context, service.Build.Dockerfile) != "deploy/Dockerfile" {
				t.Errorf("%s is built from %+v, want deploy/Dockerfile", name, service.Build)
			}
		} else if service.PullPolicy != "never" {
			t.Errorf("%s has the pull policy %q, want never: another service builds the image", name, service.PullPolicy)
		}
		environment := maps.Clone(image.env)
		maps.Copy(environment, service.Environment)
		server := parseCommand(t, service.Command, environment).Serve
		ids = append(ids, string(server.NodeID))
		checkNode(t, &server, name, slices.Collect(maps.Keys(compose.Services)))
		if joinTarget(t, &server, "http://"+name+":3000") != nil && server.FirstNode == server.NodeID {
			starters++
		}
		volume, at, _ := strings.Cut(service.Volumes[0], ":")
		if _, ok := compose.Volumes[volume]; !ok || volume != name || at != string(server.DataDir) {
			t.Errorf("%s has the data directory %s, and mounts %s, want a volume of its name there", name, server.DataDir, service.Volumes[0])
		}
		published = append(published, service.Ports...)
		if !strings.HasPrefix(service.Ports[0], "127.0.0.1:") || !strings.HasSuffix(service.Ports[0], fmt.Sprintf(":%d", server.Port)) {
			t.Errorf("%s publishes %s, want its port on 127.0.0.1", name, service.Ports[0])
		}
	}
	slices.Sort(ids)
	slices.Sort(published)
	if !slices.Equal(ids, []string{"a", "b", "c"}) || len(slices.Compact(published)) != 3 || starters != 1 {
		t.Errorf("got the nodes %v on %v, %d of which start a cluster; want a, b and c on three ports, and one", ids, published, starters)
	}
	if builds != 1 {
		t.Errorf("%d services build the image; want 1", builds)
	}
}

// joinTarget returns the client through which a node joins a cluster, or nil if the node creates
// one.
func joinTarget(t *testing.T, server *serve.Command, url string) *client.Client {
	t.Helper()
	node, err := server.Node(t.Context(), url, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return node.Join
}

// checkNode checks that a server is a node with this host name, and that it joins only the others.
func checkNode(t *testing.T, server *serve.Command, host string, others []string) {
	t.Helper()
	node, err := server.Node(t.Context(), "http://"+host, slog.New(slog.DiscardHandler))
	if err != nil || node == nil {
		t.Fatalf("%s: got %v, want a node", host, err)
	}
	if node.PeerAddr != host+":7000" || node.PeerListen != "0.0.0.0:7000" || server.Host != "0.0.0.0" {
		t.Errorf("%s advertises %s and listens on %s and %s, want its host name and all addresses", host, node.PeerAddr, node.PeerListen, server.Host)
	}
	for _, join := range strings.Split(string(server.Join), ",") {
		at, err := url.Parse(join)
		if err != nil || join != "" && (!slices.Contains(others, at.Hostname()) || at.Port() != fmt.Sprint(server.Port)) {
			t.Errorf("%s joins %s (%v), want another node", host, join, err)
		}
	}
}

// object holds the Kubernetes object fields that the tests use.
type object struct {
	Kind     string
	Metadata struct {
		Name   string
		Labels map[string]string
	}
	Spec struct {
		// Services
		ClusterIP                string `yaml:"clusterIP"`
		PublishNotReadyAddresses bool   `yaml:"publishNotReadyAddresses"`
		Ports                    []struct {
			Name       string
			Port       int
			TargetPort string `yaml:"targetPort"`
		}
		Selector map[string]any

		// The budget
		MaxUnavailable int `yaml:"maxUnavailable"`

		// The nodes
		ServiceName         string `yaml:"serviceName"`
		Replicas            int
		PodManagementPolicy string `yaml:"podManagementPolicy"`
		Template            struct {
			Metadata struct{ Labels, Annotations map[string]string }
			Spec     struct {
				TerminationGracePeriodSeconds int `yaml:"terminationGracePeriodSeconds"`
				SecurityContext               struct {
					RunAsUser    int  `yaml:"runAsUser"`
					RunAsNonRoot bool `yaml:"runAsNonRoot"`
				} `yaml:"securityContext"`
				Spread []struct {
					TopologyKey       string         `yaml:"topologyKey"`
					MaxSkew           int            `yaml:"maxSkew"`
					WhenUnsatisfiable string         `yaml:"whenUnsatisfiable"`
					LabelSelector     map[string]any `yaml:"labelSelector"`
				} `yaml:"topologySpreadConstraints"`
				Containers []podContainer
			}
		}
		VolumeClaimTemplates []struct{ Metadata struct{ Name string } } `yaml:"volumeClaimTemplates"`
	}
}

type podContainer struct {
	Image string
	Args  []string
	Env   []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef struct {
				FieldPath string `yaml:"fieldPath"`
			} `yaml:"fieldRef"`
			SecretKeyRef struct{ Key string } `yaml:"secretKeyRef"`
		} `yaml:"valueFrom"`
	}
	Ports []struct {
		Name          string
		ContainerPort int `yaml:"containerPort"`
	}
	Lifecycle struct {
		PreStop struct{ Sleep struct{ Seconds int } } `yaml:"preStop"`
	}
	Resources                     struct{ Limits struct{ Memory string } }
	LivenessProbe, ReadinessProbe probe
	VolumeMounts                  []struct {
		Name      string
		MountPath string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`
}

type probe struct {
	HTTPGet struct{ Path, Port string } `yaml:"httpGet"`
}

// UnmarshalYAML decodes a container, including its probes under their Kubernetes field names.
func (c *podContainer) UnmarshalYAML(node *yaml.Node) error {
	type plain podContainer
	if err := node.Decode((*plain)(c)); err != nil {
		return err
	}
	var probes struct {
		Liveness  probe `yaml:"livenessProbe"`
		Readiness probe `yaml:"readinessProbe"`
	}
	err := node.Decode(&probes)
	c.LivenessProbe, c.ReadinessProbe = probes.Liveness, probes.Readiness
	return err
}

// environment returns the container's environment in pod. As in Kubernetes, a value can refer only
// to variables defined earlier in the list.
func (c *podContainer) environment(pod string) map[string]string {
	environment := map[string]string{}
	for _, e := range c.Env {
		value := e.Value
		for name, above := range environment {
			value = strings.ReplaceAll(value, "$("+name+")", above)
		}
		if e.ValueFrom.FieldRef.FieldPath == "metadata.name" {
			value = pod
		}
		environment[e.Name] = value
	}
	return environment
}

// objects returns the objects in the manifest files, without kustomization, keyed by kind and name.
func objects(t *testing.T) map[string]object {
	t.Helper()
	var kustomization struct{ Resources []string }
	if err := yaml.Unmarshal([]byte(deployFile(t, "kubernetes", "nodes", "kustomization.yaml")), &kustomization); err != nil {
		t.Fatal(err)
	}
	all := map[string]object{}
	for _, file := range kustomization.Resources {
		maps.Copy(all, readObjects(t, file, []byte(deployFile(t, "kubernetes", "nodes", file))))
	}
	return all
}

func readObjects(t *testing.T, name string, text []byte) map[string]object {
	t.Helper()
	all := map[string]object{}
	for documents := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var o object
		err := documents.Decode(&o)
		if errors.Is(err, io.EOF) {
			return all
		}
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		all[o.Kind+" "+o.Metadata.Name] = o
	}
}

func TestKubernetes(t *testing.T) {
	all := objects(t)
	nodes := all["StatefulSet holdfast"]
	pod := nodes.Spec.Template
	c := pod.Spec.Containers[0]
	if nodes.Spec.Replicas != 3 || nodes.Spec.PodManagementPolicy != "Parallel" {
		t.Errorf("%d nodes, started %s, want 3 in parallel", nodes.Spec.Replicas, nodes.Spec.PodManagementPolicy)
	}
	names := all["Service "+nodes.Spec.ServiceName]
	if names.Spec.ClusterIP != "None" || !names.Spec.PublishNotReadyAddresses {
		t.Errorf("got the service %+v, want a headless one that publishes addresses of nodes that are not ready", names)
	}
	var pods, hosts []string
	for i := range nodes.Spec.Replicas {
		pods = append(pods, fmt.Sprintf("%s-%d", nodes.Metadata.Name, i))
		hosts = append(hosts, pods[i]+"."+nodes.Spec.ServiceName)
	}
	ports := map[string]int{}
	for _, port := range c.Ports {
		ports[port.Name] = port.ContainerPort
	}
	for i := range pods {
		environment := c.environment(pods[i])
		for _, part := range []string{"SCHEME", "SERVICE", "SET"} { // only other values use them
			delete(environment, part)
		}
		delete(environment, "GOMEMLIMIT") // the Go runtime reads it
		server := parseCommand(t, c.Args, environment).Serve
		checkNode(t, &server, hosts[i], hosts)
		if got := strings.Count(string(server.Join), ","); got != len(pods)-1 {
			t.Errorf("%s joins %s, want all nodes: it may have lost its volume", pods[i], server.Join)
		}
		if string(server.NodeID) != pods[i] || int(server.Port) != ports["http"] || ports["peer"] != 7000 {
			t.Errorf("pod %s has the node id %s and the ports %v, want its name, and the port of the server", pods[i], server.NodeID, ports)
		}
		mount := c.VolumeMounts[0]
		if mount.MountPath != string(server.DataDir) || mount.Name != nodes.Spec.VolumeClaimTemplates[0].Metadata.Name {
			t.Errorf("the data directory is %s, want the volume %s at %s there", server.DataDir, mount.Name, mount.MountPath)
		}
	}
	for _, service := range []string{"Service " + nodes.Spec.ServiceName, "Service holdfast"} {
		for _, port := range all[service].Spec.Ports {
			if ports[port.TargetPort] != port.Port {
				t.Errorf("%s: port %d has the target %q, want the same port of the container", service, port.Port, port.TargetPort)
			}
		}
		if len(all[service].Spec.Ports) == 0 || all[service].Spec.Selector["app"] != pod.Metadata.Labels["app"] {
			t.Errorf("%s selects %v, want the pods of the nodes", service, all[service].Spec.Selector)
		}
	}
	if one, other := names.Metadata.Labels["app"], all["Service holdfast"].Metadata.Labels["app"]; one == other {
		t.Errorf("both Services have the label app: %s, so a ServiceMonitor finds each pod twice", one)
	}
	if spread := pod.Spec.Spread; len(spread) != 1 || spread[0].TopologyKey != "kubernetes.io/hostname" || spread[0].MaxSkew != 1 || spread[0].WhenUnsatisfiable != "DoNotSchedule" {
		t.Errorf("got the constraints %+v, want nodes on different machines", spread)
	}
	budget := all["PodDisruptionBudget holdfast"].Spec
	if matched, ok := budget.Selector["matchLabels"].(map[string]any); !ok || budget.MaxUnavailable != 1 || matched["app"] != pod.Metadata.Labels["app"] {
		t.Errorf("the disruption budget is %+v, want one unavailable node", budget)
	}
	for _, p := range []probe{c.LivenessProbe, c.ReadinessProbe} {
		checkProbe(t, p.HTTPGet.Path)
		if p.HTTPGet.Port != "http" {
			t.Errorf("the probe %s uses port %q, want http", p.HTTPGet.Path, p.HTTPGet.Port)
		}
	}
	if c.LivenessProbe.HTTPGet.Path != "/healthz" || c.ReadinessProbe.HTTPGet.Path != "/readyz" {
		t.Error("want /healthz for liveness and /readyz for readiness, or Kubernetes would restart nodes that are not ready")
	}
	drained := time.Duration(c.Lifecycle.PreStop.Sleep.Seconds) * time.Second
	if drained == 0 {
		t.Error("want a preStop sleep, since the service still sends requests to a pod that ends")
	}
	if grace := time.Duration(pod.Spec.TerminationGracePeriodSeconds) * time.Second; grace <= drained+serve.StopTimeout {
		t.Errorf("the grace period is %v, want more than %v after a sleep of %v", grace, serve.StopTimeout, drained)
	}
	if user := pod.Spec.SecurityContext; !user.RunAsNonRoot || fmt.Sprintf("%d:%[1]d", user.RunAsUser) != readDockerfile(t).user {
		t.Errorf("runs as %d, want the user %s of the image", user.RunAsUser, readDockerfile(t).user)
	}
	if a := pod.Metadata.Annotations; a["prometheus.io/port"] != fmt.Sprint(ports["http"]) || a["prometheus.io/path"] != "/metrics" {
		t.Errorf("got the annotations %v, want the port and the path of the metrics", a)
	}
}

// The sizes are those of the memory formula in docs/operations.md.
func TestKubernetesSettingsFitTheMemoryLimit(t *testing.T) {
	const base, history, perConnection = 60_000_000, 2 * 16 << 20, 70_000
	number := func(text, unit string) (n int64) {
		t.Helper()
		if _, err := fmt.Sscanf(text, "%d"+unit, &n); err != nil {
			t.Fatalf("got %q, want a number with the suffix %q", text, unit)
		}
		return n
	}
	c := objects(t)["StatefulSet holdfast"].Spec.Template.Spec.Containers[0]
	environment, limit := c.environment("holdfast-0"), number(c.Resources.Limits.Memory, "Gi")<<30
	softLimit := number(environment["GOMEMLIMIT"], "MiB") << 20
	if softLimit > limit*9/10 {
		t.Errorf("GOMEMLIMIT is %d bytes, want at most 90%% of %d", softLimit, limit)
	}
	if peak := 2 * (base + history + perConnection*number(environment["MAX_CONNECTIONS"], "")); peak > softLimit {
		t.Errorf("a full node can use %d bytes, want at most %d", peak, softLimit)
	}
}

// The image is named in one place, with a tag.
func TestKubernetesImage(t *testing.T) {
	for _, dir := range []string{"nodes", "restore", "tls/nodes"} {
		if got := kustomize(t, dir)["StatefulSet holdfast"].Spec.Template.Spec.Containers[0].Image; got != "holdfast:latest" {
			t.Errorf("%s has the image %s, want that in nodes/kustomization.yaml", dir, got)
		}
	}
}

// Teams put a prefix before the names of all their objects. The nodes must find each other under the new names.
func TestKubernetesWithANamePrefix(t *testing.T) {
	for _, dir := range []string{"nodes", "tls/nodes"} {
		base, err := filepath.Abs(filepath.Join("..", "..", "deploy", "kubernetes"))
		if err != nil {
			t.Fatal(err)
		}
		overlay := t.TempDir()
		if err := os.CopyFS(filepath.Join(overlay, "base"), os.DirFS(base)); err != nil {
			t.Fatal(err)
		}
		writeFile(t, filepath.Join(overlay, "kustomization.yaml"), "namePrefix: prod-\nresources: [base/"+dir+"]\n")
		nodes := kustomize(t, overlay)["StatefulSet prod-holdfast"].Spec
		c := nodes.Template.Spec.Containers[0]
		environment := c.environment("prod-holdfast-1")
		first := "prod-holdfast-0." + nodes.ServiceName
		if environment["FIRST_NODE"] != "prod-holdfast-0" || environment["PEER_ADDR"] != "prod-holdfast-1."+nodes.ServiceName+":7000" ||
			!strings.Contains(environment["JOIN"], "://"+first+":3000,") {
			t.Errorf("%s: got the environment %v, want addresses such as %s", dir, environment, first)
		}
	}
}
