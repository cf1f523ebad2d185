package stream

import "net/http"

// Some proxies, such as Caddy, close all streams when they reload their configuration, and the
// clients then reconnect. A client can ask to keep its queue positions while it reconnects.
//
// The client's lock requests then stay queued for Options.GracePeriod. When the client resends a
// request on its new stream, the request gets the position of the original. If the original is
// granted before the client is back, the grant is revoked immediately and the next waiter gets the
// lock.

// HeaderKeepPlace is the header with which a client asks to keep its queue positions across a
// disconnect. It is sent with the upgrade request, or with a lock request over plain HTTP.
const HeaderKeepPlace = "Holdfast-Keep-Place"

// WantsKeepPlace reports whether header sets HeaderKeepPlace to "true".
func WantsKeepPlace(header http.Header) bool {
	value := header[HeaderKeepPlace]
	return len(value) > 0 && value[0] == "true"
}
