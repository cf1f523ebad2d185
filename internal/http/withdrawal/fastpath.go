package withdrawal

import (
	"context"
	"encoding/binary"
	"hash/maphash"
	"sync/atomic"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/platform/timing"
)

// Most lock requests complete immediately, and very few of those are ever withdrawn. The fast path
// makes registering such a request nearly free, and leaves the work to the rare withdrawal. A
// request on the fast path gets no record. It increments a counter while it is in flight, and
// appends its grant to a buffer when it completes. The buffer has no index, so a withdrawal has to
// scan it.

const (
	// slots is the number of counters in fastPath.inFlight. A request on the fast path increments
	// the counter that the hash of its ID selects, and a withdrawal waits for that counter to reach
	// zero. Different IDs can share a counter, so a withdrawal may also wait for unrelated
	// requests.
	slots = 4096

	// maxFastGrantBytes limits the total size of the buffered grants, so that they fit in the CPU
	// cache. The buffer is allocated in chunks of chunkSize bytes.
	maxFastGrantBytes, chunkSize = 1 << 20, 128 << 10

	// An encoded grant starts with its ID hash and its total size. Each token in it starts with the
	// version and the length of the key.
	grantHeader, tokenHeader = 8 + 4, 8 + 4
)

// fastPath holds the state of the requests started with BeginFast: in-flight counts and recent
// grants.
type fastPath struct {
	inFlight [slots]atomic.Int32

	chunks []chunk // oldest first; guarded by Registry.mu
}

// chunk is a sequence of encoded grants.
type chunk struct {
	data     []byte
	filledAt time.Time // when this chunk became full and the next one was started
}

var seed = maphash.MakeSeed()

// hashOf returns a hash of id. Two different IDs are unlikely to have the same hash during the
// lifetime of the process.
func hashOf(id ID) uint64 {
	return maphash.String(seed, id.UID) ^ uint64(id.Request)
}

// FastRequest is a lock request on the fast path, which is expected to complete without waiting.
type FastRequest struct {
	ID
	Keys []holdfast.Ask
	hash uint64
}

// BeginFast is like Begin, but registers the request on the fast path. If it succeeds, the caller
// must call EndFast when the request completes, or Promote if the request has to wait.
func (r *Registry) BeginFast(id ID, keys []holdfast.Ask) (FastRequest, error) {
	if r.withdrawn.Load() > 0 && r.wasWithdrawn(id, keys) {
		return FastRequest{}, ErrWithdrawn
	}
	b := FastRequest{id, keys, hashOf(id)}
	r.fast.inFlight[b.hash%slots].Add(1)
	return b, nil
}

func (r *Registry) wasWithdrawn(id ID, keys []holdfast.Ask) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.evict(time.Now())
	rec := r.records[id]
	if rec == nil || !rec.withdrawn || !rec.scope.AllowsAll(keys) {
		return false
	}
	rec.undone = true
	return true
}

// EndFast is like [Request.End] for a request on the fast path.
func (r *Registry) EndFast(b *FastRequest, tokens []holdfast.Token, err error) error {
	defer r.fast.inFlight[b.hash%slots].Add(-1)
	r.mu.Lock()
	var rec *record
	if len(r.records) > 0 {
		rec = r.records[b.ID]
	}
	// In the common case, the request was granted or simply rejected, and no record is created for
	// it. A request that was cancelled or has an unknown outcome does need a record, because a
	// later withdrawal has to report what happened to it.
	if rec == nil && (err == nil || storeapi.HadNoEffect(err) && holdfast.ErrorCode(err) != holdfast.CodeCancelled) {
		if err == nil {
			r.fast.add(b.hash, tokens)
		}
		r.mu.Unlock()
		return err
	}
	request := r.begin(r.record(b.ID), b.Keys, func() {})
	r.mu.Unlock()
	return request.End(tokens, err)
}

// Promote moves b off the fast path because the request has to wait in the queue. The result is a
// Request like the one that [Registry.Begin] returns. If the request has been withdrawn since
// BeginFast, Promote calls the withdraw function immediately.
func (r *Registry) Promote(b *FastRequest, withdraw func()) *Request {
	defer r.fast.inFlight[b.hash%slots].Add(-1)
	r.mu.Lock()
	defer r.mu.Unlock()
	rec := r.record(b.ID)
	defer r.update(rec)
	if rec.withdrawn && rec.scope.AllowsAll(b.Keys) {
		withdraw()
	}
	return r.begin(rec, b.Keys, withdraw)
}

// awaitFastRequests waits until no request with the given id is left on the fast path. A request
// leaves the fast path through EndFast or Promote. The result is false if ctx is done first.
func (r *Registry) awaitFastRequests(ctx context.Context, id ID) bool {
	inFlight := &r.fast.inFlight[hashOf(id)%slots]
	for pause := time.Millisecond; inFlight.Load() > 0; pause = min(2*pause, 50*time.Millisecond) {
		if !timing.Sleep(ctx, pause) {
			return false
		}
	}
	return true
}

// claimFastGrants finds the grants that EndFast has buffered for requests with rec's ID, and moves
// them to rec.grants, where they can be revoked. The caller must hold r.mu.
func (r *Registry) claimFastGrants(rec *record) {
	hash := hashOf(rec.id)
	for _, c := range r.fast.chunks {
		for text := c.data; len(text) > 0; {
			size := binary.LittleEndian.Uint32(text[8:])
			if binary.LittleEndian.Uint64(text) == hash {
				rec.grants = append(rec.grants, decodeTokens(text[grantHeader:size]))
				binary.LittleEndian.PutUint64(text, ^hash) // change the stored hash so that the grant never matches again
			}
			text = text[size:]
		}
	}
}

// decodeTokens decodes the tokens of a grant that add has encoded.
func decodeTokens(text []byte) (tokens []holdfast.Token) {
	for len(text) > 0 {
		end := tokenHeader + binary.LittleEndian.Uint32(text[8:])
		tokens = append(tokens, holdfast.Token{Key: string(text[tokenHeader:end]), Version: binary.LittleEndian.Uint64(text)})
		text = text[end:]
	}
	return tokens
}

// add saves the tokens of a grant under the hash of its request ID, in case the request is
// withdrawn later. The grant is kept until the retention period has passed or the buffer needs the
// space. The buffer holds about maxFastGrantBytes, and drops its oldest grants first.
func (b *fastPath) add(hash uint64, tokens []holdfast.Token) {
	size := grantHeader
	for i := range tokens {
		size += tokenHeader + len(tokens[i].Key)
	}
	if n := len(b.chunks); n == 0 || cap(b.chunks[n-1].data)-len(b.chunks[n-1].data) < size {
		b.beginChunk(size)
	}
	last := &b.chunks[len(b.chunks)-1]
	text := binary.LittleEndian.AppendUint64(last.data, hash)
	text = binary.LittleEndian.AppendUint32(text, uint32(size))
	for i := range tokens {
		text = binary.LittleEndian.AppendUint64(text, tokens[i].Version)
		text = binary.LittleEndian.AppendUint32(text, uint32(len(tokens[i].Key)))
		text = append(text, tokens[i].Key...)
	}
	last.data = text
}

// beginChunk appends a chunk with room for size bytes. It recycles the oldest chunk if that chunk
// has expired or the buffer is full.
func (b *fastPath) beginChunk(size int) {
	next, now := chunk{}, time.Now()
	if n := len(b.chunks); n > 0 {
		b.chunks[n-1].filledAt = now
		if oldest := b.chunks[0]; n >= maxFastGrantBytes/chunkSize || now.Sub(oldest.filledAt) > retention {
			next.data = oldest.data[:0]
			copy(b.chunks, b.chunks[1:])
			b.chunks = b.chunks[:n-1]
		}
	}
	if cap(next.data) < size || cap(next.data) > 2*chunkSize {
		next.data = make([]byte, 0, max(size, chunkSize))
	}
	b.chunks = append(b.chunks, next)
}
