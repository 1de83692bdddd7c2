package commitment

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"osteon/dicomsvc/dimse"
	"osteon/erasure/place"
)

// commitmentRecord is a Storage Commitment request as the catalog keeps it. Integers are unsigned varints, strings carry their
// length; the catalog's row and the log entry have the checksums.
//
//	version u8 = 1 | calling title | called title | transaction UID | node [16] | time, ns since 1970 | deflated list
//	list: classes, each a string | instances, each number of its class, SOP Instance UID; both lists begin with their count
type commitmentRecord struct {
	AE       string // who asked
	CalledAE string // the title that it called
	dimse.CommitmentRequest
	Node place.NodeID // that took the request
	At   time.Time    // by that node's clock
}

const commitmentRecordVersion = 1

var errCommitmentRecord = errors.New("malformed record of a commitment request")

func (c *commitmentRecord) encode() ([]byte, error) {
	b := []byte{commitmentRecordVersion}
	for _, s := range []string{c.AE, c.CalledAE, c.TransactionUID} {
		b = appendText(b, s)
	}
	b = append(b, c.Node[:]...)
	b = binary.AppendUvarint(b, uint64(c.At.UnixNano()))
	out := bytes.NewBuffer(b)
	w, err := flate.NewWriter(out, flate.DefaultCompression)
	if err != nil {
		return nil, err
	}
	if _, err := w.Write(encodeReferences(c.Instances)); err != nil {
		return nil, err
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func encodeReferences(list []dimse.Reference) []byte {
	numbers := map[string]uint64{}
	var classes []byte
	instances := binary.AppendUvarint(nil, uint64(len(list)))
	for _, r := range list {
		n, known := numbers[r.SOPClass]
		if !known {
			n = uint64(len(numbers))
			numbers[r.SOPClass] = n
			classes = appendText(classes, r.SOPClass)
		}
		instances = appendText(binary.AppendUvarint(instances, n), r.SOPInstance)
	}
	b := binary.AppendUvarint(nil, uint64(len(numbers)))
	return append(append(b, classes...), instances...)
}

// recordReader reads the fields of a record; after the first fault all are zero.
type recordReader struct {
	b   []byte
	bad bool
}

func (r *recordReader) take(n uint64) []byte {
	if n > uint64(len(r.b)) {
		r.b, r.bad = nil, true
		return nil
	}
	v := r.b[:n]
	r.b = r.b[n:]
	return v
}

func (r *recordReader) number() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.b, r.bad = nil, true
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *recordReader) text() string { return string(r.take(r.number())) }

func decodeCommitmentRecord(b []byte) (*commitmentRecord, error) {
	if len(b) == 0 || b[0] != commitmentRecordVersion {
		return nil, fmt.Errorf("%w: unknown version", errCommitmentRecord)
	}
	r := &recordReader{b: b[1:]}
	c := &commitmentRecord{AE: r.text(), CalledAE: r.text()}
	c.TransactionUID = r.text()
	copy(c.Node[:], r.take(uint64(len(c.Node))))
	c.At = time.Unix(0, int64(r.number())).UTC()
	if r.bad {
		return nil, errCommitmentRecord
	}
	list, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(r.b)), commitmentListMax+1))
	if err != nil || len(list) > commitmentListMax {
		return nil, fmt.Errorf("%w: its list cannot be inflated", errCommitmentRecord)
	}
	c.Instances, err = decodeReferences(list)
	return c, err
}

func decodeReferences(b []byte) (list []dimse.Reference, err error) {
	r := &recordReader{b: b}
	var classes []string
	for n := r.number(); n > 0 && !r.bad; n-- {
		classes = append(classes, r.text())
	}
	for n := r.number(); n > 0 && !r.bad; n-- {
		class := r.number()
		if class >= uint64(len(classes)) {
			r.bad = true
			break
		}
		list = append(list, dimse.Reference{SOPClass: classes[class], SOPInstance: r.text()})
	}
	if r.bad || len(r.b) > 0 {
		return nil, errCommitmentRecord
	}
	return list, nil
}
