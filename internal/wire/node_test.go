package wire

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"holdfast"
)

func TestDecodeNode(t *testing.T) {
	lock := holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("a", "b"), Exp: 5 * time.Second}
	one := holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("a")}
	for _, test := range []struct {
		name, body string
		form       bool
		want       holdfast.LockRequest
	}{
		{"plain", `{"uid":"u","keys":["a","b"],"exp":5000}`, false, lock},
		{"exp as digits", `{"uid":"u","keys":["a","b"],"exp":"5000"}`, false, lock},
		{"exp as digits with blanks", `{"uid":"u","keys":["a","b"],"exp":" 5000\r\n"}`, false, lock},
		{"exp as a double", `{"uid":"u","keys":["a","b"],"exp":5000.0}`, false, lock},
		{"exp null", `{"uid":"u","keys":["a"],"exp":null}`, false, one},
		{"exp empty", `{"uid":"u","keys":["a"],"exp":""}`, false, one},
		{"one key", `{"uid":"u","keys":"a"}`, false, one},
		{"unknown fields", `{"uid":"u","id":{"x":[1,null]},"keys":"a","wait":"soon","tokens":7,"Exp":true,"key":null}`, false, one},
		{"a byte-order mark", "\ufeff" + `{"uid":"u","keys":"a"}` + "\r\n", false, one},
		{"JSON that curl sends as a form", ` {"uid":"u","keys":"a"}`, true, one},

		{"a form", "uid=u&keys=a&keys=b&exp=5000", true, lock},
		{"a form with one key", "keys=a&uid=u", true, one},
		{"a form with brackets", "uid=u&keys[]=a&keys%5B%5D=b&exp=5e3", true, lock},
		{"a form with indexes", "uid=u&keys[0]=a&keys[1]=b&exp=+5000+", true, lock},
		{"a form with unknown fields", "uid=u&keys=a&wait=x&uid[x]=v&tokens&&=", true, one},
		{"a form without an exp", "uid=u&keys=a&exp=", true, one},
		{"a form from a file", "\ufeffuid=u&keys=a\r\n", true, one},
		{"a form with escapes", "uid=u&keys=%C3%A9%26=+b", true, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("é&= b")}},
	} {
		r, err := DecodeNode([]byte(test.body), OpLock, test.form)
		if err != nil {
			t.Errorf("%s: %v", test.name, err)
			continue
		}
		if got, err := r.Lock(); err != nil || !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: got %+v, %v", test.name, got, err)
		}
	}

	unlock := holdfast.UnlockRequest{UID: "u", Tokens: []holdfast.Token{{Key: "a", Version: 1797629474596154}, {Key: "b", Version: 7}}}
	for _, body := range []string{
		`{"uid":"u","keys":[{"key":"a","version":1797629474596154},{"key":"b","version":7}]}`,
		`{"keys":[{"version":1.797629474596154E15,"key":"a","exp":3},{"key":"b","version":"7"}],"uid":"u","tokens":[]}`,
	} {
		r, err := DecodeNode([]byte(body), OpUnlock, false)
		if got, _ := r.Unlock(); err != nil || !reflect.DeepEqual(got, unlock) {
			t.Errorf("%s: got %+v, %v", body, got, err)
		}
	}
	for _, test := range []struct {
		body string
		form bool
	}{{`{"keys":["a","b"],"uid":7}`, false}, {"keys=a&keys=b&uid=x&uid=y", true}} {
		r, err := DecodeNode([]byte(test.body), OpCheck, test.form)
		if got, _ := r.Check(); err != nil || !reflect.DeepEqual(got, []string{"a", "b"}) {
			t.Errorf("%s: got %q, %v", test.body, got, err)
		}
	}
}

func TestMalformedNodeRequestErrorNamesTheField(t *testing.T) {
	const exp = "exp: must be a whole number of milliseconds from 1 to 86400000, not "
	for _, test := range []struct {
		op         Op
		form       bool
		body, want string
	}{
		{OpLock, false, ``, "body: is empty"},
		{OpLock, false, `[]`, "body: must be a JSON object"},
		{OpLock, false, `uid=u&keys=a`, "body: broken JSON at byte 0"},
		{OpLock, false, `{"uid":"u","keys":"a"}{}`, "body: unexpected data after"},
		{OpLock, false, `{"uid":"u","keys":"a","x":}`, "body: broken JSON"},
		{OpLock, false, "\xff\xfe{\x00}\x00", "body: is encoded as UTF-16"},
		{OpLock, false, `{"keys":"a"}`, "uid: is missing"},
		{OpLock, false, `{"uid":null,"keys":"a"}`, "uid: is missing"},
		{OpLock, false, `{"uid":7,"keys":"a"}`, "uid: must be a string, not 7"},
		{OpLock, false, `{"uid":"u"}`, "keys: is missing"},
		{OpLock, false, `{"uid":"u","keys":7}`, "keys: must be a string or an array of strings, not 7"},
		{OpLock, false, `{"uid":"u","keys":["a",{"key":"b"}]}`, "keys[1]: must be a string, not an object"},
		{OpLock, false, `{"uid":"u","keys":"a","exp":"soon"}`, exp + `"soon"`},
		{OpLock, false, `{"uid":"u","keys":"a","exp":"5000.5"}`, exp + `"5000.5"`},
		{OpLock, false, `{"uid":"u","keys":"a","exp":5000.5}`, exp + "5000.5"},
		{OpLock, false, `{"uid":"u","keys":"a","exp":0}`, exp + "0"},
		{OpLock, false, `{"uid":"u","keys":"a","exp":"86400001"}`, exp + `"86400001"`},
		{OpLock, false, `{"uid":"u","keys":"a","exp":true}`, exp + "true"},
		{OpLock, true, ``, "uid: is missing"},
		{OpLock, true, `uid=u`, "keys: is missing"},
		{OpLock, true, `uid=u&uid=v&keys=a`, "uid: is given twice"},
		{OpLock, true, `uid=u&keys=a&exp=1000&exp=2000`, "exp: is given twice"},
		{OpLock, true, `uid=u&keys=a&exp=-1`, exp + `"-1"`},
		{OpLock, true, `uid=u&keys=a&keys[x]=b`, "keys: must be text"},
		{OpLock, true, `uid=%zz&keys=a`, "uid: invalid URL escape"},
		{OpLock, true, `%zz=u&keys=a`, "body: invalid URL escape"},
		{OpUnlock, false, `{"uid":"u"}`, "keys: is missing"},
		{OpUnlock, false, `{"keys":[]}`, "uid: is missing"},
		{OpUnlock, false, `{"uid":"u","tokens":[{"key":"a","version":1}]}`, "keys: is missing"},
		{OpUnlock, false, `{"uid":"u","keys":"a"}`, `keys: must be an array of objects with key and version, not "a"`},
		{OpUnlock, false, `{"uid":"u","keys":["a"]}`, `keys[0]: must be an object with key and version, not "a"`},
		{OpUnlock, false, `{"uid":"u","keys":[{"version":1}]}`, "keys[0].key: is missing"},
		{OpUnlock, false, `{"uid":"u","keys":[{"key":"a"}]}`, "keys[0].version: is missing"},
		{OpUnlock, false, `{"uid":"u","keys":[{"key":"a","version":"new"}]}`, `keys[0].version: must be a whole number from 0 to 9007199254740991, not "new"`},
		{OpUnlock, true, `uid=u&keys[0][key]=a&keys[0][version]=1`, "keys: a form cannot carry versions"},
		{OpCheck, false, `{}`, "keys: is missing"},
		{OpCheck, true, `uid=u`, "keys: is missing"},
	} {
		r, err := DecodeNode([]byte(test.body), test.op, test.form)
		if holdfast.ErrorCode(err) != holdfast.CodeInvalid || !strings.HasPrefix(err.(*holdfast.Error).Message, test.want) {
			t.Errorf("%v %s: %+v, %v; want %s", test.op, test.body, r, err, test.want)
		}
	}
}

// DecodeNode never panics, fails only with CodeInvalid, and agrees with the strict decoder on
// bodies that both accept.
func FuzzDecodeNode(f *testing.F) {
	for _, body := range []string{
		`{"uid":"u","keys":"a","exp":"5000"}`, `{"uid":"u","keys":[{"key":"a","version":"7"}]}`, `{"keys":["a","b"],"x":{"y":[1]}}`,
		"uid=u&keys=a&keys[]=b&exp=5e3", "keys[0][key]=a", "%zz", "\xff", "",
	} {
		f.Add([]byte(body), byte(OpLock), true)
		f.Add([]byte(body), byte(OpUnlock), false)
	}
	f.Fuzz(func(t *testing.T, body []byte, which byte, form bool) {
		op := []Op{OpLock, OpUnlock, OpCheck}[which%3]
		r, err := DecodeNode(body, op, form)
		if err != nil {
			if holdfast.ErrorCode(err) != holdfast.CodeInvalid {
				t.Fatalf("got %#v", err)
			}
			return
		}
		strict, err := Decode(body, FieldUID|FieldKeys|FieldExp)
		if strict.Op = op; err == nil && !form && op == OpLock && !reflect.DeepEqual(r, strict) {
			t.Fatalf("got  %+v\nwant %+v", r, strict)
		}
		if op == OpUnlock {
			if _, err := r.Unlock(); err != nil {
				t.Fatal(err)
			}
		}
	})
}
