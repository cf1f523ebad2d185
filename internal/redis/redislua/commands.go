package redislua

import (
	"slices"
	"strings"

	"github.com/yuin/gopher-lua/ast"
	"github.com/yuin/gopher-lua/parse"
)

// commandsIn returns the names of the commands that a script calls, in upper case. It returns nil
// unless every use of the module redis is a direct call with a literal name, as in
// redis.call("get", key), or the use of another of its members.
func commandsIn(text string) []string {
	scanner, lexer := parse.NewScanner(strings.NewReader(withoutShebang(text)), "script"), new(parse.Lexer)
	next := func() ast.Token {
		token, err := scanner.Scan(lexer)
		if err != nil {
			return ast.Token{Type: parse.EOF} // cannot happen, because the script has been parsed
		}
		return token
	}
	var names []string
	for token := next(); token.Type != parse.EOF; token = next() {
		if token.Type != parse.TIdent || token.Str != "redis" {
			continue
		}
		dot, member := next(), next()
		if dot.Type != '.' {
			return nil
		}
		if member.Str != "call" && member.Str != "pcall" {
			continue
		}
		open, name, after := next(), next(), next()
		if open.Type != '(' || name.Type != parse.TString || after.Type != ',' && after.Type != ')' {
			return nil
		}
		names = append(names, strings.ToUpper(name.Str))
	}
	slices.Sort(names)
	return slices.Compact(names)
}
