package history

import (
	"encoding/binary"
	"reflect"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
)

// Files of builds before 1.0 have the details of the records in separate parts, or have none.
func TestDetailsInEarlierFiles(t *testing.T) {
	r := newRecorder(t, 0)
	r.command(table.Outcome{History: []table.HistoryRecord{
		{Hold: holdfast.Hold{Key: "k", UID: "a", Version: 7, Exp: time.Minute}, Since: r.now, End: holdfast.EndExpired, Counter: 9, TwoClocks: true},
		{Hold: holdfast.Hold{Key: "k", UID: "b"}, Since: r.now},
		{Hold: holdfast.Hold{Key: "k", UID: "c", Version: 8, Mode: holdfast.Shared, Limit: 3, Note: "n"}, Since: r.now, End: holdfast.EndForced, Reason: "r"},
	}})
	file := r.saved()
	read := func(hasDetails bool) holdfast.History {
		parts := reader{rest: file[len(magic) : len(file)-4]}
		earlier := []byte(magic)
		for len(parts.rest) > 0 {
			part := parts.bytes()
			if part[0] == partKey {
				in := reader{rest: part[1:]}
				key := in.text()
				in.time()
				plain, details := separate(in.rest)
				if hasDetails {
					earlier = appendPart(earlier, partDetails, func(b []byte) []byte { return append(appendText(b, key), details...) })
				}
				part = append(part[:len(part)-len(in.rest):len(part)-len(in.rest)], plain...)
			}
			earlier = appendPart(earlier, part[0], func(b []byte) []byte { return append(b, part[1:]...) })
		}
		m := recorder{Memory: New(0), t: t}
		if err := m.Load(withChecksum(earlier)); err != nil {
			t.Fatal(err)
		}
		return m.all(holdfast.HistoryRequest{})
	}
	want := r.all(holdfast.HistoryRequest{})
	if got := read(true); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for i := range want.Holds {
		want.Holds[i].Exp, want.Holds[i].Newest, want.Holds[i].TwoClocks = 0, 0, false
	}
	if got := read(false); !reflect.DeepEqual(got, want) {
		t.Errorf("without details: got %+v, want %+v", got, want)
	}
}

// separate returns records as earlier files have them, and their details.
func separate(records []byte) (plain, details []byte) {
	for len(records) > 0 {
		size := lengthSize + binary.LittleEndian.Uint32(records)
		record := records[:size]
		records = records[size:]
		start, length, kind := len(plain), 0, record[headSize-1]
		if kind >= detailed {
			kind -= detailed
			length = detailsSize(record[headSize:])
			details = append(details, record[headSize:headSize+length]...)
		} else {
			details = append(details, 0, 0, 0)
		}
		plain = append(append(plain, record[:headSize]...), record[headSize+length:]...)
		plain[start+headSize-1] = kind
		setLength(plain, start)
	}
	return plain, details
}
