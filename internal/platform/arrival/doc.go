// Package arrival lets a request wait for the input that reached the server before it, on any
// connection.
//
// A server with one goroutine per connection reads its connections in no particular order. After a
// stall, a request can therefore overtake one that arrived long before it. A [Tracker] knows which
// connections have input that the server has not handled yet. It follows that input through these
// stages:
//
//	accept queue ─► socket buffer ─► the reader of the connection ─► a handler
//	└── reported by an epoll set ─┘  └─ until it reads again ──────┘ └─ a Pin ─┘
//
// When the tracker first learns of some input, it gives that input a ticket, which is a sequence
// number. Each stage takes over the ticket before the previous stage gives it up. Input therefore
// stays tracked even if a goroutine or the whole process is paused for a long time.
//
// A request waits for earlier input by waiting until no lower ticket remains. The cost depends only
// on the number of connections that have input, not on the total number of connections.
//
// Three rules keep a client from delaying others indefinitely:
//
//   - A connection is ignored while a write to it is blocked.
//   - A ticket covers a limited number of bytes; see Options.Span.
//   - A ticket is cancelled once it has delayed a request for too long; see [Patience].
//
// Only Linux is supported. Elsewhere connections are not tracked, and nothing waits.
package arrival
