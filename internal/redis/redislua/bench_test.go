package redislua

import "testing"

// BenchmarkRunaway measures how long scripts run until they reach maxSteps. If work is charged in
// proportion to its cost, a search takes about as long as ordinary statements.
func BenchmarkRunaway(b *testing.B) {
	for name, text := range map[string]string{
		"arithmetic":   `local n = 0 while true do n = n + 1 end`,
		"calls":        `local t = {} while true do t.name = string.sub("job:import", 5) .. "!" end`,
		"key names":    `while true do ("FileStoreManager:paths:write:0cc175b9c0f1b6a831c399e269772661"):match("(%a+):(%w+)$") end`,
		"backtracking": `return ("a"):rep(60):find("a*a*a*a*a*a*b")`,
		"long runs":    `return ("a"):rep(60000):find("%w*%w*%w*b")`,
		"long sets":    `return ("a"):rep(60000):find("[" .. ("b"):rep(60) .. "a]*b")`,
		"long literal": `return ("a"):rep(60000):find(("[" .. ("b"):rep(60) .. "a]"):rep(60) .. "b")`,
		"frontiers":    `return ("a "):rep(30000):find(("%f[a]"):rep(10000) .. "b")`,
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				run(text)
			}
		})
	}
}
