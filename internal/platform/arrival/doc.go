// Package arrival lets a request wait for the input that reached the server before it, on any
// connection.
//
// A server with one goroutine per connection reads its connections in no particular order. After
// a stall, a request can therefore overtake one that arrived long before it. A [Tracker] knows
// which connections have input that the server has not dealt with yet, wherever that input is:
//
//	accept queue ─► socket buffer ─► the reader of the connection ─► a handler
//	└── reported by an epoll set ─┘  └─ until it reads again ──────┘ └─ a Pin ─┘
//
// Input gets a ticket, a growing number, when the tracker first learns of it. Each stage takes over
// the ticket before the previous stage gives it up, so no input is ever untracked, however long a
// goroutine or the process is paused. To wait for earlier input is to wait until no lower ticket
// remains. That takes time proportional to the connections with input, not to all connections.
//
// A client cannot delay others indefinitely. A connection is ignored while a write to it is blocked,
// a ticket covers a limited number of bytes, and a ticket that delays a request for [Patience] is
// cancelled.
//
// Only Linux is supported. Elsewhere connections are not tracked, and nothing waits.
package arrival
