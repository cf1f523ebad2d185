package auth

import (
	"fmt"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// Verbs is a set of permissions. The auth file calls each permission a verb.
type Verbs uint8

// Admin and Metrics apply to the whole service. The other verbs apply to keys.
const (
	Lock    Verbs = 1 << iota // lock, unlock, extend
	Check                     // check whether a key is held
	List                      // see holders and waiters
	Watch                     // watch events
	Force                     // force-release other owners' holds
	Admin                     // take backups and manage the cluster
	Metrics                   // read the metrics

	serviceVerbs = Admin | Metrics
)

// verbNames lists the names of the verbs in bit order.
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

// MarshalJSONTo encodes v as an array of verb names.
func (v Verbs) MarshalJSONTo(out *jsontext.Encoder) error { return json.MarshalEncode(out, v.Words()) }

// UnmarshalJSONFrom decodes an array of verb names.
func (v *Verbs) UnmarshalJSONFrom(in *jsontext.Decoder) error {
	var words []string
	err := json.UnmarshalDecode(in, &words)
	if err == nil {
		*v, err = ParseVerbs(words)
	}
	return err
}

// ParseVerbs parses verb names, ignoring case.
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
