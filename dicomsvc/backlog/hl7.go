package backlog

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// The body of a MessageHL7 lists the work records that the message creates:
//
//	version u8 | for each record: kind u8 | key | index | body
//
// The key, the index and the body each start with their length as a uvarint. The records are
// proposed in order, and each is created only if it does not exist. The last record therefore tells
// whether the catalog has the whole message.
const recordsVersion = 1

// EncodeRecords returns the body of a MessageHL7. It uses the kind, key, index and body of each record.
func EncodeRecords(records []catalog.WorkRecord) []byte {
	size := 1
	for _, r := range records {
		size += 1 + 3*binary.MaxVarintLen32 + len(r.Key) + len(r.Index) + len(r.Body)
	}
	b := append(make([]byte, 0, size), recordsVersion)
	for _, r := range records {
		b = append(b, byte(r.Kind))
		for _, field := range [][]byte{[]byte(r.Key), []byte(r.Index), r.Body} {
			b = append(binary.AppendUvarint(b, uint64(len(field))), field...)
		}
	}
	return b
}

// DecodeRecords reverses EncodeRecords. It returns at least one record, and the bodies share the
// memory of b. Errors: ErrUnsupported, ErrMalformed.
func DecodeRecords(b []byte) (records []catalog.WorkRecord, err error) {
	if len(b) < 2 {
		return nil, fmt.Errorf("%w: a journalled HL7 message has no records", status.ErrMalformed)
	}
	if b[0] != recordsVersion {
		return nil, fmt.Errorf("%w: version %d of a journalled HL7 message", status.ErrUnsupported, b[0])
	}
	for b = b[1:]; len(b) > 0; {
		kind := catalog.WorkKind(b[0])
		b = b[1:]
		var fields [3][]byte
		for i := range fields {
			size, n := binary.Uvarint(b)
			if n <= 0 || size > uint64(len(b)-n) {
				return nil, fmt.Errorf("%w: a journalled HL7 message is cut short", status.ErrMalformed)
			}
			fields[i], b = b[n:n+int(size)], b[n+int(size):]
		}
		records = append(records, catalog.WorkRecord{Kind: kind, Key: string(fields[0]), Index: string(fields[1]), Body: fields[2]})
	}
	return records, nil
}

// recordCommands returns the commands of a MessageHL7, or none if the catalog has the message.
func (q *Queue) recordCommands(ctx context.Context, m *Message, body []byte) ([]catalog.Command, error) {
	records, err := DecodeRecords(body)
	if err != nil {
		return nil, err
	}
	last := records[len(records)-1]
	// An erasure leaves only the ticket of a message. It writes the ticket first, so it is read last.
	for _, kind := range slices.Compact([]catalog.WorkKind{last.Kind, catalog.WorkHL7Seen}) {
		if _, err := q.catalog.Work(ctx, kind, last.Key); !status.IsNotFound(err) {
			return nil, err
		}
	}
	commands := make([]catalog.Command, len(records))
	for i, r := range records {
		commands[i] = q.cfg.Ring.Records().Named(ctx, record.Replay(r).Unless(catalog.WorkHL7Seen, last.Key), [16]byte(m.key[:16]))
	}
	return commands, nil
}
