package redisconn

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"strings"
)

const (
	grantPermissions = "give the Redis user the ACL permissions that docs/redis-backend.md lists"
	presentCert      = "add cert=FILE&key=FILE to the Redis URL, with a client certificate that Redis trusts"
)

// remedies maps the prefix of a Redis error reply to a suggested fix.
var remedies = []struct{ prefix, remedy string }{
	{"NOAUTH", "put the password in the Redis URL, as in redis://:PASSWORD@host (sentinel_password=… for sentinels); " +
		"REDIS_PASSWORD is not read"},
	{"WRONGPASS", "check the user name and password in the Redis URL: write redis://USER:PASSWORD@host, " +
		"or redis://:PASSWORD@host without a user, and special characters as %XX"},
	{"AUTH", "remove the password from the Redis URL"},
	{"NOPERM", grantPermissions},
	{"ACL failure in script", grantPermissions},               // Redis 7.2 and later
	{"The user executing the script can't", grantPermissions}, // Redis 7.0
	{"DB index", "change the database number at the end of the Redis URL"},
	{"SELECT is not allowed in cluster mode", "remove the database number from the Redis URL, and start it with redis+cluster://"},
	{"READONLY", "point the Redis URL at the primary, unless a failover is in progress"},
}

// firstConnectError wraps a connection error that occurred before any connection to Redis had
// succeeded. remedyFor suggests a different fix for such an error. If Redis closes the connection
// or stays silent on first contact, the URL scheme (redis or rediss) is probably wrong. If an
// earlier connection has worked, the same symptom indicates an outage.
type firstConnectError struct {
	error
	tls bool // the URL asks for TLS
}

func (e *firstConnectError) Unwrap() error { return e.error }

// remedyFor returns what the operator should change after err, or "" if no setting is a likely cause.
func remedyFor(err error) string {
	text := strings.TrimPrefix(err.Error(), "ERR ")
	for _, known := range remedies {
		if strings.HasPrefix(text, known.prefix) {
			return known.remedy
		}
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return "add cacert=FILE to the Redis URL, with the CA that signed the certificate of Redis, " +
			"or skip_verify=true to accept any certificate"
	}
	if _, ok := errors.AsType[x509.HostnameError](err); ok {
		return "use a host name from the certificate in the Redis URL, or add skip_verify=true to accept any certificate"
	}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		return "renew the certificate of Redis, or correct the clock of this machine"
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return "this port does not use TLS: start the Redis URL with redis:// instead of rediss://, or use the TLS port"
	}
	op, isNetwork := errors.AsType[*net.OpError](err)
	if isNetwork && op.Op == "remote error" { // a TLS alert from Redis
		return "if Redis requires client certificates, " + presentCert
	}

	first, ok := errors.AsType[*firstConnectError](err)
	if !ok || isNetwork && op.Op == "dial" {
		return ""
	}
	silent := errors.Is(err, context.DeadlineExceeded)
	closed := isNetwork || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	switch {
	case !silent && !closed:
		return ""
	case !first.tls:
		return "if this port uses TLS, start the Redis URL with rediss:// instead of redis://"
	case silent:
		return "if this port does not use TLS, start the Redis URL with redis:// instead of rediss://"
	default:
		return "if this port does not use TLS, start the Redis URL with redis:// instead of rediss://; " +
			"if Redis requires client certificates, " + presentCert
	}
}
