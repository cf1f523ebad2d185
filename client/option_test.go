package client_test

import (
	"context"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
)

// optionSample is one use of an option, with the effects that no other option may undo.
type optionSample struct {
	call    string // the option's name, followed by its arguments in parentheses
	option  client.Option
	keys    []string // the keys that the option locks
	invalid bool
}

func (s optionSample) name() string {
	name, _, _ := strings.Cut(s.call, "(")
	return name
}

var optionSamples = []optionSample{
	{call: "AtLeast(1ms)", option: client.AtLeast(time.Millisecond)},
	{call: "AtLeast(-1)", option: client.AtLeast(-1), invalid: true},
	{call: "Bind()", option: client.Bind()},
	{call: "CatchUp(1h)", option: client.CatchUp(time.Hour)},
	{call: "Exp(1m)", option: client.Exp(time.Minute)},
	{call: "Exp(-1)", option: client.Exp(-1), invalid: true},
	{call: "LateAfter(1h)", option: client.LateAfter(time.Hour)},
	{call: "Linger(1m)", option: client.Linger(time.Minute)},
	{call: "Note(text)", option: client.Note("text")},
	{call: "Path(a/, one)", option: client.Path("a/", "one"), keys: []string{"a/one", "a/"}},
	{call: "Path(a, two)", option: client.Path("a", "two"), keys: []string{"a/two", "a/"}},
	{call: "Path(/, one)", option: client.Path("/", "one"), keys: []string{"/one", "/"}},
	{call: "Path(a/, ..)", option: client.Path("a/", ".."), invalid: true},
	{call: "Path(a/)", option: client.Path("a/"), invalid: true},
	{call: "Path(, one)", option: client.Path("", "one"), invalid: true},
	{call: "Patience(0)", option: client.Patience(0)},
	{call: "TimeLimit(1h)", option: client.TimeLimit(time.Hour)},
	{call: "TimeLimit(0)", option: client.TimeLimit(0), invalid: true},
	{call: "UID(me)", option: client.UID("me")},
	{call: "UID(NUL)", option: client.UID("\x00"), invalid: true},
	{call: "UntilUnlock()", option: client.UntilUnlock()},
	{call: "Wait(0)", option: client.Wait(0)},
	{call: "Wait(-1h)", option: client.Wait(-time.Hour), invalid: true},
	{call: "Within(outer)", option: client.Within("outer")},
	{call: "Within(NUL)", option: client.Within("\x00"), invalid: true},
}

// isInvalidPair reports whether a request with these two options must be rejected.
func isInvalidPair(first, second optionSample, isElection bool) bool {
	names := []string{first.name(), second.name()}
	if slices.Contains(names, "Path") && slices.Contains(names, "UID") || isElection && slices.Contains(names, "TimeLimit") {
		return true
	}
	// These options set a single value, and only the last value is used and validated.
	replaced := names[0] == names[1] && slices.Contains([]string{"Exp", "TimeLimit", "UID", "Wait"}, names[0])
	return second.invalid || first.invalid && !replaced
}

func TestRepeatedAndReorderedOptionsKeepTheirKeysAndErrors(t *testing.T) {
	type call func(context.Context, *client.Client, []client.Option) (*client.Held, error)
	for name, lock := range map[string]call{
		"Hold": func(ctx context.Context, c *client.Client, options []client.Option) (*client.Held, error) {
			return c.Hold(ctx, holdfast.Keys("x"), options...)
		},
		"Campaign": func(ctx context.Context, c *client.Client, options []client.Option) (*client.Held, error) {
			return c.Election("x", options...).Campaign(ctx)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, w *world) {
				for _, first := range optionSamples {
					for _, second := range optionSamples {
						held, err := lock(t.Context(), w.client, []client.Option{first.option, second.option})
						w.checkOptionPair(first, second, name == "Campaign", held, err)
						held.Unlock(t.Context())
						time.Sleep(time.Second) // the period of AtLeast ends
					}
				}
			})
		})
	}
}

// checkOptionPair checks the result of a request for the key x with two options.
func (w *world) checkOptionPair(first, second optionSample, isElection bool, held *client.Held, err error) {
	w.t.Helper()
	switch {
	case isInvalidPair(first, second, isElection):
		if holdfast.ErrorCode(err) != holdfast.CodeInvalid {
			w.t.Errorf("%s, %s: got %v, want %s", first.call, second.call, err, holdfast.CodeInvalid)
		}
	case err != nil:
		w.t.Errorf("%s, %s: got %v, want a lock", first.call, second.call, err)
	default:
		for _, key := range slices.Concat([]string{"x"}, first.keys, second.keys) {
			if got := w.holderOf(key); got != held.UID() {
				w.t.Errorf("%s, %s: %s is held by %q, want %q", first.call, second.call, key, got, held.UID())
			}
		}
	}
}

func TestEveryOptionHasASample(t *testing.T) {
	paths, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	var declared, sampled []string
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, declaration := range file.Decls {
			f, ok := declaration.(*ast.FuncDecl)
			if ok && f.Type.Results != nil && types.ExprString(f.Type.Results.List[0].Type) == "Option" {
				declared = append(declared, f.Name.Name)
			}
		}
	}
	for _, sample := range optionSamples {
		sampled = append(sampled, sample.name())
	}
	slices.Sort(declared)
	slices.Sort(sampled)
	if sampled = slices.Compact(sampled); !slices.Equal(sampled, declared) {
		t.Errorf("optionSamples covers %q, want %q", sampled, declared)
	}
}

func TestWithinOptionsAddUp(t *testing.T) {
	withScript(t, "a", []line{isGranted}, func(t *testing.T, c *client.Client, s *script) {
		held, err := c.Hold(t.Context(), holdfast.Keys("x"),
			client.Wait(0), client.Within("inner"), client.Within("outer", "inner"), client.Within())
		if err != nil {
			t.Fatal(err)
		}
		defer held.Unlock(t.Context())
		if got, want := s.locks(t)[0].Within, []string{"inner", "outer"}; !slices.Equal(got, want) {
			t.Errorf("the request is within %q, want %q", got, want)
		}
	})
}
