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
)

// Cert implements "holdfast cert" and its subcommands.
type Cert struct {
	CA     certCACommand     `cmd:"" name:"ca" help:"Make a certificate authority, which signs the others."`
	Server certServerCommand `cmd:"" help:"Make a certificate for a server."`
	Client certClientCommand `cmd:"" help:"Make a certificate for a client."`
	Peer   certPeerCommand   `cmd:"" help:"Make a certificate for connections between nodes of a cluster."`
}

// caName is the base name of the CA's certificate and key files.
const caName = "ca"

// certDir holds the flags that all cert subcommands share.
type certDir struct {
	Dir  string `default:"certs" placeholder:"DIR" help:"Directory for certificates and keys. (default ${default})"`
	Days int    `placeholder:"N" help:"Days for which it is valid. (default 365; of an authority 3650)"`
}

// validity returns the validity period from --days. The days argument is the default.
func (d *certDir) validity(days int) (time.Duration, error) {
	if d.Days < 0 || d.Days > 36500 {
		return 0, exit.UsageError("--days: must be from 1 to 36500")
	}
	return time.Duration(cmp.Or(d.Days, days)) * 24 * time.Hour, nil
}

// save writes pair to new files with the base name name, and prints their paths. It never
// overwrites a file.
func (d *certDir) save(name string, pair certs.Pair) error {
	if err := os.MkdirAll(d.Dir, 0o700); err != nil {
		return err
	}
	cert, key := d.paths(name)
	if err := writeNew(key, pair.Key, 0o600); err != nil {
		return err
	}
	if err := writeNew(cert, pair.Cert, 0o644); err != nil {
		return errors.Join(err, os.Remove(key))
	}
	fmt.Println(cert)
	fmt.Println(key)
	return nil
}

func (d *certDir) paths(name string) (cert, key string) {
	return filepath.Join(d.Dir, name+".pem"), filepath.Join(d.Dir, name+"-key.pem")
}

// writeNew writes text to a new file at path. It fails if the file exists.
func writeNew(path string, text []byte, mode fs.FileMode) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s already exists: remove it, or choose another name or --dir", path)
	}
	if err != nil {
		return err
	}
	_, err = file.Write(text)
	return errors.Join(err, file.Close())
}

// sign creates a certificate, signs it with the CA in the directory, and saves it as name.
func (d *certDir) sign(kind certs.Kind, name string, hosts []string) error {
	if name == "" || name == caName || strings.ContainsAny(name, `/\`) {
		return exit.UsageError(fmt.Sprintf("%q cannot be a file name", name))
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
		return fmt.Errorf("no certificate authority in %s: make one with holdfast cert ca --dir %s", d.Dir, d.Dir)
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
	return `Makes DIR/ca.pem and its key DIR/ca-key.pem. The key can sign certificates for
anybody: keep it away from the servers. The nodes of a cluster need their own
authority, in another directory.`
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
	Name  string   `arg:"" help:"Name of the files."`
	Hosts []string `arg:"" help:"Names and addresses that clients connect to."`
}

func (c *certServerCommand) Run() error { return c.sign(certs.ForServer, c.Name, c.Hosts) }

type certClientCommand struct {
	certDir
	Name string `arg:"" help:"Common name, as for holdfast token new --certificate, and name of the files."`
}

func (c *certClientCommand) Run() error { return c.sign(certs.ForClient, c.Name, nil) }

type certPeerCommand struct {
	certDir
	Name  string   `arg:"" help:"Name of the node, and of the files."`
	Hosts []string `arg:"" help:"Names and addresses that the other nodes connect to."`
}

func (c *certPeerCommand) Run() error { return c.sign(certs.ForPeer, c.Name, c.Hosts) }
