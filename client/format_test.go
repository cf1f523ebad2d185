package client_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/client"
)

// Run with -race: a hold changes while it is printed.
func TestEveryTypeHasATextForLogs(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, w *world) {
		const secret = "secret-of-this-client"
		options := client.Options{Token: secret, Transport: w.network.transport(t)}
		w.client = connectWith(t, options, "one")
		held := w.hold()
		election := w.client.Election("y", client.Note("n"))
		values := map[string]any{
			"Held": held, "Client": w.client, "Options": options, "Election": election, "Leader": client.Leader{UID: "u"},
			"Option": client.Wait(0), "Context": held.Context(), "no hold": (*client.Held)(nil),
		}
		derived, cancel := context.WithCancel(held.Context())
		defer cancel()
		values["derived Context"] = derived
		var all sync.WaitGroup
		for name, value := range values {
			all.Go(func() {
				for range 20 {
					var out bytes.Buffer
					fmt.Fprintf(&out, "%v %+v %#v %s", value, value, value, value)
					for _, handler := range []slog.Handler{slog.NewTextHandler(&out, nil), slog.NewJSONHandler(&out, nil)} {
						slog.New(handler).Info("printed", "value", value)
					}
					if strings.Contains(out.String(), secret) {
						t.Errorf("%s shows the token: %s", name, out.String())
					}
					time.Sleep(time.Second)
				}
			})
		}
		all.Wait()
		for _, text := range []string{fmt.Sprint(held), held.LogValue().String()} {
			if !strings.Contains(text, fmt.Sprint(`"x"@`, held.Token("x").Version)) || !strings.Contains(text, held.UID()) || len(text) > 200 {
				t.Errorf("a hold is printed as %s", text)
			}
		}
		held.Unlock(t.Context())
		if text := fmt.Sprint(held); !strings.Contains(text, client.ErrUnlocked.Error()) {
			t.Errorf("after Unlock it is printed as %s", text)
		}
	})
}
