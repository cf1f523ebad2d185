package dotenv

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/test/needs"
)

// parseAll is a Node script that reads a list of files from stdin and prints dotenv's result for
// each.
const parseAll = `
const { parse } = require("dotenv");
const files = JSON.parse(require("fs").readFileSync(0, "utf8"));
console.log(JSON.stringify(files.map((file) => parse(file))));`

// TestLikeNPM compares Parse, and the model of the fuzz target, with the
// package from npm.
func TestLikeNPM(t *testing.T) {
	needs.Program(t, "npm", "npm")
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(filepath.Join("testdata", "npm"))); err != nil {
		t.Fatal(err)
	}
	run(t, dir, nil, "npm", "ci", "--silent", "--ignore-scripts", "--no-audit", "--no-fund")

	var files []string
	for _, text := range texts {
		files = append(files, alike(text))
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 4000 {
		files = append(files, alike(randomFile(random)))
	}
	input, err := json.Marshal(files)
	if err != nil {
		t.Fatal(err)
	}
	var want []map[string]string
	if err := json.Unmarshal(run(t, dir, input, "node", "-e", parseAll), &want); err != nil {
		t.Fatal(err)
	}
	if len(want) != len(files) {
		t.Fatalf("%d answers for %d files", len(want), len(files))
	}
	set := 0
	for i, file := range files {
		compare(t, file, want[i])
		compare(t, file, model(file))
		set += len(want[i])
		if t.Failed() {
			return // one difference is enough to read
		}
	}
	if set < len(files) {
		t.Errorf("the files set only %d variables", set)
	}
}

func run(t *testing.T, dir string, input []byte, name string, args ...string) []byte {
	t.Helper()
	command := exec.Command(name, args...)
	command.Dir, command.Stdin = dir, bytes.NewReader(input)
	var stderr strings.Builder
	command.Stderr = &stderr
	out, err := command.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", command, err, out, stderr.String())
	}
	return out
}

// randomFile builds a file from random fragments of .env syntax.
func randomFile(random *rand.Rand) string {
	pieces := []string{"\nA=", "\nB =", "\nC= ", "\nD: ", "\n", "\r\n", "\r", "=", ":", ": ", "'", `"`, "`", `\`, "#", " ", "\t", "\u00a0", "export ", "A", "B", "C", ".", "-", "ü", ";", "["}
	var file strings.Builder
	for range random.IntN(30) {
		file.WriteString(pieces[random.IntN(len(pieces))])
	}
	return file.String()
}
