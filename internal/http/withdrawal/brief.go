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

// Most lock requests are answered at once, and next to none of them is withdrawn. So that names cost them nearly nothing, they
// have no record while they are in flight, and their grants are kept as text, without an index. A withdrawal searches that.

const (
	// slots is the number of counters for the brief requests in flight. Requests share a counter if the hash of their ids has the
	// same low bits. A withdrawal then waits for others, too.
	slots = 4096

	// maxBrief is the maximum size of the grants in bytes, and chunkSize that of the chunks in which they are kept. More would not
	// fit into the cache of the processor.
	maxBrief, chunkSize = 1 << 20, 128 << 10

	// A grant begins with the hash of its id and its size. Each of its tokens begins with the version and the length of the key.
	grantHeader, tokenHeader = 8 + 4, 8 + 4
)

// briefRequests has the BeginBrief requests in flight, and their grants.
type briefRequests struct {
	inFlight [slots]atomic.Int32

	chunks []chunk // the oldest first; guarded by the mutex of the registry
}

// chunk has grants one after the other.
type chunk struct {
	text  []byte
	ended time.Time // when the next one has begun
}

var seed = maphash.MakeSeed()

// hashOf returns a hash that no other id is likely to have in the lifetime of a process.
func hashOf(id ID) uint64 {
	return maphash.String(seed, id.UID) ^ uint64(id.Request)
}

// Brief is a request that is likely to be answered at once.
type Brief struct {
	ID
	Keys []holdfast.Ask
	hash uint64
}

// BeginBrief is Begin for such a request. The caller must call EndBrief, or Queue if it has to wait after all.
func (r *Registry) BeginBrief(id ID, keys []holdfast.Ask) (Brief, error) {
	if r.withdrawn.Load() > 0 && r.wasWithdrawn(id, keys) {
		return Brief{}, ErrWithdrawn
	}
	b := Brief{id, keys, hashOf(id)}
	r.brief.inFlight[b.hash%slots].Add(1)
	return b, nil
}

func (r *Registry) wasWithdrawn(id ID, keys []holdfast.Ask) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.forget(time.Now())
	rec := r.records[id]
	if rec == nil || !rec.withdrawn || !rec.scope.AllowsAll(keys) {
		return false
	}
	rec.undone = true
	return true
}

// EndBrief is [Request.End] for such a request.
func (r *Registry) EndBrief(b *Brief, tokens []holdfast.Token, err error) error {
	defer r.brief.inFlight[b.hash%slots].Add(-1)
	r.mu.Lock()
	var rec *record
	if len(r.records) > 0 {
		rec = r.records[b.ID]
	}
	if rec == nil && (err == nil || storeapi.HadNoEffect(err) && holdfast.ErrorCode(err) != holdfast.CodeCancelled) { // a withdrawal may ask for that
		if err == nil {
			r.brief.add(b.hash, tokens)
		}
		r.mu.Unlock()
		return err
	}
	request := r.begin(r.record(b.ID), b.Keys, func() {})
	r.mu.Unlock()
	return request.End(tokens, err)
}

// Queue registers a request of BeginBrief that has to wait. It is [Registry.Begin], but withdraws the request at once if that was
// withdrawn in the meantime.
func (r *Registry) Queue(b *Brief, withdraw func()) *Request {
	defer r.brief.inFlight[b.hash%slots].Add(-1)
	r.mu.Lock()
	defer r.mu.Unlock()
	rec := r.record(b.ID)
	defer r.update(rec)
	if rec.withdrawn && rec.scope.AllowsAll(b.Keys) {
		withdraw()
	}
	return r.begin(rec, b.Keys, withdraw)
}

// awaitBrief waits for brief requests with an id that may be in flight, and reports whether they have ended.
func (r *Registry) awaitBrief(ctx context.Context, id ID) bool {
	inFlight := &r.brief.inFlight[hashOf(id)%slots]
	for pause := time.Millisecond; inFlight.Load() > 0; pause = min(2*pause, 50*time.Millisecond) {
		if !timing.Sleep(ctx, pause) {
			return false
		}
	}
	return true
}

// find moves the grants to brief requests with an id into a record. The caller must hold the mutex.
func (r *Registry) find(rec *record) {
	hash := hashOf(rec.id)
	for _, c := range r.brief.chunks {
		for text := c.text; len(text) > 0; {
			size := binary.LittleEndian.Uint32(text[8:])
			if binary.LittleEndian.Uint64(text) == hash {
				rec.grants = append(rec.grants, tokensIn(text[grantHeader:size]))
				binary.LittleEndian.PutUint64(text, ^hash) // each grant is found once
			}
			text = text[size:]
		}
	}
}

// tokensIn returns the tokens of a grant that add has written.
func tokensIn(text []byte) (tokens []holdfast.Token) {
	for len(text) > 0 {
		end := tokenHeader + binary.LittleEndian.Uint32(text[8:])
		tokens = append(tokens, holdfast.Token{Key: string(text[tokenHeader:end]), Version: binary.LittleEndian.Uint64(text)})
		text = text[end:]
	}
	return tokens
}

// add remembers a grant for at least a minute, or until there are maxBrief bytes of newer ones.
func (b *briefRequests) add(hash uint64, tokens []holdfast.Token) {
	size := grantHeader
	for i := range tokens {
		size += tokenHeader + len(tokens[i].Key)
	}
	if n := len(b.chunks); n == 0 || cap(b.chunks[n-1].text)-len(b.chunks[n-1].text) < size {
		b.beginChunk(size)
	}
	last := &b.chunks[len(b.chunks)-1]
	text := binary.LittleEndian.AppendUint64(last.text, hash)
	text = binary.LittleEndian.AppendUint32(text, uint32(size))
	for i := range tokens {
		text = binary.LittleEndian.AppendUint64(text, tokens[i].Version)
		text = binary.LittleEndian.AppendUint32(text, uint32(len(tokens[i].Key)))
		text = append(text, tokens[i].Key...)
	}
	last.text = text
}

// beginChunk begins a chunk with room for size bytes: the oldest one, if that is not needed any more.
func (b *briefRequests) beginChunk(size int) {
	next, now := chunk{}, time.Now()
	if n := len(b.chunks); n > 0 {
		b.chunks[n-1].ended = now
		if oldest := b.chunks[0]; n >= maxBrief/chunkSize || now.Sub(oldest.ended) > remembered {
			next.text = oldest.text[:0]
			copy(b.chunks, b.chunks[1:])
			b.chunks = b.chunks[:n-1]
		}
	}
	if cap(next.text) < size || cap(next.text) > 2*chunkSize {
		next.text = make([]byte, 0, max(size, chunkSize))
	}
	b.chunks = append(b.chunks, next)
}
