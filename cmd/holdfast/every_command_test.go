package main

import (
	"os"
	"regexp"
	"testing"
)

// everyCommandScript is the script that runs every command, even with -short.
const everyCommandScript = "testdata/every_command.txtar"

// commandNames returns the name of every command that can be run, such as "token new". It includes
// the hidden commands.
func commandNames(t *testing.T) (names []string) {
	for _, command := range program(t).Leaves(false) {
		name := command.Name
		for parent := command.Parent; parent.Parent != nil; parent = parent.Parent {
			name = parent.Name + " " + name
		}
		names = append(names, name)
	}
	return names
}

func TestShortScriptRunsEveryCommand(t *testing.T) {
	script, err := os.ReadFile(everyCommandScript)
	if err != nil {
		t.Fatal(err)
	}
	// A line with a condition does not count, and neither does one that expects a failure.
	const runsHoldfast = `(?m)^(start|exec holdfast|exec sh -c 'exec holdfast) `
	for _, name := range commandNames(t) {
		if !regexp.MustCompile(runsHoldfast + name + `( |$)`).Match(script) {
			t.Errorf("%s never runs %q; want a line that starts with %q, and a check of its result", everyCommandScript, name, "exec holdfast "+name)
		}
	}
}
