package rpc

// maxKeptBuffer is the size of the largest buffer that is kept for reuse.
const maxKeptBuffer = 256 << 10

// batchBytes limits the size of a message that combines several requests. Larger batches would gain
// little. A batch of this size stays below most servers' limits on the size of a message and on the
// number of requests in it. A request that is larger than batchBytes is sent as a message of its
// own.
const batchBytes = 64 << 10

// callOverhead is an upper bound on the size of a request in a message, excluding its body.
const callOverhead = 64

// outbox batches requests into messages. A message is either a single request or a JSON array of
// requests.
type outbox struct {
	maxMessage int // the server's maximum message size in bytes; zero means no limit

	complete [][]byte // messages that are full
	open     []byte   // the message being filled: an array without its closing bracket
	count    int      // number of requests in open

	// The remaining fields keep buffers so that later messages can reuse them.
	taken   [][]byte
	writing []byte // the buffer that take removed from o.open; in use until release is called
	spare   []byte
}

// begin prepares o.open for another request of about size bytes. The caller then appends the
// request to o.open.
func (o *outbox) begin(size int) {
	limit := batchBytes
	if o.maxMessage > 0 {
		limit = min(limit, o.maxMessage-callOverhead)
	}
	if o.count > 0 && len(o.open)+size > limit {
		o.complete = append(o.complete, finishMessage(o.open, o.count))
		o.open, o.count = nil, 0
	}
	if o.count == 0 {
		o.open = append(o.open[:0], '[')
	} else {
		o.open = append(o.open, ',')
	}
	o.count++
}

// take removes and returns all messages. They remain valid until release is called.
func (o *outbox) take() [][]byte {
	o.taken = append(append(o.taken[:0], o.complete...), finishMessage(o.open, o.count))
	o.writing, o.open, o.spare = o.open, o.spare, nil
	o.complete, o.count = nil, 0
	return o.taken
}

// release recycles the buffers that take returned.
func (o *outbox) release() {
	clear(o.taken)
	if cap(o.writing) <= maxKeptBuffer {
		o.spare = o.writing
	}
	o.writing = nil
}

// finishMessage turns an unterminated JSON array of requests into a message. The count argument is
// the number of requests in the array. A single request is sent without the array.
func finishMessage(open []byte, count int) []byte {
	if count == 1 {
		return open[1:]
	}
	return append(open, ']')
}
