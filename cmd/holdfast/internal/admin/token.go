package admin

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/cmd/holdfast/internal/output"
	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/internal/access/auth"
	"holdfast/internal/platform/lists"
)

// Token implements "holdfast token" and its subcommands.
type Token struct {
	New    tokenNewCommand    `cmd:"" help:"Make a token, add it to the file, and print it."`
	Ls     tokenLsCommand     `cmd:"" help:"List the entries of the file and their rights."`
	Revoke tokenRevokeCommand `cmd:"" help:"Remove an entry from the file."`
}

// authFile holds the flag that all token subcommands share.
type authFile struct {
	AuthFile settings.NonEmpty `required:"" placeholder:"FILE" variable:"AUTH_FILE" help:"Auth file, as for holdfast serve --auth-file."`
}

func (a *authFile) read() (*auth.File, error) { return settings.ReadAuthFile(string(a.AuthFile)) }

// edit applies change to the auth file and replaces the file atomically. The temporary file has a
// fixed name, so it also acts as a lock against concurrent edits. The file keeps its owner, so that
// the server can still read it after root has edited it.
func (a *authFile) edit(change func(*auth.File) error) (err error) {
	path := string(a.AuthFile)
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	newPath := path + ".new"
	next, err := createExclusive(newPath)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("--auth-file: %s exists: another command is editing the file; if none is, remove it", newPath)
	}
	if err != nil {
		return fmt.Errorf("--auth-file: %w", err)
	}
	defer func() {
		next.Close()
		if err != nil {
			os.Remove(newPath)
		}
	}()
	file, mode := new(auth.File), fs.FileMode(0o600)
	if info, err := os.Stat(path); err == nil {
		mode = info.Mode().Perm()
		if err := copyOwner(next, info); err != nil {
			return fmt.Errorf("--auth-file: cannot keep the owner of the file: %w", err)
		}
		if file, err = a.read(); err != nil {
			return err
		}
	}
	if err := change(file); err != nil {
		return err
	}
	_, err = next.Write(file.Text())
	if err := errors.Join(err, next.Chmod(mode), next.Sync(), next.Close()); err != nil {
		return fmt.Errorf("--auth-file: %w", err)
	}
	err = os.Rename(newPath, path)
	if errors.Is(err, syscall.EBUSY) {
		return fmt.Errorf("--auth-file: %s is mounted alone, so that no other file can take its place: "+
			"run this command where the file comes from, or mount its directory", path)
	}
	return err
}

// editTimeout is how long to wait for a concurrent edit to finish.
const editTimeout = 5 * time.Second

// createExclusive creates the file at path. If the file exists, it waits up to editTimeout for
// another process to remove or rename it.
func createExclusive(path string) (*os.File, error) {
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if !errors.Is(err, fs.ErrExist) || time.Since(began) > editTimeout {
			return file, err
		}
	}
}

// grant is a set of permissions in its command-line form, PREFIX=VERB,VERB….
type grant auth.Grant

// UnmarshalText parses a grant. It splits at the last "=", because the prefix may contain that
// character too. A prefix with no permissions denies access to its keys.
func (g *grant) UnmarshalText(text []byte) error {
	at := strings.LastIndexByte(string(text), '=')
	if at < 0 {
		return fmt.Errorf("must be PREFIX=VERB,VERB…, or =VERB,VERB… for all keys, not %q", text)
	}
	verbs, err := auth.ParseVerbs(strings.FieldsFunc(string(text[at+1:]), func(r rune) bool { return r == ',' || r == ' ' }))
	if err != nil {
		return err
	}
	*g = grant{string(text[:at]), verbs}
	return nil
}

type tokenNewCommand struct {
	authFile
	Grant       []grant           `sep:"none" placeholder:"PREFIX=VERB,…" help:"Allow verbs on keys with a prefix: lock, check, list, watch, force. Repeatable; for each key only the longest matching prefix counts, and a prefix without verbs allows nothing. The empty prefix also takes admin and metrics."`
	UID         settings.NonEmpty `name:"uid" placeholder:"PREFIX" help:"Allow only uids with this prefix."`
	Certificate settings.NonEmpty `placeholder:"NAME" help:"Identify the client by a certificate with this common name instead of a token."`
	Name        string            `arg:"" help:"Name of the entry, for logs and holdfast token revoke."`
}

func (tokenNewCommand) Help() string {
	return `Prints the token. It is stored nowhere: the file has only its SHA-256. A running
server applies the change within a second.

    holdfast token new --auth-file auth.json --grant invoice/=lock,check --uid billing- billing
    holdfast token new --auth-file auth.json --grant =list,watch,admin,metrics ops

Without --grant, nothing is allowed.`
}

// Run adds an entry to the auth file, creating the file if necessary.
func (c *tokenNewCommand) Run() error {
	e := auth.Entry{Name: c.Name, Certificate: string(c.Certificate), UID: string(c.UID)}
	for _, g := range c.Grant {
		e.Grants = append(e.Grants, auth.Grant(g))
	}
	token := ""
	if c.Certificate == "" {
		token, e.SHA256 = auth.NewToken()
	}
	err := c.edit(func(file *auth.File) error {
		if err := file.Add(e); err != nil {
			return exit.UsageError(err.Error())
		}
		return nil
	})
	if err != nil || token == "" {
		return err
	}
	if _, err := fmt.Println(token); err != nil {
		// The user never saw the token. Remove its entry so that the name can be reused.
		return errors.Join(err, c.edit(func(file *auth.File) error { file.Remove(c.Name); return nil }))
	}
	return nil
}

type tokenLsCommand struct{ authFile }

func (c *tokenLsCommand) Run() error {
	file, err := c.read()
	if err != nil {
		return err
	}
	t := output.NewTable("NAME", "KNOWN BY", "UIDS", "RIGHTS")
	for _, e := range file.Entries {
		by := "token"
		if e.Certificate != "" {
			by = "certificate " + e.Certificate
		}
		rights := lists.Map(e.Grants, func(g auth.Grant) string { return g.Prefix + "=" + g.Verbs.String() })
		t.Row(e.Name, by, cmp.Or(e.UID, "*"), strings.Join(rights, " "))
	}
	return t.Flush()
}

type tokenRevokeCommand struct {
	authFile
	Name string `arg:"" help:"Name of the entry."`
}

func (tokenRevokeCommand) Help() string {
	return `A running server applies the change within a second: it refuses requests, and ends
event streams at the next event. Existing holds stay until they expire, and
waiting requests stay in the queue.`
}

func (c *tokenRevokeCommand) Run() error {
	return c.edit(func(file *auth.File) error {
		if !file.Remove(c.Name) {
			return fmt.Errorf("--auth-file: %s has no entry named %q", c.AuthFile, c.Name)
		}
		return nil
	})
}
