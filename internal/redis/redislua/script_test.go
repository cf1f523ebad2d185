package redislua

import (
	"fmt"
	"strings"
	"testing"
)

// Scripts are kept while there is room. Those that are in use stay longest.
func TestScriptsThatAreKeptHaveALimit(t *testing.T) {
	var kept Cache
	used, err := kept.Load("return 1")
	if err != nil {
		t.Fatal(err)
	}
	for i := range 4 * maxScripts / maxScript {
		if _, err := kept.Load(fmt.Sprintf("return %d --%s", i, strings.Repeat("x", maxScript-100))); err != nil {
			t.Fatal(err)
		}
		if kept.Get(used.SHA) != used {
			t.Fatalf("after %d scripts one is lost that is in use", i)
		}
		size := 0
		for _, generation := range []map[string]*Script{kept.current, kept.previous} {
			for _, one := range generation {
				size += one.size
			}
		}
		if size > 2*maxScripts {
			t.Fatalf("%d bytes are kept", size)
		}
	}
}
