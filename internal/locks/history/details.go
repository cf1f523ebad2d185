package history

import (
	"encoding/binary"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
)

// details are the optional fields of a hold's record, stored as three varints:
//
//	counter     the version counter when the hold ended, stored as (counter - hold's version + 1),
//	            or 0 if unknown
//	exp         the TTL in ms
//	twoClocks   1 if table.HistoryRecord.TwoClocks is set
type details struct {
	counter   uint64
	exp       uint64
	twoClocks uint64
}

func appendDetails(b []byte, p *table.HistoryRecord) []byte {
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

func (d *details) addTo(p *table.HistoryRecord) {
	if d.counter > 0 {
		p.Counter = p.Version + d.counter - 1
	}
	p.Exp, p.TwoClocks = time.Duration(d.exp)*time.Millisecond, d.twoClocks == 1
}

// mergeDetails converts records from an older file format. Files of some builds before 1.0
// store the details of a key's records in a separate list. That list has one entry per record,
// which is three zeros if the record has no details.
//
// mergeDetails inserts each entry into its record. It returns false if the entries do not match the
// records.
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

// detailsSize returns the encoded size of the details at the start of b, or zero if they are
// incomplete.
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
