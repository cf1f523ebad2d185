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

// The types in this package contain access tokens and mutex-protected fields. Without the
// formatting methods in this file, logging such a value would leak the access token and cause a
// data race.

// String returns a short description for logs: the keys with their versions, the owner, and either
// the remaining time or the reason why the lock ended.
func (h *Held) String() string {
	if h == nil {
		return "no hold"
	}
	if err := h.Err(); err != nil {
		return fmt.Sprintf("%s of %s: %v", h.versions(), h.uid, err)
	}
	return fmt.Sprintf("%s of %s for %v", h.versions(), h.uid, h.Left().Round(time.Millisecond))
}

// GoString returns the same text as [Held.String], for %#v.
func (h *Held) GoString() string { return h.String() }

// LogValue returns the same information as String, as a group of attributes.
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

// versions formats the first few keys with their versions.
func (h *Held) versions() string {
	const limit = 3
	text := lists.Map(h.tokens[:min(limit, len(h.tokens))], func(t holdfast.Token) string { return fmt.Sprintf("%q@%d", t.Key, t.Version) })
	if more := len(h.tokens) - limit; more > 0 {
		text = append(text, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(text, " ")
}

// String describes the context in the style of package context.
func (c *heldContext) String() string {
	return fmt.Sprintf("%v.Held(%s)", c.Context, c.held.versions())
}

// GoString returns the same text as String, for %#v.
func (c *heldContext) GoString() string { return c.String() }

// String returns a description that lists the client's servers.
func (c *Client) String() string {
	return "client of " + strings.Join(lists.Map(c.servers, (*url.URL).String), ", ")
}

// GoString returns the same text as [Client.String], for %#v.
func (c *Client) GoString() string { return c.String() }

// String returns a description that includes the election's key.
func (e *Election) String() string { return fmt.Sprintf("candidate for %q", e.key) }

// GoString returns the same text as [Election.String], for %#v.
func (e *Election) GoString() string { return e.String() }

// String formats the options with the access token redacted.
func (o Options) String() string {
	if o.Token != "" {
		o.Token = "…"
	}
	type options Options // has no String method, which avoids infinite recursion
	return fmt.Sprintf("%+v", options(o))
}

// GoString returns the same text as [Options.String], for %#v.
func (o Options) GoString() string { return o.String() }

// LogValue returns the same text as String, as a log value.
func (o Options) LogValue() slog.Value { return slog.StringValue(o.String()) }
