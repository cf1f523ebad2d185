package auth

import (
	"fmt"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// Verbs is a set of things that a caller may do.
type Verbs uint8

// The verbs. Admin and Metrics are about the service, the others about keys.
const (
	Lock    Verbs = 1 << iota // lock, unlock, extend
	Check                     // ask whether a key is held
	List                      // see holders and waiters
	Watch                     // follow events
	Force                     // release the holds of others
	Admin                     // back up, and change the cluster
	Metrics                   // read the metrics

	serviceVerbs = Admin | Metrics
)

// verbNames are the names of the verbs, in the order of their bits.
var verbNames = []string{"lock", "check", "list", "watch", "force", "admin", "metrics"}

// Words returns the names of the verbs in the set, in a fixed order.
func (v Verbs) Words() []string {
	words := []string{}
	for i, name := range verbNames {
		if v&(1<<i) != 0 {
			words = append(words, name)
		}
	}
	return words
}

func (v Verbs) String() string { return strings.Join(v.Words(), ",") }

// MarshalJSONTo writes a list of the names.
func (v Verbs) MarshalJSONTo(out *jsontext.Encoder) error { return json.MarshalEncode(out, v.Words()) }

// UnmarshalJSONFrom reads such a list.
func (v *Verbs) UnmarshalJSONFrom(in *jsontext.Decoder) error {
	var words []string
	err := json.UnmarshalDecode(in, &words)
	if err == nil {
		*v, err = ParseVerbs(words)
	}
	return err
}

// ParseVerbs reads names of verbs, in any letter case.
func ParseVerbs(words []string) (Verbs, error) {
	var set Verbs
	for _, word := range words {
		i := slices.Index(verbNames, strings.ToLower(strings.TrimSpace(word)))
		if i < 0 {
			return 0, fmt.Errorf("%q is not a verb; the verbs are %s", word, strings.Join(verbNames, ", "))
		}
		set |= 1 << i
	}
	return set, nil
}
