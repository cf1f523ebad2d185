// Package goclients tests Go Redis libraries against the server in package redisapi. Its subpackage
// recipes tests schedulers and telemetry with the Holdfast client. It is a separate module, so that
// Holdfast does not depend on these libraries.
package goclients
