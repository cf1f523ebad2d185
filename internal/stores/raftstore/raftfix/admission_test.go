package raftfix

import (
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

func isAdmitted() (uint64, bool) { return 0, true }

// Every message must be read to its end and get a response. Otherwise the sender would keep
// waiting.
func TestNodeThatIsNotAdmittedRefusesMessages(t *testing.T) {
	for _, admitted := range []bool{false, true} {
		m := &Transport{options: Options{Admission: func() (uint64, bool) { return 0, admitted }}}
		answers, data := make(chan raft.RPCResponse, 1), strings.NewReader("a snapshot")
		if refused := m.reject(raft.RPC{Reader: data, RespChan: answers}); refused == admitted {
			t.Errorf("admitted: %v, refused: %v", admitted, refused)
		}
		if !admitted {
			if resp := <-answers; resp.Error != ErrNotAdmitted {
				t.Errorf("the answer is %+v", resp)
			}
		}
		if (data.Len() == 0) == admitted || len(answers) > 0 {
			t.Errorf("admitted: %v, %d bytes are unread, %d answers", admitted, data.Len(), len(answers))
		}
	}
	m := &Transport{options: Options{Admission: func() (uint64, bool) { return 0, false }}}
	if !m.reject(raft.RPC{RespChan: make(chan raft.RPCResponse, 1)}) {
		t.Error("a message without data was not refused")
	}
}
