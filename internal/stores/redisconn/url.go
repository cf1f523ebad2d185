package redisconn

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/redis/rueidis"

	"holdfast/internal/access/certs"
	"holdfast/internal/platform/lists"
)

// sentinelRefresh is how often the sentinels are polled for the primary, in addition to the
// notifications that they send.
const sentinelRefresh = 2 * time.Second

var errUnescaped = errors.New("the Redis URL cannot be read; write special characters in user name and password as %XX")

// parseURL parses a Redis URL in one of the forms that docs/redis-backend.md lists:
//
//	redis://[user:password@]host[:port][/database]
//	redis+sentinel://[user:password@]host[:port][,host[:port]…]/name[/database][?sentinel_user=…&sentinel_password=…]
//	redis+cluster://[user:password@]host[:port][,host[:port]…]
//
// Writing rediss instead of redis enables TLS and the parameters cacert, cert, key and skip_verify.
// The first and last forms also accept password_file. Errors never include the URL, because it may
// contain a password.
func parseURL(text string) (rueidis.ClientOption, error) {
	var option rueidis.ClientOption
	scheme, rest, ok := strings.Cut(text, "://")
	if !ok {
		return option, errors.New("the Redis URL does not begin with redis:// or rediss://")
	}
	base, form, _ := strings.Cut(scheme, "+")
	if base != "redis" && base != "rediss" || form != "" && form != "sentinel" && form != "cluster" || strings.HasSuffix(scheme, "+") {
		return option, fmt.Errorf("the Redis URL begins with %s; it can be redis, rediss (for TLS), or one of these with +sentinel or +cluster", quoteWord(scheme))
	}
	u, hosts, err := splitHosts(base, rest)
	if err != nil {
		return option, err
	}
	if u.User != nil {
		option.Username = u.User.Username()
		option.Password, _ = u.User.Password()
	}
	if option.InitAddress, err = addresses(hosts, form); err != nil {
		return option, err
	}
	if err := readPath(&option, u.Path, form); err != nil {
		return option, err
	}
	secure, err := readQuery(&option, u.Query(), base, form)
	if err != nil {
		return option, err
	}
	if base == "rediss" {
		if option.TLSConfig, err = secure.config(); err != nil {
			return option, err
		}
		if form != "" {
			option.DialCtxFn = nodeDialer(hostsOf(option.InitAddress))
		}
		option.Sentinel.TLSConfig = option.TLSConfig
	}
	option.ForceSingleClient = form == ""
	return option, nil
}

// plainWord matches text that could be a URL scheme or a parameter name.
var plainWord = regexp.MustCompile(`^[A-Za-z_+-]{0,32}$`)

// quoteWord quotes a part of the URL for an error message. A mistake in the URL can put a piece of
// the password into any part. quoteWord therefore shows text only if it is a plain word, and an
// ellipsis otherwise.
func quoteWord(text string) string {
	if !plainWord.MatchString(text) {
		return `"…"`
	}
	return strconv.Quote(text)
}

// splitHosts parses a Redis URL, given the part after "://". Package net/url does not support a
// list of hosts. splitHosts therefore returns the list separately, and the parsed URL has a
// placeholder as its host.
func splitHosts(base, rest string) (u *url.URL, hosts string, err error) {
	authority := rest
	if i := strings.IndexAny(rest, "/?#"); i >= 0 {
		authority = rest[:i]
	}
	rest = rest[len(authority):]
	if strings.Contains(rest, "@") {
		// An "@" after the host part means that the password contains an unescaped "/", "?" or "#".
		// Reject the URL here, because the error from net/url would reveal part of the password.
		return nil, "", errUnescaped
	}
	begin := strings.LastIndex(authority, "@") + 1
	u, err = url.Parse(base + "://" + authority[:begin] + "host" + rest)
	if err != nil {
		return nil, "", errUnescaped
	}
	return u, authority[begin:], nil
}

// hostsOf returns addresses without their ports.
func hostsOf(addresses []string) []string {
	return lists.Map(addresses, func(address string) string {
		host, _, _ := net.SplitHostPort(address)
		return host
	})
}

// addresses converts a comma-separated list of hosts to host:port addresses.
func addresses(hosts, form string) ([]string, error) {
	defaultPort := "6379"
	if form == "sentinel" {
		defaultPort = "26379"
	}
	var all []string
	for host := range strings.SplitSeq(hosts, ",") {
		address, err := hostPort(strings.TrimSpace(host), defaultPort)
		if err != nil {
			return nil, err
		}
		all = append(all, address)
	}
	if form == "" && len(all) > 1 {
		return nil, errors.New("the Redis URL names several hosts: use redis+sentinel:// or redis+cluster://")
	}
	return all, nil
}

// readPath parses the URL path: /database, or /name/database for Sentinel.
func readPath(option *rueidis.ClientOption, text, form string) (err error) {
	path := strings.Split(strings.Trim(text, "/"), "/")
	if form == "sentinel" {
		option.Sentinel.MasterSet, path = path[0], path[1:]
		if option.Sentinel.MasterSet == "" {
			return errors.New("the Redis URL is missing the name that the sentinels use for the primary: redis+sentinel://host/name")
		}
		// Poll the sentinels for the current primary. A demoted primary keeps its connections open,
		// so a client that has missed the sentinels' notification would otherwise keep using it.
		option.Sentinel.TopologyRefreshInterval = sentinelRefresh
	}
	if len(path) > 1 {
		return errors.New("the path of the Redis URL has too many segments")
	}
	if len(path) == 0 || path[0] == "" {
		return nil
	}
	option.SelectDB, err = strconv.Atoi(path[0])
	if err != nil || option.SelectDB < 0 {
		return errors.New("the database in the Redis URL is not a number")
	}
	if form == "cluster" && option.SelectDB != 0 {
		return errors.New("a Redis Cluster supports only database 0")
	}
	return nil
}

// tlsSettings holds the TLS parameters of the URL.
type tlsSettings struct {
	certs.Files
	insecure bool // accept any server certificate
}

// config returns the TLS configuration. The client certificate is reloaded for each connection,
// because certificates are often renewed every few days.
func (s tlsSettings) config() (*tls.Config, error) {
	config, err := certs.Client(s.Files)
	if err != nil {
		return nil, fmt.Errorf("cacert, cert and key in the Redis URL: %w", err)
	}
	if config == nil {
		config = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	config.InsecureSkipVerify = s.insecure
	if s.Cert != "" {
		config.Certificates = nil
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			now, err := certs.Client(s.Files)
			if err != nil {
				return nil, err
			}
			return &now.Certificates[0], nil
		}
	}
	return config, nil
}

// readQuery applies the query parameters of the URL to option, and returns those for TLS.
func readQuery(option *rueidis.ClientOption, query url.Values, base, form string) (secure tlsSettings, err error) {
	files := map[string]*string{"cacert": &secure.CA, "cert": &secure.Cert, "key": &secure.Key}
	for name, values := range query {
		value := values[len(values)-1]
		switch {
		case name == "sentinel_user" && form == "sentinel":
			option.Sentinel.Username = value
		case name == "sentinel_password" && form == "sentinel":
			option.Sentinel.Password = value
		case name == "password_file" && form != "sentinel":
			if option.Password != "" {
				return secure, errors.New("the Redis URL has both a password and a password_file")
			}
			option.AuthCredentialsFn = credentialsFrom(option.Username, value)
		case name == "skip_verify" && base == "rediss":
			if secure.insecure, err = strconv.ParseBool(value); err != nil {
				return secure, errors.New("skip_verify in the Redis URL must be true or false")
			}
		case files[name] != nil && base == "rediss":
			*files[name] = value
		default:
			return secure, fmt.Errorf("the Redis URL has an unknown setting: %s", quoteWord(name))
		}
	}
	return secure, nil
}

// hostPort returns text as host:port. The host defaults to localhost, and the port to defaultPort.
func hostPort(text, defaultPort string) (string, error) {
	if strings.Contains(text, "=") { // a .NET connection string, such as host:6379,password=…
		return "", errors.New("the Redis URL has a setting among its hosts; a password is written redis://:PASSWORD@host")
	}
	host, port := strings.Trim(text, "[]"), defaultPort
	if i := strings.LastIndex(text, ":"); i >= 0 && !strings.HasSuffix(text, "]") {
		var err error
		if host, port, err = net.SplitHostPort(text); err != nil {
			return "", errors.New("the Redis URL has a host that cannot be read; write redis://[USER:PASSWORD@]host[:port]")
		}
	}
	host = cmp.Or(host, "localhost")
	if n, err := strconv.Atoi(port); err != nil || n < 1 || n > 65535 {
		return "", errors.New("the Redis URL has an invalid port; write redis://[USER:PASSWORD@]host[:port]")
	}
	return net.JoinHostPort(host, port), nil
}

// credentialsFrom returns a function that reads the password from file. rueidis calls it for each
// new connection, so the password can be rotated without a restart.
func credentialsFrom(user, file string) func(rueidis.AuthCredentialsContext) (rueidis.AuthCredentials, error) {
	return func(rueidis.AuthCredentialsContext) (rueidis.AuthCredentials, error) {
		text, err := os.ReadFile(file)
		password := strings.TrimRight(string(text), "\r\n")
		if failed, ok := errors.AsType[*fs.PathError](err); ok {
			// Omit the file name from the error. The user may have given the password itself as
			// password_file by mistake, and /readyz shows this error without authentication.
			err = failed.Err
		}
		if err == nil && password == "" {
			err = errors.New("the file is empty")
		}
		if err != nil {
			return rueidis.AuthCredentials{}, fmt.Errorf("password_file in the Redis URL: %w", err)
		}
		return rueidis.AuthCredentials{Username: user, Password: password}, nil
	}
}
