package stream

import "net/http"

// A proxy that reloads its configuration, as Caddy does, ends all streams at once, and the clients open others. A client
// that asks for it keeps its queue positions in the meantime: its lock requests go on waiting, and the same request on another
// stream shares the position. If a request is granted while the client is away, the grant is revoked at once, and the next
// request is granted.

// HeaderKeepPlace is in the upgrade request, or in a lock request over HTTP, of a client that wants to keep its positions.
const HeaderKeepPlace = "Holdfast-Keep-Place"

func WantsKeepPlace(header http.Header) bool {
	value := header[HeaderKeepPlace]
	return len(value) > 0 && value[0] == "true"
}
