package peers

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
)

// Explain describes, for an operator, why connecting to node failed with err.
func Explain(node string, err error) string {
	text := err.Error()
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		return fmt.Sprintf("the certificate of node %s has expired, or is not valid yet (%s)", node, text)
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return fmt.Sprintf("the certificate of node %s is from a certificate authority that this node does not trust; see --peer-ca (%s)", node, text)
	}
	if _, ok := errors.AsType[x509.HostnameError](err); ok {
		return fmt.Sprintf("the certificate of node %s is for another name (%s)", node, text)
	}
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return fmt.Sprintf("the host name of node %s cannot be resolved (%s)", node, text)
	}
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() || errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Sprintf("node %s is not responding; a firewall may be dropping new connections (%s)", node, text)
	}
	switch {
	case strings.Contains(text, "expired certificate"): // crypto/tls exports no type for a peer's alert
		return fmt.Sprintf("the certificate of this node has expired, says node %s (%s)", node, text)
	case strings.Contains(text, "tls: "):
		return fmt.Sprintf("node %s rejects this node's certificate (%s)", node, text)
	case errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Sprintf("node %s refuses connections on its peer port (%s)", node, text)
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return fmt.Sprintf("this node has too many files and connections open (%s)", text)
	}
	return fmt.Sprintf("no connection to node %s: %s", node, text)
}
