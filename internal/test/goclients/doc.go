// Package goclients tests Redis client libraries for Go against the server in package redisapi. The
// subpackage recipes tests schedulers and telemetry with the Holdfast client. goclients is a
// separate module, so that Holdfast does not depend on these libraries.
package goclients
