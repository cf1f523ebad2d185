package history

import (
	"encoding/binary"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
)

// details are fields of a hold:
//
//	varints  1 + the difference between the version counter and the version of the hold, or 0; its exp in ms; 1 if it has two clocks
type details struct {
	counter   uint64
	exp       uint64
	twoClocks uint64
}

func appendDetails(b []byte, p *table.Past) []byte {
	counter, twoClocks := uint64(0), uint64(0)
	if p.Counter >= p.Version {
		counter = 1 + p.Counter - p.Version
	}
	if p.TwoClocks {
		twoClocks = 1
	}
	return appendNumbers(b, counter, uint64(p.Exp.Milliseconds()), twoClocks)
}

func (in *reader) details() details {
	return details{in.number(holdfast.VersionEnd), in.number(maxMillis), in.number(1)}
}

func (d *details) addTo(p *table.Past) {
	if d.counter > 0 {
		p.Counter = p.Version + d.counter - 1
	}
	p.Exp, p.TwoClocks = time.Duration(d.exp)*time.Millisecond, d.twoClocks == 1
}

// join returns records with their details. Files up to 6b439c89 have them in separate parts, with three zeros for a record without any.
// It returns false if the details do not fit the records.
func mergeDetails(plain, details []byte) (records []byte, ok bool) {
	records = make([]byte, 0, len(plain)+len(details))
	for len(plain) > 0 {
		size := lengthSize + binary.LittleEndian.Uint32(plain)
		record, length := plain[:size], detailsSize(details)
		if length == 0 {
			return nil, false
		}
		plain = plain[size:]
		start, kind := len(records), record[headSize-1]
		records = append(records, record[:headSize-1]...)
		if (kind &^ shared) == kindWait {
			records = append(records, kind)
		} else {
			records = append(append(records, kind+detailed), details[:length]...)
		}
		records = append(records, record[headSize:]...)
		setLength(records, start)
		details = details[length:]
	}
	return records, len(details) == 0
}

// detailsSize returns the size of the details at the beginning of b; zero if there are none.
func detailsSize(b []byte) (size int) {
	for range 3 {
		_, n := binary.Uvarint(b[size:])
		if n <= 0 {
			return 0
		}
		size += n
	}
	return size
}
