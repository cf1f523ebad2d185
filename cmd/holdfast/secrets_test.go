package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/alecthomas/kong"

	"holdfast/cmd/holdfast/internal/serve"
	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/internal/test/freeport"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/secrettest"
)

// invocation is a run of the binary in an empty directory.
type invocation struct {
	args   []string
	env    map[string]string
	dotenv string
}

// output runs the binary and returns its output. A server is stopped as soon as it logs that it has
// started or is waiting.
func (in invocation) output(t *testing.T) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "holdfast", in.args...)
	cmd.Dir, cmd.Env = t.TempDir(), []string{"LOG_LEVEL=debug"}
	for name, value := range in.env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	if err := os.WriteFile(filepath.Join(cmd.Dir, settings.DotenvFile), []byte(in.dotenv), 0o600); err != nil {
		t.Fatal(err)
	}
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var output bytes.Buffer
	stopping := false
	for lines := bufio.NewScanner(io.TeeReader(pipe, &output)); lines.Scan(); {
		line := lines.Text()
		if !stopping && (strings.Contains(line, `"msg":"listening"`) || strings.Contains(line, `"msg":"waiting`)) {
			stopping = true
			if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
				t.Error(err)
			}
		}
	}
	if err := cmd.Wait(); ctx.Err() != nil {
		t.Fatalf("the process did not end: %v\n%s", err, &output)
	}
	return output.String()
}

func commandModel(t *testing.T) *kong.Node {
	t.Helper()
	parser, err := settings.NewParser(new(commandLine), settings.NewSources(os.Getenv, settings.DotenvFile), kong.ExplicitGroups(serve.Groups))
	if err != nil {
		t.Fatal(err)
	}
	return parser.Model.Node
}

// makeCertificate returns the files of a certificate that is valid for every purpose.
func makeCertificate(t *testing.T) (cert, key, ca string) {
	t.Helper()
	dir := t.TempDir()
	invocation{args: []string{"cert", "ca", "--dir", dir}}.output(t)
	invocation{args: []string{"cert", "peer", "--dir", dir, "node", "127.0.0.1"}}.output(t)
	return filepath.Join(dir, "node.pem"), filepath.Join(dir, "node-key.pem"), filepath.Join(dir, "ca.pem")
}

// Each setting gets each form of secret, among valid values for the settings that it needs. The
// source of the value rotates between flag, environment and .env.
func TestNoServerSettingLeaksASecret(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	closed := freeport.Address(t)
	cert, key, ca := makeCertificate(t)
	secrets := secrettest.Values(t, closed)
	server, _ := command(commandModel(t), []string{"serve"})
	for i, flag := range server.Flags {
		variable := flag.Tag.Get(settings.VariableTag)
		if variable == "" {
			continue
		}
		t.Run(flag.Name, func(t *testing.T) {
			valid := map[string]string{"HOST": "127.0.0.1", "PORT": "0", "TLS_CERT": cert, "TLS_KEY": key}
			switch {
			case flag.Tag.Get(settings.UsedByTag) == "redis":
				valid["REDIS_HOST"], valid["REDIS_PORT"], _ = strings.Cut(closed, ":")
			case flag.Group.Key == "cluster":
				maps.Copy(valid, map[string]string{
					"NODE_ID": "a", "PEER_ADDR": freeport.Address(t), "PEER_CERT": cert, "PEER_KEY": key, "PEER_CA": ca,
					"JOIN": "https://" + closed, "JOIN_CERT": cert, "JOIN_KEY": key,
				})
			case flag.Name != "data-dir":
				valid["HOLDFAST_STORE"] = "memory"
			}
			delete(valid, variable)
			for j, pasted := range secrets {
				if flag.Target.Kind() != reflect.String && j != i%len(secrets) {
					continue // numbers and switches reject every form with the same message
				}
				in := invocation{args: []string{"serve"}, env: maps.Clone(valid)}
				switch (i + j) % 3 {
				case 0:
					in.args = append(in.args, "--"+flag.Name+"="+pasted.Value)
				case 1:
					in.env[variable] = pasted.Value
				case 2:
					in.dotenv = fmt.Sprintf("%s='%s'\n", variable, pasted.Value)
				}
				if output := in.output(t); output == "" || pasted.LeaksIn(output) {
					t.Errorf("%s: got this output, want one without the secret:\n%s", pasted.Name, output)
				}
			}
		})
	}
}

func TestNoClientSettingLeaksASecret(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	closed := freeport.Address(t)
	cert, key, _ := makeCertificate(t)
	valid := map[string]string{"HOLDFAST_SERVER": "https://" + closed, "HOLDFAST_CLIENT_CERT": cert, "HOLDFAST_CLIENT_KEY": key}
	status, _ := command(commandModel(t), []string{"status"}) // it has the flags that all clients share
	for _, pasted := range secrettest.Values(t, closed) {
		all := []invocation{
			{args: []string{"health", "--server=" + pasted.Value}},
			{args: []string{"health", "--server", "https://" + closed}, env: map[string]string{"HOLDFAST_CA": pasted.Value}},
			{args: []string{"token", "ls"}, env: map[string]string{"AUTH_FILE": pasted.Value}},
			{args: []string{"backup", "--data-dir=" + pasted.Value}},
			{args: []string{"restore", "--data-dir", "new", "--", pasted.Value}},
			{args: []string{"verify", "--", pasted.Value}},
			{args: []string{pasted.Value}},
		}
		for _, flag := range status.Flags {
			if !slices.Contains([]string{"FILE", "URL", "TOKEN"}, flag.PlaceHolder) {
				continue
			}
			env := maps.Clone(valid)
			env["HOLDFAST_"+strings.ToUpper(strings.ReplaceAll(flag.Name, "-", "_"))] = pasted.Value
			all = append(all,
				invocation{args: []string{"check", "--patience", "0s", "a", "--" + flag.Name, pasted.Value}, env: valid},
				invocation{args: []string{"run", "--patience", "0s", "-k", "a", "--", "true"}, env: env})
		}
		for i, in := range all {
			if output := in.output(t); output == "" || pasted.LeaksIn(output) {
				t.Errorf("%s, command %d: got this output, want one without the secret:\n%s", pasted.Name, i, output)
			}
		}
	}
}
