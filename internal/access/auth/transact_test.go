package auth

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/filled"
)

// everyChange returns one update of a hold for each field that is not a condition. A new field of
// Update is therefore tested as a change until it is listed here.
func everyChange() map[string]storeapi.Update {
	conditions := []string{"UID", "Token", "Note"}
	changes := map[string]storeapi.Update{}
	for field, value := range reflect.ValueOf(filled.Value[storeapi.Update]()).Fields() {
		if !slices.Contains(conditions, field.Name) {
			var change storeapi.Update
			reflect.ValueOf(&change).Elem().FieldByIndex(field.Index).Set(value)
			changes[field.Name] = change
		}
	}
	return changes
}

func TestTransactionNeedsPermissionForEveryKindOfChange(t *testing.T) {
	updates := everyChange()
	updates["compare"] = storeapi.Update{}
	updates["create"] = storeapi.Update{Token: holdfast.Token{Key: "invoice/2"}, Exp: time.Hour}
	for _, caller := range []struct {
		name, uid, grant      string
		mayCompare, mayChange bool
	}{
		{"owner", "billing-", "invoice/=lock", true, true},
		{"other uid", "payroll-", all, true, false},
		{"other keys", "", "payroll/=lock,list", false, false},
		{"without lock", "", "=check,list,watch,force", true, false},
		{"without lock and list", "", "=check,watch,force", false, false},
	} {
		for kind, update := range updates {
			t.Run(caller.name+"/"+kind, func(t *testing.T) {
				h := newGuardedStore(t)
				grant, err := h.store.Lock(t.Context(), holdfast.LockRequest{UID: "billing-1", Keys: holdfast.Keys("invoice/1"), Exp: time.Hour})
				if err != nil {
					t.Fatal(err)
				}
				owner := "billing-2"
				if kind != "create" {
					// A permitted owner of new holds must not give access to an existing hold.
					owner = caller.uid + "2"
					update.UID, update.Token = "billing-1", grant.Tokens[0]
				}
				// Permitted comparisons surround the update, and must not hide its rejection.
				result, err := h.addCaller(caller.name, caller.uid, caller.grant, "public/=list").Transact(t.Context(), storeapi.Transaction{
					Owner:   owner,
					Changes: []storeapi.Update{{Token: holdfast.Token{Key: "public/1"}}, update, {Token: holdfast.Token{Key: "public/2"}}},
				})
				switch permitted := caller.mayChange || kind == "compare" && caller.mayCompare; {
				case permitted && (err != nil || !result.Done):
					t.Errorf("got %+v, %v; want success", result, err)
				case !permitted && holdfast.ErrorCode(err) != holdfast.CodeForbidden:
					t.Errorf("got %+v, %v; want CodeForbidden", result, err)
				}
			})
		}
	}
}
