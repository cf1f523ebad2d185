package certs

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"math/big"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"
)

// inUTF16 encodes text as Notepad does when saving as "Unicode".
func inUTF16(text string) string {
	encoded := []byte("\xff\xfe")
	for _, unit := range utf16.Encode([]rune(text)) {
		encoded = binary.LittleEndian.AppendUint16(encoded, unit)
	}
	return string(encoded)
}

// middle returns the lines of text and the 1-based number of a line in the middle of its first
// block.
func middle(text string) (number int, lines []string) {
	lines = strings.SplitAfter(text, "\n")
	return slices.Index(lines, "-----END CERTIFICATE-----\n") / 2, lines
}

func TestABundleIsUsedWhollyHoweverItWasSaved(t *testing.T) {
	first, second := openShop(t).authority, openShop(t).authority
	one, two := string(first.Cert), string(second.Cert)
	both := one + two
	lines := func(text, prefix, suffix string) string {
		return prefix + strings.ReplaceAll(strings.TrimSuffix(text, "\n"), "\n", suffix+"\n"+prefix) + suffix + "\n"
	}
	want := x509.NewCertPool()
	if !want.AppendCertsFromPEM(first.Cert) || !want.AppendCertsFromPEM(second.Cert) {
		t.Fatal("no authorities")
	}
	for name, text := range map[string]string{
		"clean":                            both,
		"extended where a line end lacked": strings.TrimSuffix(one, "\n") + two,
		"no line end at the end":           strings.TrimSuffix(both, "\n"),
		"line ends of Windows":             strings.ReplaceAll(both, "\n", "\r\n"),
		"line ends of an old Macintosh":    strings.ReplaceAll(both, "\n", "\r"),
		"a byte-order mark":                "\ufeff" + both,
		"two files with byte-order marks":  "\ufeff" + one + "\ufeff" + two,
		"UTF-16":                           inUTF16(both),
		"indented":                         lines(both, "    ", ""),
		"indented with tabs":               lines(both, "\t", ""),
		"trailing blanks":                  lines(both, "", "  "),
		"no-break spaces":                  lines(both, "\u00a0", ""),
		"empty lines":                      lines(both, "", "\n"),
		"one line":                         strings.ReplaceAll(both, "\n", " "),
		"names above":                      "# ISRG Root\n==========\n" + one + "subject=CN = x, O = The End\n---\nissuer=CN = Vendor\n" + two,
		"an old label":                     strings.ReplaceAll(both, " CERTIFICATE", " X509 CERTIFICATE"),
		"with a key":                       one + string(first.Key) + two,
		"the same twice":                   both + one,
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "ca.pem")
			write(t, file, []byte(text))
			config, err := Client(Files{CA: file})
			if err != nil {
				t.Fatal(err)
			}
			if !config.RootCAs.Equal(want) {
				t.Error("another set of authorities is trusted")
			}
		})
	}
}

func TestADamagedBundleIsRefusedWithTheLine(t *testing.T) {
	first, second := openShop(t).authority, openShop(t).authority
	one, two := string(first.Cert), string(second.Cert)
	begins := strings.Count(one, "\n") + 1 // line in which the second certificate begins
	within, lines := middle(one)
	without := func(at int) string { return strings.Join(slices.Delete(slices.Clone(lines), at-1, at), "") }
	changed := func(at int, change func(string) string) string {
		copied := slices.Clone(lines)
		copied[at-1] = change(copied[at-1])
		return strings.Join(copied, "")
	}
	// The key, too, is what a certificate says: that this one was changed shows
	// only in its signature.
	parsed, _ := pem.Decode(second.Cert)
	certificate, err := x509.ParseCertificate(parsed.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	renamed := bytes.Replace(parsed.Bytes, []byte("test"), []byte("tess"), -1)
	if bytes.Equal(renamed, certificate.Raw) {
		t.Fatal("nothing was changed")
	}

	for _, test := range []struct {
		name, text string
		line       int
		want       string
	}{
		{"a character that is not valid base64", changed(within, func(l string) string { return "*" + l[1:] }) + two, within, `'*' is not valid base64`},
		{"a quoted mail", changed(within, func(l string) string { return "> " + l }) + two, within, `'>' is not valid base64`},
		{"line ends as a backslash and an n", strings.ReplaceAll(one, "\n", `\n`) + "\n" + two, 1, "is not valid base64"},
		{"a line is missing", without(within) + two, 1, "damaged"},
		{"a character is missing", changed(within, func(l string) string { return l[1:] }) + two, 1, "damaged"},
		{"another name than was signed", one + string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: renamed})), begins, "the signature does not match"},
		{"no end", one + strings.TrimSuffix(two, "-----END CERTIFICATE-----\n"), begins, "has no END marker"},
		{"cut off", one + two[:len(two)/2], begins, "has no END marker"},
		{"no end before the next", without(begins-1) + two, begins - 1, "before the block in line 1 has ended"},
		{"no beginning", without(1) + two, 1, "BEGIN marker is missing"},
		{"a dash too few at the beginning", one + two[1:], begins, "damaged marker"},
		{"a dash too few at the end", one[:len(one)-2] + "\n" + two, begins - 1, "damaged marker"},
		{"dashes of a word processor", one + strings.ReplaceAll(two, "-----", "—–-"), begins, "damaged marker"},
		{"lower case", one + strings.ToLower(two), begins, "damaged marker"},
		{"an end of something else", changed(begins-1, func(string) string { return "-----END KEY-----\n" }) + two, begins - 1, "does not match the BEGIN marker in line 1"},
		{"an end without a beginning", one + "-----END CERTIFICATE-----\n" + two, begins, "without a BEGIN marker"},
		{"an empty block", one + "-----BEGIN CERTIFICATE-----\n-----END CERTIFICATE-----\n", begins, "its base64 is incomplete"},
		{"a bundle of Windows", one + strings.ReplaceAll(two, "CERTIFICATE", "PKCS7"), begins, `unexpected block "PKCS7"`},
		{"a list of revoked certificates", one + strings.ReplaceAll(two, "CERTIFICATE", "X509 CRL"), begins, `unexpected block "X509 CRL"`},
	} {
		t.Run(test.name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "ca.pem")
			write(t, file, []byte(test.text))
			_, err := Client(Files{CA: file})
			want := fmt.Sprintf("%s: line %d: ", file, test.line)
			if err == nil || !strings.HasPrefix(err.Error(), want) || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got  %v\nwant %s… %s", err, want, test.want)
			}
		})
	}
	file := filepath.Join(t.TempDir(), "ca.cer")
	write(t, file, certificate.Raw)
	if _, err := Client(Files{CA: file}); err == nil || !strings.Contains(err.Error(), "binary file (DER") {
		t.Errorf("a binary file: %v", err)
	}
}

// An authority that got a new key keeps its name, and older tools leave out the
// ids that tell the keys apart.
func TestAuthoritiesOfOneNameAreNotTakenForDamaged(t *testing.T) {
	var bundle []byte
	for range 2 {
		bundle = append(bundle, openShop(t).authority.Cert...)
	}
	if found, err := parseCertificates(bundle); err != nil || len(found) != 2 {
		t.Errorf("%d, %v", len(found), err)
	}
}

// chainOf returns a root CA, an intermediate CA, a server certificate and the server's key, as PEM.
func chainOf(t *testing.T) (root, between, leaf, key string) {
	t.Helper()
	authority := openShop(t).authority
	signer := must[tls.Certificate](t)(authority.parse())
	template := newTemplate("between", time.Now(), time.Hour)
	template.SerialNumber = big.NewInt(7)
	template.IsCA, template.BasicConstraintsValid, template.KeyUsage = true, true, x509.KeyUsageCertSign
	other := must[Pair](t)(NewCA("between", time.Now(), time.Hour))
	otherKey := must[tls.Certificate](t)(other.parse())
	// The root of the shop signs no authorities (MaxPathLenZero): these are about
	// the order, and no program verifies them.
	der, err := x509.CreateCertificate(rand.Reader, template, signer.Leaf, otherKey.Leaf.PublicKey, signer.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	intermediate := Pair{Cert: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), Key: other.Key}
	server := must[Pair](t)(intermediate.New(ForServer, "server", []string{"locks.test"}, time.Now(), time.Hour))
	return string(authority.Cert), string(intermediate.Cert), string(server.Cert), string(server.Key)
}

func TestAChainIsSentInOrder(t *testing.T) {
	root, between, leaf, key := chainOf(t)
	want := must[tls.Certificate](t)(tls.X509KeyPair([]byte(leaf+between+root), []byte(key)))
	for name, pair := range map[string]Pair{
		"in order":                 {[]byte(leaf + between + root), []byte(key)},
		"no line ends between":     {[]byte(strings.TrimSpace(leaf) + strings.TrimSpace(between) + root), []byte(key)},
		"the root too early":       {[]byte(leaf + root + between), []byte(key)},
		"the key in the same file": {[]byte(key + leaf + between + root), []byte(key + leaf + between + root)},
		"a key saved by Windows":   {[]byte(leaf + between + root), []byte(inUTF16(strings.ReplaceAll(key, "\n", "\r\n")))},
		"an indented key":          {[]byte(leaf + between + root), []byte("  " + strings.ReplaceAll(key, "\n", "\n  "))},
	} {
		got, err := pair.parse()
		if err != nil || !reflect.DeepEqual(got.Certificate, want.Certificate) || !reflect.DeepEqual(got.PrivateKey, want.PrivateKey) {
			t.Errorf("%s: %d certificates, %v", name, len(got.Certificate), err)
		}
	}
}

func TestAPairThatCannotBeUsedIsRefusedWithItsCause(t *testing.T) {
	root, between, leaf, key := chainOf(t)
	block, _ := pem.Decode([]byte(key))
	encrypted := string(pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: block.Bytes}))
	older := string(pem.EncodeToMemory(&pem.Block{
		Type: "EC PRIVATE KEY", Bytes: block.Bytes, Headers: map[string]string{"Proc-Type": "4,ENCRYPTED", "DEK-Info": "AES-128-CBC,0123456789ABCDEF0123456789ABCDEF"},
	}))
	begins := strings.Count(between, "\n") + strings.Count(root, "\n") + 1
	for _, test := range []struct{ name, cert, key, want string }{
		{"the wrong order", between + root + leaf, key, fmt.Sprintf("the chain is in the wrong order: the certificate of the key begins in line %d and must be the first", begins)},
		{"an encrypted key", leaf, encrypted, "the key: line 1: the private key is encrypted"},
		{"a key encrypted by an older openssl", leaf, "\n" + older, "the key: line 2: the private key is encrypted"},
		{"a damaged key", leaf, key[1:], "the key: line 1: "},
		{"no key", leaf, leaf, "the key: no private key found"},
		{"no certificate", key, key, "the certificate: no certificate found"},
		{"a damaged end of the chain", leaf + between[1:], key, fmt.Sprintf("the certificate: line %d: ", strings.Count(leaf, "\n")+1)},
		{"the key of another", root, key, "private key does not match"},
	} {
		if _, err := (Pair{[]byte(test.cert), []byte(test.key)}).parse(); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v; want %s", test.name, err, test.want)
		}
	}
}

// Whatever encoding/pem finds in a text that is accepted is found here, too.
func FuzzReadBlocks(f *testing.F) {
	const small = "-----BEGIN CERTIFICATE-----\nAAEC\n-----END CERTIFICATE-----"
	for _, text := range []string{
		small, small + small + "\n", "x\n" + small + "\ny", "-----BEGIN A-----\nProc-Type: 4,ENCRYPTED\n\nAAEC\n-----END A-----\n",
		"-----BEGIN A-----\nAA==\n-----END B-----\n", "\xff\xfe-\x00", "-----BEGIN A----------END A-----", "\x30\x82",
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		blocks, err := readBlocks(text)
		if err != nil {
			return
		}
		for rest := text; ; {
			var found *pem.Block
			if found, rest = pem.Decode(rest); found == nil {
				return
			}
			same := func(b block) bool {
				return b.kind == found.Type && (len(found.Headers) > 0 || bytes.Equal(b.der, found.Bytes))
			}
			if len(found.Bytes) > 0 && !slices.ContainsFunc(blocks, same) {
				t.Fatalf("a block %q is missing", found.Type)
			}
		}
	})
}
