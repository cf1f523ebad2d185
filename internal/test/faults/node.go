package faults

import (
	"os"
	"os/exec"
	"path/filepath"
)

// typescriptClient is the directory of the compiled TypeScript client.
const typescriptClient = "../../../clients/typescript/dist/commonjs"

// newNodeProcess returns a client process that runs short-timeout owners with the TypeScript client
// (owners.mjs). It returns nil if Node.js is not installed or the client has not been compiled.
func newNodeProcess(dir string, n int, w work) (*clientProcess, error) {
	node, err := exec.LookPath("node")
	if err != nil {
		return nil, nil
	}
	source, err := filepath.Abs(typescriptClient)
	if err != nil {
		return nil, err
	}
	// Reading the directory also makes go test's result cache depend on it.
	if _, err := os.ReadDir(source); err != nil {
		return nil, nil
	}
	program, err := filepath.Abs("owners.mjs")
	if err != nil {
		return nil, err
	}
	c := newClientProcess(dir, n, w)
	c.Name = "node"
	c.Command = func() *exec.Cmd {
		command := c.command()
		command.Path, command.Args = node, []string{node, program, source}
		return command
	}
	return c, nil
}
