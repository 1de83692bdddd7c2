package rescue

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/internal/voucher"
	"osteon/erasure"
	"osteon/raft/catalog"
)

// A filing is what only the catalog knew about the instances of a pack. Each of its records is
//
//	name u32 | length u16 | issuer | version 32...
//
// The record without versions gives the issuer of all other instances.
type filing struct {
	name   uint32 // see voucher.NameSum
	issuer string
	others map[[32]byte]string
	// These two have a record of their own.
	dead  uint32 // versions that are deleted
	study uint64 // see studyTag
}

// filedAtOnce keeps a record below bodyMax.
const filedAtOnce = 1 << 14

// Filed records how the catalog has filed the instances of the next Pack. hasIssuers says that the
// pack's manifest names their issuers. Without TableHead.Strays it writes nothing.
func (t *TableWriter) Filed(ctx context.Context, r *catalog.Reader, p *catalog.NumberedPack, hasIssuers bool) error {
	if !t.strays {
		return nil
	}
	if t.dead == nil {
		var err error
		if t.dead, err = catalog.DeadVersions(ctx, r); err != nil {
			return err
		}
	}
	if err := t.state(p); err != nil {
		return err
	}
	name, err := t.names.of(ctx, r, p.Number)
	if err != nil || hasIssuers {
		return cmp.Or(err, t.filed(name, nil))
	}
	versions := map[string][][]byte{}
	for l, err := range r.Versions(ctx, p.Study, "") {
		if err != nil {
			return err
		}
		if issuer := assigned(l.Instance.PatientKey.Issuer); l.Pack == p.ID {
			versions[issuer] = append(versions[issuer], bytes.Clone(l.Instance.Version[:]))
		}
	}
	return t.filed(name, versions)
}

// taggedFor is how long a table names the study of a new pack. A rescue needs that only for packs that
// are newer than its catalog.
const taggedFor = 30 * 24 * time.Hour

// studyTag returns a short hash of a Study Instance UID. It is never zero.
func studyTag(uid string) uint64 {
	sum := sha256.Sum256([]byte(uid))
	return binary.LittleEndian.Uint64(sum[:]) | 1
}

// state records the study and the number of deleted versions, if the pack is new or has any.
func (t *TableWriter) state(p *catalog.NumberedPack) error {
	if t.dead[p.Number] == 0 && t.made.Sub(p.SealedAt) > taggedFor {
		return nil
	}
	b := binary.LittleEndian.AppendUint32(nil, uint32(t.dead[p.Number]))
	return t.body(recordState, binary.LittleEndian.AppendUint64(b, studyTag(p.Study)))
}

// assigned leaves out an issuer that is so long that only the object itself can have named it.
func assigned(issuer string) string {
	if len(issuer) > erasure.IssuerBytesMax {
		return ""
	}
	return issuer
}

func nameSum(ctx context.Context, r *catalog.Reader, uid string) (uint32, error) {
	study, _, err := r.StudyAsStored(ctx, uid)
	if errors.Is(err, catalog.ErrNotFound) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	return voucher.NameSum(catalog.TraitsOf(study.PatientAttributes).Name), nil
}

// nameSumsAtOnce bounds a nameSums to 32 MiB.
const nameSumsAtOnce = 8 << 20

// nameSums holds the nameSum of each pack in one range of pack numbers.
type nameSums struct {
	read  bool
	first uint32
	sums  []uint32 // from first on, without the zeros at the end
}

// of returns the sum for a pack. Callers ask in ascending order, and with one state of the catalog.
func (n *nameSums) of(ctx context.Context, r *catalog.Reader, number uint32) (uint32, error) {
	if !n.read || number-n.first >= nameSumsAtOnce {
		*n = nameSums{first: number}
		if err := catalog.StoredNames(ctx, r, n.add); err != nil {
			return 0, err
		}
		n.read = true
	}
	if at := int(number - n.first); at < len(n.sums) {
		return n.sums[at], nil
	}
	return 0, nil
}

func (n *nameSums) add(pack uint32, name string) {
	if sum, at := voucher.NameSum(name), pack-n.first; sum != 0 && at < nameSumsAtOnce {
		n.sums = append(n.sums, make([]uint32, max(0, int(at)+1-len(n.sums)))...)
		n.sums[at] = sum
	}
}

// filed writes the records for the versions of each issuer. It lists none for the most common one.
func (t *TableWriter) filed(name uint32, versions map[string][][]byte) (err error) {
	record := func(issuer string, of [][]byte) error {
		b := binary.LittleEndian.AppendUint16(binary.LittleEndian.AppendUint32(nil, name), uint16(len(issuer)))
		return t.body(recordFiled, slices.Concat(b, []byte(issuer), bytes.Join(of, nil)))
	}
	common, rest := "", slices.SortedFunc(maps.Keys(versions), func(a, b string) int {
		return cmp.Or(len(versions[b])-len(versions[a]), strings.Compare(a, b))
	})
	if len(rest) > 0 {
		common, rest = rest[0], rest[1:]
	}
	if common != "" || name != 0 {
		err = record(common, nil)
	}
	for _, issuer := range rest {
		for some := range slices.Chunk(versions[issuer], filedAtOnce) {
			err = cmp.Or(err, record(issuer, some))
		}
	}
	return err
}

// filings reads the records before a pack into t.filed.
func (t *Table) filings() error {
	t.filed = filing{}
	if b, err := t.optional(recordState, 12); err != nil {
		return err
	} else if b != nil {
		t.filed.dead, t.filed.study = binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint64(b[4:])
	}
	for t.next == recordFiled && t.Head.Strays {
		b, err := t.readBody()
		if err = cmp.Or(err, t.kind()); err != nil {
			return err
		}
		if !t.filed.add(b) || t.next != recordFiled && t.next != recordPack {
			return fmt.Errorf("%w: the issuers of a pack cannot be read", ErrTable)
		}
	}
	return nil
}

func (f *filing) add(b []byte) (ok bool) {
	const head = 6
	if len(b) < head {
		return false
	}
	end := head + int(binary.LittleEndian.Uint16(b[4:]))
	if end > len(b) || (len(b)-end)%32 != 0 {
		return false
	}
	issuer := string(b[head:end])
	if f.name = binary.LittleEndian.Uint32(b); end == len(b) {
		f.issuer = issuer
	} else if f.others == nil {
		f.others = map[[32]byte]string{}
	}
	for version := range slices.Chunk(b[end:], 32) {
		f.others[[32]byte(version)] = issuer
	}
	return true
}

func (f *filing) issuerOf(version [32]byte) string {
	if issuer, ok := f.others[version]; ok {
		return issuer
	}
	return f.issuer
}
