// Package generated tests that the clients generated from openapi.yaml compile and can perform the
// basic lock operations. It is a separate module, so that Holdfast does not depend on the
// generators.
package generated
