package wire

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"holdfast"
)

func decodeLock(body string) (holdfast.LockRequest, error) {
	r, err := Decode([]byte(body), LockFields)
	if err != nil {
		return holdfast.LockRequest{}, err
	}
	return r.Lock()
}

func decodeUnlock(body string) (holdfast.UnlockRequest, error) {
	r, err := Decode([]byte(body), UnlockFields)
	if err != nil {
		return holdfast.UnlockRequest{}, err
	}
	return r.Unlock()
}

func decodeExtend(body string) (holdfast.ExtendRequest, error) {
	r, err := Decode([]byte(body), ExtendFields)
	if err != nil {
		return holdfast.ExtendRequest{}, err
	}
	return r.Extend()
}

func decodeCheck(body string) ([]string, error) {
	r, err := Decode([]byte(body), CheckFields)
	if err != nil {
		return nil, err
	}
	return r.Check()
}

func TestDecodeLock(t *testing.T) {
	shared := func(key string, limit int) holdfast.Ask {
		return holdfast.Ask{Key: key, Mode: holdfast.Shared, Limit: limit}
	}
	exclusive := func(key string) holdfast.Ask { return holdfast.Ask{Key: key} }
	asks := func(asks ...holdfast.Ask) holdfast.LockRequest {
		return holdfast.LockRequest{UID: "u", Keys: asks}
	}
	for _, test := range []struct {
		name, body string
		want       holdfast.LockRequest
	}{
		{"one key", `{"uid":"u","keys":"a"}`, asks(exclusive("a"))},
		{"an array of one", `{"uid":"u","keys":["a"]}`, asks(exclusive("a"))},
		{"two keys in order", `{"uid":"u","keys":["b","a"]}`, asks(exclusive("b"), exclusive("a"))},
		{"an object", `{"uid":"u","keys":[{"key":"a"}]}`, asks(exclusive("a"))},
		{"an object that says exclusive", `{"uid":"u","keys":[{"key":"a","mode":"exclusive"}]}`, asks(exclusive("a"))},
		{"no keys to which a limit goes", `{"uid":"u","keys":[],"mode":"shared","limit":3}`, holdfast.LockRequest{UID: "u", Keys: []holdfast.Ask{}}},
		{"an object of its own mode", `{"uid":"u","keys":[{"key":"a","mode":"shared","limit":3},"b"]}`,
			asks(shared("a", 3), exclusive("b"))},
		{"mode for all", `{"uid":"u","keys":["a","b"],"mode":"shared"}`, asks(shared("a", 0), shared("b", 0))},
		{"mode in front of the keys", `{"mode":"shared","keys":["a"],"uid":"u"}`, asks(shared("a", 0))},
		{"mode for those that say none", `{"uid":"u","keys":[{"key":"a","mode":"exclusive"},"b"],"mode":"shared"}`,
			asks(exclusive("a"), shared("b", 0))},
		{"limit for all", `{"uid":"u","keys":["a","b"],"mode":"shared","limit":2}`, asks(shared("a", 2), shared("b", 2))},
		{"limit for those that say none", `{"uid":"u","keys":[{"key":"a","limit":7},"b"],"mode":"shared","limit":2}`,
			asks(shared("a", 7), shared("b", 2))},
		{"limit not for one that says exclusive", `{"uid":"u","keys":[{"key":"a","mode":"exclusive"},"b"],"mode":"shared","limit":2}`,
			asks(exclusive("a"), shared("b", 2))},
		{"limit for one that says shared itself", `{"uid":"u","keys":[{"key":"a","mode":"shared"}],"limit":2}`, asks(shared("a", 2))},
		{"durations and a note", `{"uid":"u","keys":"a","exp":1500,"wait":20,"note":"why"}`, holdfast.LockRequest{
			UID: "u", Keys: holdfast.Keys("a"), Exp: 1500 * time.Millisecond, Wait: 20 * time.Millisecond, Note: "why"}},
		{"no wait", `{"uid":"u","keys":"a","wait":0}`, asks(exclusive("a"))},
		{"whole numbers as doubles", `{"uid":"u","keys":"a","exp":5000.0,"wait":5e3}`, holdfast.LockRequest{
			UID: "u", Keys: holdfast.Keys("a"), Exp: 5 * time.Second, Wait: 5 * time.Second}},
		{"optional fields that are null", `{"uid":"u","keys":"a","exp":null,"wait":null,"mode":null,"limit":null,"note":null}`, asks(exclusive("a"))},
		{"optional fields of a key that are null", `{"uid":"u","keys":[{"key":"a","mode":null,"limit":null}]}`, asks(exclusive("a"))},
		{"null for the fields of other calls", `{"uid":"u","keys":"a","tokens":null}`, asks(exclusive("a"))},
		{"a byte-order mark", "\ufeff" + `{"uid":"u","keys":"a"}`, asks(exclusive("a"))},
		{"outer uids", `{"uid":"u","keys":"a","within":["v","w"]}`, holdfast.LockRequest{
			UID: "u", Keys: holdfast.Keys("a"), Within: []string{"v", "w"}}},
		{"no outer uids", `{"uid":"u","keys":"a","within":[]}`, asks(exclusive("a"))},
		{"an empty note", `{"uid":"u","keys":"a","note":""}`, asks(exclusive("a"))},
		{"escapes", `{"u\u0069d":"\u0075","keys":["\u00e9\"\\\/\ud83d\ude00"]}`, asks(exclusive(`é"\/😀`))},
		{"space around", " \r\n\t{ \"uid\" : \"u\" , \"keys\" : \"a\" } \n", asks(exclusive("a"))},
	} {
		t.Run(test.name, func(t *testing.T) {
			got, err := decodeLock(test.body)
			if err != nil {
				t.Fatal(err)
			}
			if !reflect.DeepEqual(got, test.want) {
				t.Errorf("got  %+v\nwant %+v", got, test.want)
			}
		})
	}
}

func TestDecodeOtherRequests(t *testing.T) {
	tokens := []holdfast.Token{{Key: "a", Version: 7}, {Key: "b", Version: holdfast.VersionEnd - 1}}
	written := `[{"key":"a","version":7},{"version":9007199254740991,"key":"b"}]`

	unlock, err := decodeUnlock(`{"uid":"u","tokens":` + written + `}`)
	if want := (holdfast.UnlockRequest{UID: "u", Tokens: tokens}); err != nil || !reflect.DeepEqual(unlock, want) {
		t.Errorf("unlock: got %+v, %v; want %+v", unlock, err, want)
	}
	extend, err := decodeExtend(`{"uid":"u","tokens":` + written + `,"exp":5}`)
	if want := (holdfast.ExtendRequest{UID: "u", Tokens: tokens, Exp: 5 * time.Millisecond}); err != nil || !reflect.DeepEqual(extend, want) {
		t.Errorf("extend: got %+v, %v; want %+v", extend, err, want)
	}
	// Programs whose JSON library rounds numbers send strings. A node forwards numbers, since the
	// leader may accept only numbers.
	quoted, err := decodeUnlock(`{"uid":"u","tokens":[{"key":"a","version":"7"},{"key":"b","version":"9007199254740991"}]}`)
	if err != nil || !reflect.DeepEqual(quoted, unlock) {
		t.Errorf("unlock with strings: got %+v, %v; want %+v", quoted, err, unlock)
	}
	if forwarded := string(AppendUnlock(nil, quoted)); !strings.Contains(forwarded, `"version":9007199254740991`) {
		t.Errorf("forwarded as %s, want numbers", forwarded)
	}
	all, err := decodeExtend(`{"uid":"u"}`)
	if err != nil || all.Tokens != nil || all.Exp != 0 {
		t.Errorf("extend everything: got %+v, %v", all, err)
	}
	if again, err := decodeExtend(`{"uid":"u","tokens":null,"exp":null}`); err != nil || !reflect.DeepEqual(again, all) {
		t.Errorf("extend everything, with nulls: got %+v, %v", again, err)
	}
	for _, body := range []string{`{"keys":"a"}`, `{"keys":["a"]}`} {
		keys, err := decodeCheck(body)
		if want := []string{"a"}; err != nil || !reflect.DeepEqual(keys, want) {
			t.Errorf("check %s: got %q, %v", body, keys, err)
		}
	}
}

// Every error message names the field, or the position of the error in the body.
func TestErrorNamesTheField(t *testing.T) {
	const exp = "exp: must be a whole number of milliseconds from 1 to 86400000"
	const wait = "wait: must be a whole number of milliseconds from 0 to 86400000"
	const version = "tokens[0].version: must be a whole number from 0 to 9007199254740991"
	lock := func(body string) error { _, err := decodeLock(body); return err }
	unlock := func(body string) error { _, err := decodeUnlock(body); return err }
	extend := func(body string) error { _, err := decodeExtend(body); return err }
	check := func(body string) error { _, err := decodeCheck(body); return err }
	with := func(member string) string { return `{"uid":"u","keys":"a",` + member + `}` }
	token := func(token string) string { return `{"uid":"u","tokens":[` + token + `]}` }

	for _, test := range []struct {
		name   string
		decode func(string) error
		body   string
		want   string
	}{
		{"nothing", lock, ``, "body: is empty; a JSON object is needed"},
		{"only space", lock, " \n", "body: is empty; a JSON object is needed"},
		{"null", lock, `null`, "body: must be a JSON object, not null"},
		{"an array", lock, `[]`, "body: must be a JSON object, not an array"},
		{"a string", lock, `"lock"`, `body: must be a JSON object, not "lock"`},
		{"not JSON", lock, `uid=u&keys=a`, "body: broken JSON at byte 0: invalid character 'u' at start of value"},
		{"cut off", lock, `{"uid":"u","ke`, "body: broken JSON at byte 14"},
		{"cut off in a value", lock, `{"uid":"u`, `body: broken JSON at byte 9 (in "uid")`},
		{"a comma too many", lock, `{"uid":"u","keys":["a",]}`, `body: broken JSON at byte 22 (in "keys"): invalid character ','`},
		{"a comma at the end", lock, `{"uid":"u","keys":"a",}`, "body: broken JSON at byte 21: invalid character ','"},
		{"no comma", lock, `{"uid":"u" "keys":"a"}`, "body: broken JSON at byte 11"},
		{"no colon", lock, `{"uid" "u"}`, "body: broken JSON at byte 7"},
		{"single quotes", lock, `{'uid':'u'}`, "body: broken JSON at byte 1"},
		{"a comment", lock, `{/**/"uid":"u"}`, "body: broken JSON at byte 1"},
		{"a name that is not a string", lock, `{1:2}`, "body: broken JSON at byte 1"},
		{"NaN", lock, with(`"exp":NaN`), `body: broken JSON at byte 28 (in "exp"): invalid character 'N' at start of value`},
		{"Infinity", lock, with(`"exp":Infinity`), `body: broken JSON at byte 28 (in "exp")`},
		{"trailing garbage", lock, `{"uid":"u","keys":"a"}x`, "body: unexpected data after the JSON object at byte 22"},
		{"a second object", lock, `{"uid":"u","keys":"a"} {}`, "body: unexpected data after the JSON object"},
		{"invalid UTF-8", lock, "{\"uid\":\"u\xff\",\"keys\":\"a\"}", `body: broken JSON at byte 9 (in "uid"): invalid UTF-8`},
		{"half a surrogate pair", lock, `{"uid":"\ud800","keys":"a"}`, `body: broken JSON at byte 8 (in "uid")`},
		{"a raw control character", lock, "{\"uid\":\"u\n\",\"keys\":\"a\"}", `body: broken JSON at byte 9 (in "uid")`},
		{"UTF-16LE", lock, "\xff\xfe{\x00}\x00", "body: is encoded as UTF-16"},
		{"UTF-16BE without a mark", lock, "\x00{\x00}", "body: is encoded as UTF-16"},
		{"UTF-16 of which a shell has dropped the NUL bytes", lock, "\xff\xfe{}", "body: is encoded as UTF-16"},
		{"two byte-order marks", lock, "\ufeff\ufeff{}", "body: broken JSON at byte 0"},

		{"an unknown field", lock, with(`"expp":5`), `unknown field "expp"`},
		{"a field of another service", lock, with(`"ttl":5`), `unknown field "ttl"; did you mean "exp"?`},
		{"another case", lock, with(`"Exp":5`), `unknown field "Exp"; it is written "exp"`},
		{"another case in a token", unlock, token(`{"Key":"a","version":1}`), `tokens[0]: unknown field "Key"; it is written "key"`},
		{"an unknown field that is null", lock, with(`"expp":null`), `unknown field "expp"`},
		{"a field of another call", lock, with(`"tokens":[]`), `unknown field "tokens"`},
		{"a long unknown field", lock, `{"` + strings.Repeat("x", 1000) + `":1}`, `unknown field "` + strings.Repeat("x", 64) + `…"`},
		{"unknown in a key", lock, `{"uid":"u","keys":[{"key":"a","wait":5}]}`, `keys[0]: unknown field "wait"`},
		{"unknown in a token", unlock, token(`{"key":"a","version":1,"uid":"u"}`), `tokens[0]: unknown field "uid"`},
		{"wait for an unlock", unlock, `{"uid":"u","tokens":[],"wait":5}`, `unknown field "wait"`},
		{"uid for a check", check, `{"uid":"u","keys":"a"}`, `unknown field "uid"`},
		{"wait for an extend", extend, `{"uid":"u","wait":5}`, `unknown field "wait"`},

		{"uid twice", lock, `{"uid":"u","keys":"a","uid":"v"}`, `field "uid" is given twice`},
		{"uid twice, escaped", lock, `{"uid":"u","keys":"a","\u0075id":"v"}`, `field "uid" is given twice`},
		{"key twice", lock, `{"uid":"u","keys":[{"key":"a","key":"b"}]}`, `field "keys[0].key" is given twice`},

		{"no uid", lock, `{"keys":"a"}`, "uid: is missing"},
		{"no keys", lock, `{"uid":"u"}`, "keys: is missing"},
		{"nothing in it", lock, `{}`, "uid: is missing"},
		{"uid null", lock, `{"uid":null,"keys":"a"}`, "uid: is missing"},
		{"uid a number", lock, `{"uid":7,"keys":"a"}`, "uid: must be a string, not 7"},
		{"keys null", lock, `{"uid":"u","keys":null}`, "keys: is missing"},
		{"keys a number", lock, `{"uid":"u","keys":1}`, "keys: must be a string or an array, not 1"},
		{"keys an object", lock, `{"uid":"u","keys":{"key":"a"}}`, "keys: must be a string or an array, not an object"},
		{"a key null", lock, `{"uid":"u","keys":["a",null]}`, "keys[1]: must be a string or an object, not null"},
		{"a key an array", lock, `{"uid":"u","keys":["a",["b"]]}`, "keys[1]: must be a string or an object, not an array"},
		{"a key without key", lock, `{"uid":"u","keys":[{"mode":"shared"}]}`, "keys[0].key: is missing"},
		{"a key with key null", lock, `{"uid":"u","keys":[{"key":null}]}`, "keys[0].key: is missing"},
		{"a key of another mode", lock, `{"uid":"u","keys":[{"key":"a","mode":"x"}]}`, `keys[0].mode: must be "exclusive" or "shared", not "x"`},
		{"a key with limit 0", lock, `{"uid":"u","keys":[{"key":"a","mode":"shared","limit":0}]}`, "keys[0].limit: must be a whole number from 1 to 1000000, not 0"},

		{"exp 0", lock, with(`"exp":0`), exp + ", not 0"},
		{"exp -0", lock, with(`"exp":-0`), exp + ", not -0"},
		{"exp negative", lock, with(`"exp":-1`), exp + ", not -1"},
		{"exp fractional", lock, with(`"exp":5000.5`), exp + ", not 5000.5"},
		{"exp fractional with an exponent", lock, with(`"exp":5000.5e0`), exp + ", not 5000.5e0"},
		{"exp too long", lock, with(`"exp":86400001`), exp + ", not 86400001"},
		{"exp beyond 64 bits", lock, with(`"exp":18446744073709551617`), exp + ", not 18446744073709551617"},
		{"exp in many digits", lock, with(`"exp":` + strings.Repeat("9", 5000)), exp + ", not " + strings.Repeat("9", 64) + "…"},
		{"exp a string", lock, with(`"exp":"1000"`), exp + `, not "1000"`},
		{"exp true", lock, with(`"exp":true`), exp + ", not true"},
		{"exp an object", lock, with(`"exp":{"ms":1}`), exp + ", not an object"},
		{"exp of an extend", extend, `{"uid":"u","exp":0}`, exp + ", not 0"},
		{"wait negative", lock, with(`"wait":-1`), wait + ", not -1"},
		{"wait too long", lock, with(`"wait":86400001`), wait + ", not 86400001"},
		{"mode unknown", lock, with(`"mode":"read"`), `mode: must be "exclusive" or "shared", not "read"`},
		{"mode empty", lock, with(`"mode":""`), `mode: must be "exclusive" or "shared", not ""`},
		{"limit 0", lock, with(`"mode":"shared","limit":0`), "limit: must be a whole number from 1 to 1000000, not 0"},
		{"limit too high", lock, with(`"mode":"shared","limit":1000001`), "limit: must be a whole number from 1 to 1000000, not 1000001"},
		{"limit fractional", lock, with(`"mode":"shared","limit":1.5`), "limit: must be a whole number from 1 to 1000000, not 1.5"},
		{"limit without a shared key", lock, `{"uid":"u","keys":[{"key":"a","mode":"exclusive"}],"limit":2}`, `limit: requires mode "shared"`},
		{"within a string", lock, with(`"within":"v"`), `within: must be an array of uids, not "v"`},
		{"within a number", lock, with(`"within":["v",7]`), "within[1]: must be a string, not 7"},
		{"note an array", lock, with(`"note":["a"]`), "note: must be a string, not an array"},

		{"no tokens", unlock, `{"uid":"u"}`, "tokens: is missing"},
		{"tokens null", unlock, `{"uid":"u","tokens":null}`, "tokens: is missing"},
		{"tokens an object", unlock, `{"uid":"u","tokens":{"key":"a","version":1}}`, "tokens: must be an array, not an object"},
		{"a token a string", unlock, token(`"a"`), `tokens[0]: must be an object with key and version, not "a"`},
		{"a token null", unlock, token(`null`), "tokens[0]: must be an object with key and version, not null"},
		{"a token without key", unlock, token(`{"version":1}`), "tokens[0].key: is missing"},
		{"a token without version", unlock, token(`{"key":"a"}`), "tokens[0].version: is missing"},
		{"version an empty string", unlock, token(`{"key":"a","version":""}`), version + `, not ""`},
		{"version a word", unlock, token(`{"key":"a","version":"new"}`), version + `, not "new"`},
		{"version a string with a sign", unlock, token(`{"key":"a","version":"+1"}`), version + `, not "+1"`},
		{"version too high as a string", unlock, token(`{"key":"a","version":"9007199254740992"}`), version + `, not "9007199254740992"`},
		{"version a string with an exponent", unlock, token(`{"key":"a","version":"1.797629474596154E15"}`), version + `, not "1.797629474596154E15"`},
		{"version a rounded string", unlock, token(`{"key":"a","version":"1.7976294745962e+15"}`),
			`tokens[0].version: "1.7976294745962e+15" seems to be rounded: versions have 16 digits`},
		{"version negative", unlock, token(`{"key":"a","version":-1}`), version + ", not -1"},
		{"version one too high as a double", unlock, token(`{"key":"a","version":9.007199254740992E15}`), version + ", not 9.007199254740992E15"},
		{"version with a fraction", unlock, token(`{"key":"a","version":1.7976294745961541E15}`), version + ", not 1.7976294745961541E15"},
		{"version too high", unlock, token(`{"key":"a","version":9007199254740992}`), version + ", not 9007199254740992"},
		{"no token to extend", extend, `{"uid":"u","tokens":[]}`, "tokens: at least one token is needed; leave the field out"},
		{"extend without a uid", extend, `{}`, "uid: is missing"},
		{"check without keys", check, `{}`, "keys: is missing"},
		{"a check of a mode", check, `{"keys":[{"key":"a"}]}`, "keys: must be a string or an array of strings"},
	} {
		t.Run(test.name, func(t *testing.T) {
			err := test.decode(test.body)
			if err == nil {
				t.Fatal("accepted")
			}
			refusal, ok := err.(*holdfast.Error)
			if !ok || refusal.Code != holdfast.CodeInvalid {
				t.Fatalf("got %#v", err)
			}
			if !strings.HasPrefix(refusal.Message, test.want) {
				t.Errorf("got  %s\nwant %s", refusal.Message, test.want)
			}
			if len(refusal.Message) > 300 {
				t.Errorf("a message of %d bytes", len(refusal.Message))
			}
		})
	}
}

func TestNumbersUpToTheirLimitsAreAccepted(t *testing.T) {
	got, err := decodeLock(`{"uid":"u","keys":["a"],"mode":"shared","limit":1000000,"exp":86400000,"wait":86400000}`)
	if err != nil {
		t.Fatal(err)
	}
	if got.Exp != holdfast.MaxExp || got.Wait != holdfast.MaxWait || got.Keys[0].Limit != holdfast.MaxLimit {
		t.Errorf("got %+v", got)
	}
	got, err = decodeLock(`{"uid":"u","keys":["a"],"mode":"shared","limit":1,"exp":1,"wait":0}`)
	if err != nil {
		t.Fatal(err)
	}
	if got.Exp != time.Millisecond || got.Wait != 0 || got.Keys[0].Limit != 1 {
		t.Errorf("got %+v", got)
	}
}

// Readers are reused: data of a request must not appear in the next one, and a request must not
// change with its body.
func TestRequestSharesNoMemoryWithItsBody(t *testing.T) {
	body := []byte(`{"uid":"owner","keys":["first",{"key":"second"}],"note":"a \"note\""}`)
	r, err := Decode(body, LockFields)
	if err != nil {
		t.Fatal(err)
	}
	for i := range body {
		body[i] = 'x'
	}
	if _, err := Decode(body, LockFields); err == nil {
		t.Fatal("a body of x was accepted")
	}
	want := holdfast.LockRequest{UID: "owner", Keys: holdfast.Keys("first", "second"), Note: `a "note"`}
	if got, err := r.Lock(); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func BenchmarkDecodeLock(b *testing.B) {
	body := []byte(`{"uid":"worker-17","keys":["orders/4711"],"exp":30000}`)
	b.ReportAllocs()
	for b.Loop() {
		r, err := Decode(body, LockFields)
		if err == nil {
			_, err = r.Lock()
		}
		if err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkAppendGrant(b *testing.B) {
	grant := holdfast.Grant{Tokens: []holdfast.Token{{Key: "orders/4711", Version: 1_700_000_000_000_000}}, Exp: 30 * time.Second}
	buffer := make([]byte, 0, 256)
	b.ReportAllocs()
	for b.Loop() {
		buffer = AppendGrant(buffer[:0], grant)
	}
}
