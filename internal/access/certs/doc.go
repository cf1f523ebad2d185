// Package certs builds TLS configurations from PEM files for servers, clients and cluster nodes. It
// can reload the files, and it generates certificate authorities (CAs) and certificates.
//
// The minimum version is TLS 1.2. Cipher suites and curves are the defaults of crypto/tls.
package certs
