package faults

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"

	"holdfast"
	"holdfast/internal/wire"
)

// plainClient sends each call as a single HTTP request, as curl would.
type plainClient struct {
	holdfast.Service // always nil; embedded to supply the interface methods that are never called
	connection
}

func newPlainClient(url string) *plainClient {
	return &plainClient{connection: connection{address: strings.TrimPrefix(url, "http://")}}
}

func (c *plainClient) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	return post(ctx, c, "/lock", wire.AppendLock(nil, req), wire.ReadGrant)
}

func (c *plainClient) Unlock(ctx context.Context, req holdfast.UnlockRequest) ([]string, error) {
	unlocked, err := post(ctx, c, "/unlock", wire.AppendUnlock(nil, req), wire.ReadUnlocked)
	if req.Returned != nil {
		*req.Returned = unlocked.Returned
	}
	return unlocked.Unlocked, err
}

func (c *plainClient) Extend(ctx context.Context, req holdfast.ExtendRequest) (holdfast.Extension, error) {
	return post(ctx, c, "/extend", wire.AppendExtend(nil, req), wire.ReadExtension)
}

func post[T any](ctx context.Context, c *plainClient, path string, body []byte, read func([]byte) (T, error)) (result T, err error) {
	request := fmt.Appendf(nil, "POST %s HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n", path, c.address, len(body))
	if err := c.send(ctx, append(request, body...)); err != nil {
		return result, err
	}
	response, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		c.close()
		return result, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.Close {
		c.close()
	}
	switch {
	case err != nil:
		return result, err
	case response.StatusCode != http.StatusOK:
		return result, wire.ReadError(text)
	}
	return read(text)
}
