//go:build linux

package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/internal/test/freeport"
	"holdfast/internal/test/needs"
)

// buildPages lists the pages that build packages or other modules, or that run benchmarks.
var buildPages = []string{
	"docs/archives-and-git-urls.md", "docs/benchmarks.md", "docs/go.md", "docs/install.md",
	"internal/bench/README.md", "internal/test/README.md",
}

// typescriptPages lists the pages whose TypeScript is run by the tests of that client, or by
// internal/test/orms.
var typescriptPages = []string{
	"docs/database-writes.md", "docs/jobs-in-applications.md", "docs/testing.md", "docs/typescript.md",
}

// programs lists the optional programs that pages run, with their Debian packages. Node.js is
// checked separately.
var programs = []struct{ command, debian string }{
	{"curl", "curl"}, {"kubectl", "kubernetes-client"}, {"openssl", "openssl"},
	{"python3", "python3"}, {"redis-cli", "redis-server"},
}

// TestDocumentedCommands runs the commands of the documentation with the program, and compares their output.
// Each page has its own shell in a new directory.
func TestDocumentedCommands(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	testPages(t, func(name string) bool { return !slices.Contains(buildPages, name) })
}

// TestDocumentedCommandsThatBuild covers the remaining pages. They can compile for minutes, so no
// other test runs in parallel.
func TestDocumentedCommandsThatBuild(t *testing.T) {
	needs.Long(t)
	testPages(t, func(name string) bool { return slices.Contains(buildPages, name) })
}

// testPages runs the commands of the pages for whose path in the repository selected returns true.
func testPages(t *testing.T, selected func(name string) bool) {
	for _, p := range docsPages(t) {
		if p.path == cliReference {
			continue // TestEveryCommandHasAnExampleThatParses checks its examples at their source
		}
		name := strings.TrimPrefix(p.path, "../../")
		if !selected(name) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testPage(t, name, p)
		})
	}
}

// testPage runs the commands of p, whose path in the repository is name.
func testPage(t *testing.T, name string, p *page) {
	var shell *shell
	for _, program := range programs {
		if p.runs(program.command) {
			needs.Program(t, program.debian, program.command)
		}
	}
	for _, b := range p.blocks {
		if fault := b.fault(); fault != "" {
			t.Errorf("%s:%d: %s", p.path, b.line, fault)
		}
		if b.info == "ts" && !slices.Contains(typescriptPages, name) {
			t.Errorf("%s:%d: only the TypeScript in %v is run", p.path, b.line, typescriptPages)
		}
		if b.file == "" && !b.hidden && !b.isSession() && !b.isStream() {
			continue
		}
		if shell == nil {
			shell = newShell(t, p.path)
		}
		shell.enterSection(b)
		switch {
		case b.file != "":
			shell.writeFile(b)
		case b.isStream():
			shell.runStream(b)
		default:
			for _, s := range b.steps() {
				shell.runStep(s)
			}
		}
		shell.checkSecretFiles(b.line)
	}
	if shell != nil {
		shell.end()
	}
}

// shell executes the commands of one page.
type shell struct {
	t       *testing.T
	path    string
	dir     string
	home    string
	started time.Time
	section int // of the latest block
	stdin   io.Writer
	answers answers
	ports   map[string]string // by the port on the page

	mu     sync.Mutex
	output bytes.Buffer // of the terminal, not yet compared

	terminals []terminal
}

// terminal is a background command. Its output goes to a file and is compared when the page ends.
type terminal struct {
	step
	file string
}

// newShell starts a shell for the page at path. It runs on a terminal, so commands print their
// human-readable output.
func newShell(t *testing.T, path string) *shell {
	t.Helper()
	s := &shell{t: t, path: path, dir: t.TempDir(), answers: answers{versions: map[string]string{}}, ports: map[string]string{}}
	s.home, s.started, s.section = t.TempDir(), time.Now(), -1
	if err := os.WriteFile(filepath.Join(s.home, ".curlrc"), []byte("silent\nshow-error\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	ours, theirs := openTerminal(t)
	cmd := exec.Command("bash", "--norc", "--noprofile")
	cmd.Dir = s.dir
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + s.home, "TERM=dumb", "LC_ALL=C.UTF-8",
		"PORT=" + s.port("3000"), "HOLDFAST_SERVER=http://localhost:" + s.port("3000"),
	}
	cmd.Env = append(cmd.Env, goEnvironment()...)
	cmd.Env = append(cmd.Env, npmEnvironment()...)
	cmd.Stdout, cmd.Stderr = theirs, theirs
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	s.stdin = stdin
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	theirs.Close()
	var reading sync.WaitGroup
	reading.Go(func() {
		chunk := make([]byte, 4096)
		for {
			n, err := ours.Read(chunk)
			s.mu.Lock()
			s.output.Write(chunk[:n])
			s.mu.Unlock()
			if err != nil {
				return
			}
		}
	})
	t.Cleanup(func() {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		cmd.Wait()
		reading.Wait()
		ours.Close()
	})
	return s
}

// goEnvironment returns the variables for commands that build from $SOURCE, the repository root. It
// names the Go caches explicitly because HOME is a different directory. It disables vet, which
// "make check" covers, and debug information to save time. CGO_ENABLED matches the test binary so
// that compiled packages are reused.
var goEnvironment = sync.OnceValue(func() []string {
	source, err := filepath.Abs("../..")
	if err != nil {
		panic(err)
	}
	names := []string{"GOCACHE", "GOFLAGS", "GOMODCACHE", "GOPROXY", "GOSUMDB", "GOTOOLCHAIN"}
	values, err := exec.Command("go", append([]string{"env"}, names...)...).Output()
	if err != nil {
		panic(err)
	}
	cache, err := os.UserCacheDir() // of internal/test/faults
	if err != nil {
		panic(err)
	}
	environment := []string{"SOURCE=" + source, "XDG_CACHE_HOME=" + cache, "TRIMPATH=", "CGO_ENABLED=0"}
	for i, value := range strings.Split(strings.TrimSuffix(string(values), "\n"), "\n") {
		if names[i] == "GOFLAGS" {
			value = strings.TrimSpace(value + " -vet=off -ldflags=-w")
		}
		environment = append(environment, names[i]+"="+value)
	}
	return environment
})

// npmEnvironment returns the variables that let npm, which "make release" runs, find the user's
// registry, its CA and the cache although HOME is a different directory.
func npmEnvironment() []string {
	home := os.Getenv("HOME")
	environment := []string{"npm_config_userconfig=" + filepath.Join(home, ".npmrc"), "npm_config_cache=" + filepath.Join(home, ".npm")}
	for _, variable := range os.Environ() {
		if strings.HasPrefix(strings.ToLower(variable), "npm_config_") || strings.HasPrefix(variable, "NODE_EXTRA_CA_CERTS=") {
			environment = append(environment, variable)
		}
	}
	return environment
}

// openTerminal opens a pseudo-terminal with output processing disabled.
func openTerminal(t *testing.T) (ours, theirs *os.File) {
	t.Helper()
	ours, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	number, err := unix.IoctlGetInt(int(ours.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.IoctlSetPointerInt(int(ours.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	theirs, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	settings, err := unix.IoctlGetTermios(int(theirs.Fd()), unix.TCGETS)
	if err != nil {
		t.Fatal(err)
	}
	settings.Oflag &^= unix.OPOST
	settings.Lflag &^= unix.ECHO
	if err := unix.IoctlSetTermios(int(theirs.Fd()), unix.TCSETS, settings); err != nil {
		t.Fatal(err)
	}
	return ours, theirs
}

// port returns the free port that replaces a port of the page.
func (s *shell) port(shown string) string {
	if s.ports[shown] == "" {
		s.ports[shown] = strconv.Itoa(freeport.Port(s.t))
	}
	return s.ports[shown]
}

var portShown = regexp.MustCompile(`(localhost:|127\.0\.0\.\d:|-p |-P |--port )(\d{4,5})\b`)

// withFreePorts replaces the ports in a text of the page.
func (s *shell) withFreePorts(text string) string {
	return portShown.ReplaceAllStringFunc(text, func(found string) string {
		parts := portShown.FindStringSubmatch(found)
		return parts[1] + s.port(parts[2])
	})
}

// enterSection sets the usual umask if b is the first block of the page or of a section. A reader
// who follows a link to a section has not run the umask command of an earlier one.
func (s *shell) enterSection(b *block) {
	if b.section != s.section {
		s.section = b.section
		s.run(b.line, "umask 022")
	}
}

// writeFile writes a block with the content of a file.
func (s *shell) writeFile(b *block) {
	s.t.Helper()
	text := s.withFreePorts(strings.Join(b.text, "\n")) + "\n"
	if err := os.WriteFile(filepath.Join(s.dir, b.file), []byte(text), 0o644); err != nil {
		s.t.Fatal(err)
	}
}

// newNode reports whether Node.js supports WebSocket. Node 20 needs the flag, and Node 22 accepts
// it.
var newNode = sync.OnceValue(func() bool {
	has, err := exec.Command("node", "--experimental-websocket", "-p", "typeof WebSocket").Output()
	return err == nil && string(has) == "function\n"
})

// runStep runs a command, and compares its output, unless it runs in the background.
func (s *shell) runStep(st step) {
	s.t.Helper()
	if strings.HasPrefix(st.command, "node ") && !newNode() && !needs.All() {
		s.t.Logf("line %d is not run: it needs node 20 or later", st.line)
		return
	}
	command := s.answers.command(s.withFreePorts(st.command))
	if !st.terminal {
		page, came := measured(command, s.withFreePorts(st.answer)), measured(command, s.run(st.line, command))
		if err := s.answers.compare(page, came); err != nil {
			s.t.Fatalf("%s:%d: $ %s\n%v", s.path, st.line, st.command, err)
		}
		return
	}
	term := terminal{step: st, file: filepath.Join(s.dir, fmt.Sprintf(".terminal-%d", st.line))}
	s.terminals = append(s.terminals, term)
	s.run(st.line, fmt.Sprintf("%s >%s 2>&1 &", command, term.file))
	if strings.Contains(st.command, "holdfast serve") {
		s.run(st.line, `servers="$servers $!"`)
		s.until(st.line, func() bool { return strings.Contains(term.read(s.t), `"msg":"ready"`) },
			func() string { return "the server is not ready:\n" + term.read(s.t) })
	}
}

func (term terminal) read(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(term.file)
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	return strings.TrimRight(string(text), "\n")
}

// endOfAnswer is what the shell prints after the output of each command.
const endOfAnswer = "\x04end of answer\x04\n"

// builds matches commands that may have to compile everything.
var builds = regexp.MustCompile(`(?m)^\s*(?:\{ )?(?:make|go|npm|script/\S+) `)

// downloads matches the lines that the go command prints when its module cache is empty.
var downloads = regexp.MustCompile(`(?m)^go: downloading .*\n`)

// run runs a command, and returns its output.
func (s *shell) run(line int, command string) (answer string) {
	s.t.Helper()
	// The next command may use the exit status.
	fmt.Fprintf(s.stdin, "{ %s\n} </dev/null; status=$?; printf '\\n\\004end of answer\\004\\n'; (exit $status)\n", command)
	within := testTimeout
	if builds.MatchString(command) {
		within = 10 * testTimeout
	}
	s.untilWithin(within, line, func() (whole bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		before, after, whole := strings.Cut(s.output.String(), endOfAnswer)
		if whole {
			answer = strings.TrimRight(downloads.ReplaceAllString(before, ""), "\n")
			s.output.Reset()
			s.output.WriteString(after)
		}
		return whole
	}, func() string {
		s.mu.Lock()
		defer s.mu.Unlock()
		return fmt.Sprintf("$ %s\ndoes not end; its output:\n%s", command, s.output.String())
	})
	return answer
}

func (s *shell) until(line int, done func() bool, message func() string) {
	s.t.Helper()
	s.untilWithin(testTimeout, line, done, message)
}

func (s *shell) untilWithin(within time.Duration, line int, done func() bool, message func() string) {
	s.t.Helper()
	for deadline := time.Now().Add(within); !done(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.t.Fatalf("%s:%d: %s", s.path, line, message())
		}
	}
}

// end checks the output of the background commands and stops them.
func (s *shell) end() {
	s.t.Helper()
	for _, term := range s.terminals {
		if term.answer == "" {
			continue
		}
		var err error
		s.until(term.line, func() bool {
			err = s.answers.compare(s.withFreePorts(term.answer), term.read(s.t))
			return err == nil
		}, func() string { return fmt.Sprintf("$ %s\n%v", term.command, err) })
	}
	s.run(0, endAll)
}

// endAll stops all background commands. Servers stop last, so that clients can release their locks.
const endAll = `for job in $(jobs -p); do
	case " $servers " in *" $job "*) ;; *) kill $job; wait $job ;; esac
done 2>/dev/null
kill $servers 2>/dev/null; wait 2>/dev/null`
