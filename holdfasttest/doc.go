// Package holdfasttest runs a lock service inside a test, for testing programs that use Holdfast.
// It runs the real service with an in-memory store.
//
// Inside a testing/synctest bubble, the service and the clients returned by [Server.Client] use the
// bubble's virtual time, so a one-hour lock expires as soon as all goroutines are blocked. Real
// sockets do not work with virtual time, so do not use [Server.URL] in a bubble.
//
// Use the package to test how a program handles a lost lock. [Server.GoAway] disconnects the
// clients, and the context of each lock is then canceled before the lock expires. The Force method
// of a [Server] releases a key immediately, and the owner notices at its next renewal, within a
// third of the TTL. To act as a competing owner, call the Server's Lock method.
//
//	synctest.Test(t, func(t *testing.T) { // an hour takes no time
//		server := holdfasttest.Start(t)
//		time.AfterFunc(time.Hour, server.GoAway)
//		if err := work(t.Context(), server.Client()); !errors.Is(err, client.ErrLost) {
//			t.Errorf("it ended with %v", err)
//		}
//	})
package holdfasttest
