package apitest

import (
	"reflect"
	"testing"

	"go.uber.org/goleak"

	"holdfast"
)

// modulePath is the path in go.mod, which is also the import path of the root package.
var modulePath = reflect.TypeFor[holdfast.Token]().PkgPath()

// Main is the TestMain for packages whose tests use streams. It runs the tests and exits, with a
// failure if any goroutines have leaked.
func Main(m *testing.M) { goleak.VerifyTestMain(main{m}, ignoreBackground) }

// ignoreBackground exempts a client's background releases from the leak check. Even a closed client
// retries them for up to a minute after its test's server has stopped.
var ignoreBackground = goleak.IgnoreAnyFunction(modulePath + "/client/internal/rpc.(*Caller).retryTask")

type main struct{ *testing.M }

// Run runs the tests, and then waits for the streams to close. A server waits up to one second for
// each client to close its side. goleak alone would not wait that long.
func (m main) Run() int {
	status := m.M.Run()
	for attempt := 0; attempt < 10 && goleak.Find(ignoreBackground) != nil; attempt++ { // each attempt takes 0.4 s
	}
	return status
}
