package main

import (
	"net"
	"regexp"
	"strconv"
	"testing"

	"holdfast"
	"holdfast/client"
	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/internal/http/api"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/locks/history"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/stores/redisstore"
)

// The help of a flag takes its default from the tag, with ${default}. This test compares the defaults that cannot be in a tag,
// since the program must see whether the flag is set.
func TestHelpHasTheDefaultsOfTheProgram(t *testing.T) {
	constants := map[string]string{
		"max-body":       strconv.Itoa(api.MaxBody),
		"max-keys":       strconv.Itoa(holdfast.MaxKeys),
		"max-key-length": strconv.Itoa(holdfast.MaxKey),
		"max-history":    strconv.Itoa(history.DefaultLimit),
		"max-header":     strconv.Itoa(httpserver.DefaultHeaderBytes),
		"redis-host":     redisstore.DefaultHost,
		"redis-port":     strconv.Itoa(redisstore.DefaultPort),
		"redis-prefix":   redisstore.DefaultPrefix,
		"server":         client.DefaultServer,
	}
	inHelp := regexp.MustCompile(`\(default ([^;:)]\S*)\)`)
	ofVariable := map[string]string{}
	for _, command := range program(t).Leaves(false) {
		for _, flag := range command.Flags {
			want := flag.Default
			if want == "" {
				want = constants[flag.Name]
			}
			if found := inHelp.FindStringSubmatch(flag.Help); found != nil && found[1] != want {
				t.Errorf("the help of %s --%s has the default %s, want %q", command.Name, flag.Name, found[1], want)
			}
			if name := flag.Tag.Get(settings.VariableTag); name != "" {
				if other, known := ofVariable[name]; known && other != flag.Default {
					t.Errorf("two commands have the defaults %q and %q for %s", other, flag.Default, name)
				}
				ofVariable[name] = flag.Default
			}
		}
	}
	if places := storeapi.DefaultGracePeriod.String(); ofVariable["KEEP_PLACES"] != places {
		t.Errorf("the default of --keep-places is %s, and stores use %s", ofVariable["KEEP_PLACES"], places)
	}
	if server := "http://" + net.JoinHostPort(ofVariable["HOST"], ofVariable["PORT"]); server != client.DefaultServer {
		t.Errorf("clients use %s by default, and the server is at %s", client.DefaultServer, server)
	}
}
