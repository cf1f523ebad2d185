package redisstore

import (
	"flag"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/redistest"
)

// checkDefaultScripts makes every store of this package's tests run its scripts with checkSaved.
// Benchmarks run the unchanged scripts, because the check takes time.
func checkDefaultScripts() {
	if flag.Lookup("test.bench").Value.String() == "" {
		defaultScripts = sync.OnceValue(func() *scripts { return newScripts(checkSaved) })
	}
}

// findUnsaved defines the Lua function unsaved, which names the first difference between Redis and
// the state that the script has in memory.
const findUnsaved = `
local published = 0
function unsaved()
  if events and #events ~= published then return 'events' end
  if last and last ~= tonumber(call('GET', P .. 'last')) then return 'the counter' end
  local cached = keys
  keys = {}
  for name, k in pairs(cached) do
    local stored = key(name)
    for _, field in ipairs({'n', 'extra', 'queued', 'limited'}) do
      if k[field] ~= stored[field] then return field .. ' of ' .. name end
    end
    for uid, h in pairs(k.held) do
      local s, member = hold(stored, uid), name .. '\0' .. uid
      if (h and encodeHold(h)) ~= (s and encodeHold(s))
        or tonumber(call('ZSCORE', P .. 'old', member)) ~= (h and h.old and h.deadline or nil)
        or tonumber(call('ZSCORE', P .. 'young', member)) ~= (h and not h.old and h.deadline or nil) then
        return 'the hold of ' .. uid .. ' on ' .. name
      end
    end
  end
end
`

const finishHeader = "local function finish()\n"

var defineUnsaved = editing(scriptEdit{"keys", finishHeader, findUnsaved + finishHeader + "published = events and #events\n"})

// logUnsaved fails the test even if it ignores the script's error, as it does for a heartbeat.
const logUnsaved = "redis.log(redis.LOG_WARNING, '" + redistest.FailureMarker + " a script has not saved ' .. what)\n"

// checkSaved makes a script fail with UNSAVED if, on any exit, Redis differs from what the script
// has in memory. That happens if the script omits finish(), or changes a hold without putHold.
func checkSaved(source string) string {
	edited := defineUnsaved(source)
	if edited == source { // without keys.lua, a script writes directly to Redis
		return source
	}
	return "local unsaved\nlocal reply = (function()\n" + edited + `
end)()
local what = unsaved and unsaved()
if not what then return reply end
` + logUnsaved + "return redis.error_reply('UNSAVED ' .. what)\n"
}

// checkedScripts returns the scripts with an edit and with checkSaved.
func checkedScripts(edit func(source string) string) *scripts {
	return newScripts(func(source string) string { return checkSaved(edit(source)) })
}

func TestUnsavedChangesAreDetected(t *testing.T) {
	t.Parallel()
	for name, omission := range map[string]scriptEdit{
		"finish":  {"extend", "finish()\nreturn answer", "return answer"},
		"putHold": {"settle", "putHold(k, h)\n  emitHold('extended'", "emitHold('extended'"},
	} {
		t.Run(name, func(t *testing.T) {
			omit := editing(omission)
			s := withoutBackground(t, redistest.Start(t), newScripts(func(source string) string {
				return strings.Replace(checkSaved(omit(source)), logUnsaved, "", 1)
			}), "here")
			token := lock(t, s, "first", "k", time.Minute)
			_, err := s.Extend(t.Context(), holdfast.ExtendRequest{UID: "first", Tokens: []holdfast.Token{token}, Exp: time.Hour})
			if want := "UNSAVED the hold of first on k"; err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want an error with %q", err, want)
			}
		})
	}
}
