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
	maxFastGrantBytes, chunkSize = 1 << 20, 128 << 10

	// A grant begins with the hash of its id and its size. Each of its tokens begins with the version and the length of the key.
	grantHeader, tokenHeader = 8 + 4, 8 + 4
)

// briefRequests has the BeginBrief requests in flight, and their grants.
type fastPath struct {
	inFlight [slots]atomic.Int32

	chunks []chunk // the oldest first; guarded by the mutex of the registry
}

// chunk has grants one after the other.
type chunk struct {
	data     []byte
	filledAt time.Time // when the next one has begun
}

var seed = maphash.MakeSeed()

// hashOf returns a hash that no other id is likely to have in the lifetime of a process.
func hashOf(id ID) uint64 {
	return maphash.String(seed, id.UID) ^ uint64(id.Request)
}

// Brief is a request that is likely to be answered at once.
type FastRequest struct {
	ID
	Keys []holdfast.Ask
	hash uint64
}

// BeginBrief is Begin for such a request. The caller must call EndBrief, or Queue if it has to wait after all.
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

// EndBrief is [Request.End] for such a request.
func (r *Registry) EndFast(b *FastRequest, tokens []holdfast.Token, err error) error {
	defer r.fast.inFlight[b.hash%slots].Add(-1)
	r.mu.Lock()
	var rec *record
	if len(r.records) > 0 {
		rec = r.records[b.ID]
	}
	if rec == nil && (err == nil || storeapi.HadNoEffect(err) && holdfast.ErrorCode(err) != holdfast.CodeCancelled) { // a withdrawal may ask for that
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

// Queue registers a request of BeginBrief that has to wait. It is [Registry.Begin], but withdraws the request at once if that was
// withdrawn in the meantime.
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

// awaitBrief waits for brief requests with an id that may be in flight, and reports whether they have ended.
func (r *Registry) awaitFastRequests(ctx context.Context, id ID) bool {
	inFlight := &r.fast.inFlight[hashOf(id)%slots]
	for pause := time.Millisecond; inFlight.Load() > 0; pause = min(2*pause, 50*time.Millisecond) {
		if !timing.Sleep(ctx, pause) {
			return false
		}
	}
	return true
}

// find moves the grants to brief requests with an id into a record. The caller must hold the mutex.
func (r *Registry) claimFastGrants(rec *record) {
	hash := hashOf(rec.id)
	for _, c := range r.fast.chunks {
		for text := c.data; len(text) > 0; {
			size := binary.LittleEndian.Uint32(text[8:])
			if binary.LittleEndian.Uint64(text) == hash {
				rec.grants = append(rec.grants, decodeTokens(text[grantHeader:size]))
				binary.LittleEndian.PutUint64(text, ^hash) // each grant is found once
			}
			text = text[size:]
		}
	}
}

// tokensIn returns the tokens of a grant that add has written.
func decodeTokens(text []byte) (tokens []holdfast.Token) {
	for len(text) > 0 {
		end := tokenHeader + binary.LittleEndian.Uint32(text[8:])
		tokens = append(tokens, holdfast.Token{Key: string(text[tokenHeader:end]), Version: binary.LittleEndian.Uint64(text)})
		text = text[end:]
	}
	return tokens
}

// add remembers a grant for at least a minute, or until there are maxBrief bytes of newer ones.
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

// beginChunk begins a chunk with room for size bytes: the oldest one, if that is not needed any more.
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
