package client

import (
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"time"

	"holdfast"
	"holdfast/internal/platform/lists"
)

// The types of this package have mutexes, and access tokens. Without these methods a log line would read both.

// String returns a short text for logs: the keys with their versions, the owner, and how long the hold can still be used, or why
// it has ended.
func (h *Held) String() string {
	if h == nil {
		return "no hold"
	}
	if err := h.Err(); err != nil {
		return fmt.Sprintf("%s of %s: %v", h.versions(), h.uid, err)
	}
	return fmt.Sprintf("%s of %s for %v", h.versions(), h.uid, h.Left().Round(time.Millisecond))
}

// GoString is [Held.String], for %#v.
func (h *Held) GoString() string { return h.String() }

// LogValue returns what String does as a group of attributes.
func (h *Held) LogValue() slog.Value {
	if h == nil {
		return slog.StringValue("no hold")
	}
	state := slog.Duration("left", h.Left())
	if err := h.Err(); err != nil {
		state = slog.Any("ended", err)
	}
	return slog.GroupValue(slog.String("keys", h.versions()), slog.String("uid", h.uid), state)
}

// versions returns the first keys with their versions.
func (h *Held) versions() string {
	const limit = 3
	text := lists.Map(h.tokens[:min(limit, len(h.tokens))], func(t holdfast.Token) string { return fmt.Sprintf("%q@%d", t.Key, t.Version) })
	if more := len(h.tokens) - limit; more > 0 {
		text = append(text, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(text, " ")
}

// String names the context as package context does.
func (c *heldContext) String() string {
	return fmt.Sprintf("%v.Held(%s)", c.Context, c.held.versions())
}

// GoString is String, for %#v.
func (c *heldContext) GoString() string { return c.String() }

// String names the servers.
func (c *Client) String() string {
	return "client of " + strings.Join(lists.Map(c.servers, (*url.URL).String), ", ")
}

// GoString is [Client.String], for %#v.
func (c *Client) GoString() string { return c.String() }

// String names the key.
func (e *Election) String() string { return fmt.Sprintf("candidate for %q", e.key) }

// GoString is [Election.String], for %#v.
func (e *Election) GoString() string { return e.String() }

// String returns all options but the Token.
func (o Options) String() string {
	if o.Token != "" {
		o.Token = "…"
	}
	type options Options // without this method
	return fmt.Sprintf("%+v", options(o))
}

// GoString is [Options.String], for %#v.
func (o Options) GoString() string { return o.String() }

// LogValue returns what String does.
func (o Options) LogValue() slog.Value { return slog.StringValue(o.String()) }
