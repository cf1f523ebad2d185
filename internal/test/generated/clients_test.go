package generated

import (
	"bufio"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// want is what each program in testdata prints. The key has every character that a path would need encoded.
const want = `anna has a/b#c?d%
ben is refused: locked by anna
anna unlocks [a/b#c?d%]
ben has waited; the holder is ben
released by force: a/b#c?d% of ben
locks on the key: 0
event: granted a/b#c?d% anna
event: waiting a/b#c?d% ben
event: released a/b#c?d% anna
event: granted a/b#c?d% ben
event: forced a/b#c?d% ben
`

// clients are the folders of testdata. Their commands begin with those of the generators, as docs/other-languages.md has them.
var clients = []struct {
	folder   string
	generate []string
	build    string
	programs []string
}{
	{"oapi-codegen", []string{
		"go tool oapi-codegen -generate types,client -package client -o client/client.go openapi.yaml",
	}, "go build -o program", []string{"./program"}},
	{"ogen", []string{
		"go tool ogen --config ogen.yml --package client --target client openapi.yaml",
	}, "go build -o program", []string{"./program"}},
	{"typescript", []string{
		"npx openapi-typescript openapi.yaml -o schema.d.ts",
		"npx openapi-ts -i openapi.yaml -o hey",
	}, "npx tsc", []string{"node out/openapi-fetch.js", "node out/hey-api.js"}},
}

func TestGeneratedClients(t *testing.T) {
	page, err := os.ReadFile("../../../docs/other-languages.md")
	if err != nil {
		t.Fatal(err)
	}
	server := serve(t)
	// Another key, which a client would reach that does not encode the first one.
	send(t, "POST", server+"/lock", `{"uid":"other","keys":["a","a/b"],"exp":3600000}`)
	for _, client := range clients {
		t.Run(client.folder, func(t *testing.T) {
			dir := prepare(t, client.folder)
			for _, command := range client.generate {
				if !strings.Contains(string(page), command+"\n") {
					t.Errorf("docs/other-languages.md does not have the command %q", command)
				}
				run(t, dir, server, command)
			}
			run(t, dir, server, client.build)
			for _, program := range client.programs {
				if got := run(t, dir, server, program); got != want {
					t.Errorf("%s printed\n%s\nwant\n%s", program, got, want)
				}
			}
		})
	}
	if got := send(t, "GET", server+"/locks?uid=other", ""); strings.Count(got, `"uid":"other"`) != 2 {
		t.Errorf("a client has released another key; left is %s", got)
	}
}

// prepare returns a directory with the files of a folder, the document, and the packages that the generated code needs.
func prepare(t *testing.T, folder string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(filepath.Join("testdata", folder))); err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{"go.mod", "go.sum", "../../http/api/openapi.yaml"} {
		content, err := os.ReadFile(file)
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, filepath.Base(file)), content, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Mkdir(filepath.Join(dir, "client"), 0o700); err != nil {
		t.Fatal(err)
	}
	if folder == "typescript" {
		run(t, dir, "", "npm ci --silent")
	}
	return dir
}

// run runs a command in a directory, and returns its output.
func run(t *testing.T, dir, server, command string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-c", command)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "HOLDFAST_SERVER="+server)
	var problems strings.Builder
	cmd.Stderr = &problems
	output, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", command, err, output, problems.String())
	}
	return string(output)
}

// serve starts a server, and returns its URL.
func serve(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	run(t, "../../..", "", "go build -o '"+dir+"/holdfast' ./cmd/holdfast")
	server := exec.Command(filepath.Join(dir, "holdfast"), "serve", "--port", "0", "--store", "memory")
	server.Dir = dir
	log, err := server.StderrPipe()
	if err == nil {
		err = server.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := server.Process.Signal(os.Interrupt); err != nil {
			t.Error(err)
		}
		_ = server.Wait()
	})
	lines := bufio.NewScanner(log)
	for lines.Scan() {
		var line struct{ Msg, URL string }
		if err := json.Unmarshal(lines.Bytes(), &line); err == nil && line.Msg == "listening" {
			go io.Copy(io.Discard, log)
			return line.URL
		}
	}
	t.Fatal("the server does not listen")
	return ""
}

// send sends a request, and returns the response body.
func send(t *testing.T, method, url, body string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: %d %s %v", method, url, response.StatusCode, answer, err)
	}
	return string(answer)
}
