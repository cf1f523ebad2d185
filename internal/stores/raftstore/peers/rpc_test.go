package peers

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/test/filled"
)

// A release that continues at the leader must have all fields of the request.
func TestReleaseQuestionHasAllFields(t *testing.T) {
	req := filled.Value[holdfast.UnlockRequest]()
	line, err := json.Marshal(NewReleaseRequest(req, time.Second))
	if err != nil {
		t.Fatal(err)
	}
	var q Request
	if err := json.Unmarshal(line, &q); err != nil || !reflect.DeepEqual(q.Unlock(), req) || q.Age != time.Second {
		t.Errorf("%s\nis read as %+v, %v\nwant       %+v", line, q.Unlock(), err, req)
	}
}
