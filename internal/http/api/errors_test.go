package api

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"holdfast"
)

// A long response is sent in several writes. Any of them may begin with text that a client has put
// into a note.
func TestAnswerThatLooksLikeARefusalByNetHTTPIsNotChanged(t *testing.T) {
	t.Run("a list", func(t *testing.T) {
		const line = "HTTP/1.1 417 "
		for shift := range len(line) {
			s := open(t)
			note := strings.Repeat(line, holdfast.MaxNote/len(line))
			for i := range 8 {
				key := fmt.Sprint(i, strings.Repeat("x", shift))
				s.Post("/lock", fmt.Sprintf(`{"uid":"u","keys":%q,"exp":3600000,"note":%q}`, key, note)).WantStatus(200)
			}
			var list struct{ Locks []any }
			if s.Do("GET", "/locks", "").WantStatus(200).Decode(&list); len(list.Locks) != 8 {
				t.Errorf("%d locks", len(list.Locks))
			}
		}
	})
	t.Run("a backup", func(t *testing.T) {
		line := "HTTP/1.1 400 Bad Request" + ownHeader
		var want string
		s := openOver(t, openStore(t), Options{Backup: func(_ context.Context, w io.Writer) error {
			_, err := io.WriteString(w, want)
			return err
		}})
		for shift := range len(line) {
			want = strings.Repeat("x", shift) + strings.Repeat(line, 2000)
			if got := s.Do("GET", "/backup", "").WantStatus(200).Body; got != want {
				t.Fatalf("%d bytes instead of %d, shifted by %d", len(got), len(want), shift)
			}
		}
	})
}
