package wire

import "context"

// A follower sends some requests that are not part of the public API over its stream to the leader.
// Such a request has the operation OpPeer, and a JSON object that only the store interprets.

// PeerField is the name of the field that carries the object. A server that accepts OpPeer lists
// this name in its Holdfast-Fields header.
const PeerField = "peer"

// PeerFunc executes the JSON object of an [OpPeer] request, and returns a non-empty JSON object.
type PeerFunc func(ctx context.Context, request []byte) (response []byte, err error)

// PeerTransport is a [ForwardingTransport] whose owner also sends [OpPeer] requests on the Go
// client's stream. The client must have exactly one server.
type PeerTransport interface {
	ForwardingTransport

	// SetPeerSender is called once, when the client is created. The send function makes a single
	// attempt, which the server completes even if ctx is canceled. It returns errors.ErrUnsupported,
	// and sends nothing, if there is no stream that accepts the request.
	SetPeerSender(send PeerFunc)
}

// AppendPeer appends the body of an [OpPeer] request that carries the given JSON object.
func AppendPeer(dst, object []byte) []byte {
	dst = append(dst, `{"`+PeerField+`":`...)
	return append(append(dst, object...), '}')
}
