package admin

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/internal/access/certs"
	"holdfast/internal/platform/durable"
)

// Cert implements "holdfast cert" and its subcommands.
type Cert struct {
	CA     certCACommand     `cmd:"" name:"ca" help:"Create a certificate authority (CA)."`
	Server certServerCommand `cmd:"" help:"Create a server certificate."`
	Client certClientCommand `cmd:"" help:"Create a client certificate."`
	Peer   certPeerCommand   `cmd:"" help:"Create a certificate for traffic between nodes."`
}

func (Cert) Help() string {
	return `Create a CA first, and then use it to sign the other certificates. Each subcommand
writes a certificate and its private key, prints their paths, and never overwrites
a file.

Examples:

    holdfast cert ca
    holdfast cert server locks locks.example.com`
}

// caName is the base name of the CA's certificate and key files.
const caName = "ca"

// certDir holds the flags that all cert subcommands share.
type certDir struct {
	Dir  string `default:"certs" placeholder:"DIR" help:"Directory that holds the CA and receives the new files. (default ${default})"`
	Days int    `placeholder:"N" help:"Validity period in days, from 1 to 36500. (default: 3650 for a CA, otherwise 365)"`
}

// validity returns the validity period from --days, or defaultDays if the flag is not set.
func (d *certDir) validity(defaultDays int) (time.Duration, error) {
	if d.Days < 0 || d.Days > 36500 {
		return 0, exit.UsageError("--days: must be from 1 to 36500")
	}
	return time.Duration(cmp.Or(d.Days, defaultDays)) * 24 * time.Hour, nil
}

// save writes a certificate and its key to new files with the given base name, and prints their
// paths. It never overwrites a file.
func (d *certDir) save(name string, pair certs.Pair) error {
	if err := durable.MkdirAll(d.Dir, 0o700); err != nil {
		return err
	}
	cert, key := d.paths(name)
	if err := writeNew(key, pair.Key, 0o600); err != nil {
		return err
	}
	if err := writeNew(cert, pair.Cert, 0o644); err != nil {
		return errors.Join(err, os.Remove(key))
	}
	// The files are usable, so the command must not fail if the directory cannot be synced.
	_ = durable.SyncDir(d.Dir)
	fmt.Println(cert)
	fmt.Println(key)
	return nil
}

func (d *certDir) paths(name string) (cert, key string) {
	return filepath.Join(d.Dir, name+".pem"), filepath.Join(d.Dir, name+"-key.pem")
}

// writeNew writes text to a new file at path. It fails if the file exists. If it cannot complete
// the new file, it removes the file, so that the command can be retried.
func writeNew(path string, text []byte, mode fs.FileMode) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s already exists: remove it, or choose another name or --dir", path)
	}
	if err != nil {
		return err
	}
	_, err = file.Write(text)
	err = errors.Join(err, file.Sync(), file.Close())
	if err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

// sign creates a certificate, signs it with the CA in the directory, and saves it under the given
// name.
func (d *certDir) sign(kind certs.Kind, name string, hosts []string) error {
	if name == "" || name == caName || strings.ContainsAny(name, `/\`) {
		return exit.UsageError(fmt.Sprintf("%q cannot be used as a file name", name))
	}
	validity, err := d.validity(365)
	if err != nil {
		return err
	}
	cert, key := d.paths(caName)
	var ca certs.Pair
	ca.Cert, err = os.ReadFile(cert)
	if err == nil {
		ca.Key, err = os.ReadFile(key)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("no certificate authority in %s: create one with holdfast cert ca --dir %s", d.Dir, d.Dir)
	}
	if err != nil {
		return err
	}
	pair, err := ca.New(kind, name, hosts, time.Now(), validity)
	if err != nil {
		return err
	}
	return d.save(name, pair)
}

type certCACommand struct{ certDir }

func (certCACommand) Help() string {
	return `Writes DIR/ca.pem and its private key, DIR/ca-key.pem. Anyone who has the key can
issue certificates, so do not copy it to the servers. For traffic between cluster
nodes, create a separate CA in another directory.

Examples:

    holdfast cert ca
    holdfast cert ca --dir peer-certs`
}

func (c *certCACommand) Run() error {
	validity, err := c.validity(3650)
	if err != nil {
		return err
	}
	pair, err := certs.NewCA("holdfast authority", time.Now(), validity)
	if err != nil {
		return err
	}
	return c.save(caName, pair)
}

type certServerCommand struct {
	certDir
	Name  string   `arg:"" help:"Base name of the files to create."`
	Hosts []string `arg:"" help:"Host names and IP addresses that clients use to connect to the server."`
}

func (certServerCommand) Help() string {
	return `Writes DIR/NAME.pem and DIR/NAME-key.pem, signed by the CA in DIR. Pass them to
"holdfast serve" as --tls-cert and --tls-key.

Examples:

    holdfast cert server locks locks.example.com 10.0.0.7`
}

func (c *certServerCommand) Run() error { return c.sign(certs.ForServer, c.Name, c.Hosts) }

type certClientCommand struct {
	certDir
	Name string `arg:"" help:"Common name of the certificate, and base name of the files to create."`
}

func (certClientCommand) Help() string {
	return `Writes DIR/NAME.pem and DIR/NAME-key.pem, signed by the CA in DIR. Clients pass them
as --client-cert and --client-key. To give the certificate permissions, use
"holdfast token new --certificate NAME".

Examples:

    holdfast cert client billing`
}

func (c *certClientCommand) Run() error { return c.sign(certs.ForClient, c.Name, nil) }

type certPeerCommand struct {
	certDir
	Name  string   `arg:"" help:"Name of the node, and base name of the files to create."`
	Hosts []string `arg:"" help:"Host names and IP addresses that other nodes use to connect to this node."`
}

func (certPeerCommand) Help() string {
	return `Writes DIR/NAME.pem and DIR/NAME-key.pem, signed by the CA in DIR. Pass them to
"holdfast serve" as --peer-cert and --peer-key.

Examples:

    holdfast cert peer --dir peer-certs n1 10.0.0.7`
}

func (c *certPeerCommand) Run() error { return c.sign(certs.ForPeer, c.Name, c.Hosts) }
