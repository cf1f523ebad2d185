package wire

import (
	"strings"
	"testing"

	"holdfast"
)

func TestWeightIsReadFromAKey(t *testing.T) {
	for text, want := range map[string]int32{"40": 40, "4e1": 40, "40.0": 40, "null": 0} {
		r, err := Decode([]byte(`{"uid":"u","mode":"shared","limit":64,"keys":[{"key":"ram","weight":`+text+`}]}`), LockFields)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		req, err := r.Lock()
		if ask := (holdfast.Ask{Key: "ram", Mode: holdfast.Shared, Weight: want, Limit: 64}); err != nil || req.Keys[0] != ask {
			t.Errorf("%s: got %+v, %v, want %+v", text, req.Keys, err, ask)
		}
	}
}

func TestErrorExplainsBadWeight(t *testing.T) {
	const wrongNumber = "keys[0].weight: must be a whole number from 1 to 1000000, not "
	for fields, want := range map[string]string{
		`"keys":[{"key":"k","weight":0}]`:          wrongNumber + "0",
		`"keys":[{"key":"k","weight":-2}]`:         wrongNumber + "-2",
		`"keys":[{"key":"k","weight":1.5}]`:        wrongNumber + "1.5",
		`"keys":[{"key":"k","weight":"2"}]`:        wrongNumber + `"2"`,
		`"keys":[{"key":"k","weight":4294967298}]`: wrongNumber + "4294967298",
		`"keys":[{"key":"k","Weight":2}]`:          `it is written "weight"`,
		`"keys":"k","weight":2`:                    `unknown field "weight"; it belongs to a key`,
	} {
		_, err := Decode([]byte(`{"uid":"u",`+fields+`}`), LockFields)
		if holdfast.ErrorCode(err) != holdfast.CodeInvalid || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an invalid request with %q", fields, err, want)
		}
	}
}
