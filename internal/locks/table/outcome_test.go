package table

import (
	"reflect"
	"testing"

	"holdfast"
)

func TestResetEmptiesEachFieldOfAnOutcome(t *testing.T) {
	out := Outcome{
		Status: Granted, Tokens: make([]holdfast.Token, 1), Lost: make([]holdfast.Token, 1), Freed: make([]holdfast.Released, 1),
		Position: 1, Blockers: make([]holdfast.Blocker, 1), Cycle: make([]holdfast.Link, 1), OverLimit: "x",
		Grants: make([]Grant, 1), Events: make([]holdfast.Event, 1), History: make([]HistoryRecord, 1), WantedLevel: Level3, LeaderSince: 1, ClockStep: 1,
	}
	fields := reflect.ValueOf(&out).Elem()
	for i := range fields.NumField() {
		if fields.Field(i).IsZero() {
			t.Fatalf("the test does not fill %s", fields.Type().Field(i).Name)
		}
	}
	out.reset()
	for i := range fields.NumField() {
		if field := fields.Field(i); !field.IsZero() && !(field.Kind() == reflect.Slice && field.Len() == 0) {
			t.Errorf("%s is %v", fields.Type().Field(i).Name, field)
		}
	}
}
