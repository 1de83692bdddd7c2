package rescue

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"osteon/dicomsvc/retrieve"
	"osteon/erasure"
	"osteon/raft/catalog"
)

// amendments are what corrections make of what was received.
type amendments struct {
	series map[[2]string]catalog.Amended // by the study and series that the objects name
	strays map[[32]byte]catalog.Amended  // by version; they override the series
	served map[[32]byte]catalog.Amended  // versions that a decision serves
	names  map[string][32]byte           // SOP Instance UID -> the version that a decision serves under it
	// renamed holds the studies, as the objects name them, with a series whose patient was corrected.
	renamed map[string]bool
}

// Stray records how an instance leaves that names another patient than its study. Call it between
// Amended and Pack. Without TableHead.Strays, a applies to the instance's whole series, so that a
// rescue renames none of it. a.Change is nil if the instance leaves as it was received.
func (t *TableWriter) Stray(version [32]byte, a catalog.Amended) error {
	switch {
	case a.Change == nil && t.strays:
		return t.body(recordStray, version[:])
	case a.Change == nil:
		return nil
	case !t.strays:
		return t.Amended(a) // the later record of a series wins
	}
	return t.body(recordStray, appendAmended(version[:], &a))
}

func newAmendments() amendments {
	return amendments{series: map[[2]string]catalog.Amended{}, strays: map[[32]byte]catalog.Amended{}, served: map[[32]byte]catalog.Amended{}, names: map[string][32]byte{}, renamed: map[string]bool{}}
}

// Flags of an amended series.
const (
	amendedVersion    = 1 << iota // it is a version
	amendedNewPatient             // see catalog.Amendment
	amendedNewStudy
	amendedSamePerson // only the automatic corrections of edition 7 set it

	amendedFields = 8
)

// appendAmended writes: flags u8 | at i64, Unix ns, 0 for none | fields, each length u32 and bytes. The fields of a series are the study and series that its
// objects name, the study that shows it, Patient ID, issuer, and the attribute sets of patient, study and series; those of a version the version and
// the SOP Instance UID under which it is served.
func appendAmended(b []byte, a *catalog.Amended) []byte {
	if a.Change == nil {
		return appendFields(append(b, amendedVersion), a.At, a.Version[:], []byte(a.ServedAs))
	}
	c, flags := a.Change, byte(0)
	if c.NewPatient {
		flags |= amendedNewPatient
	}
	if c.NewStudy {
		flags |= amendedNewStudy
	}
	if c.IsSamePerson {
		flags |= amendedSamePerson
	}
	return appendFields(append(b, flags), c.At, []byte(a.StudyInstanceUID), []byte(a.SeriesInstanceUID), []byte(a.ShownIn), []byte(c.PatientKey.ID),
		[]byte(c.PatientKey.Issuer), c.PatientAttributes, c.StudyAttributes, c.SeriesAttributes)
}

func appendFields(b []byte, at time.Time, fields ...[]byte) []byte {
	ns := int64(0)
	if !at.IsZero() {
		ns = at.UnixNano()
	}
	b = binary.LittleEndian.AppendUint64(b, uint64(ns))
	for _, f := range fields {
		b = append(binary.LittleEndian.AppendUint32(b, uint32(len(f))), f...)
	}
	return b
}

func decodeAmended(b []byte) (a catalog.Amended, ok bool) {
	if len(b) < 9 {
		return a, false
	}
	flags, at := b[0], time.Time{}
	if ns := int64(binary.LittleEndian.Uint64(b[1:])); ns != 0 {
		at = time.Unix(0, ns).UTC()
	}
	var fields [][]byte
	for b = b[9:]; len(b) > 0 && len(fields) < amendedFields; {
		if len(b) < 4 || uint64(len(b)-4) < uint64(binary.LittleEndian.Uint32(b)) {
			return a, false
		}
		n := 4 + int(binary.LittleEndian.Uint32(b))
		fields, b = append(fields, b[4:n]), b[n:]
	}
	switch {
	case len(b) > 0:
		return a, false
	case flags == amendedVersion && len(fields) == 2 && len(fields[0]) == len(a.Version):
		return catalog.Amended{Version: catalog.VersionID(fields[0]), ServedAs: string(fields[1]), At: at}, true
	case flags&^(amendedNewPatient|amendedNewStudy|amendedSamePerson) != 0 || len(fields) != amendedFields:
		return a, false
	}
	a.StudyInstanceUID, a.SeriesInstanceUID, a.ShownIn = string(fields[0]), string(fields[1]), string(fields[2])
	a.Change = &catalog.Amendment{
		NewPatient: flags&amendedNewPatient != 0, NewStudy: flags&amendedNewStudy != 0, IsSamePerson: flags&amendedSamePerson != 0, At: at,
		PatientKey:        catalog.PatientKey{ID: string(fields[3]), Issuer: string(fields[4])},
		PatientAttributes: fields[5], StudyAttributes: fields[6], SeriesAttributes: fields[7],
	}
	return a, true
}

func (m amendments) add(b []byte) error {
	a, ok := decodeAmended(b)
	switch {
	case !ok:
		return fmt.Errorf("%w: a correction that cannot be read", ErrTable)
	case a.Change != nil:
		m.series[[2]string{a.StudyInstanceUID, a.SeriesInstanceUID}] = a
		if c := a.Change; c.NewPatient || len(c.PatientAttributes) > 0 {
			m.renamed[a.StudyInstanceUID] = true
		}
	default:
		m.served[a.Version], m.names[a.ServedAs] = a, a.Version
	}
	return nil
}

func (m amendments) addStray(b []byte) error {
	var version [32]byte
	a, ok := decodeAmended(b[copy(version[:], b):])
	if len(b) != len(version) && (!ok || a.Change == nil) {
		return fmt.Errorf("%w: the correction of a stray instance cannot be read", ErrTable)
	}
	m.strays[version] = a
	return nil
}

// of returns how an instance leaves, false when it leaves as it was received.
func (m amendments) of(study string, in *erasure.ManifestInstance) (shownIn, uid string, change *catalog.Amendment, ok bool) {
	shownIn, uid = study, in.SOPInstanceUID
	if a := m.strays[in.Version]; a.Change != nil {
		shownIn, change = a.ShownIn, a.Change
	} else if a, there := m.series[[2]string{study, in.SeriesInstanceUID}]; there {
		shownIn, change = a.ShownIn, a.Change
	}
	if a, there := m.served[in.Version]; there && a.ServedAs != uid {
		uid = a.ServedAs
		if change == nil {
			change = &catalog.Amendment{At: a.At}
		}
	}
	return shownIn, uid, change, change != nil
}

// amendment is amendments.of with the corrections of a catalog that is newer than the table. The table
// still decides for an instance that was deleted since.
func (r *run) amendment(ctx context.Context, study string, in *erasure.ManifestInstance) (shownIn, uid string, change *catalog.Amendment, ok bool) {
	shownIn, uid, change, ok = r.table.amended.of(study, in)
	if r.cfg.Catalog == nil || r.tableNewer || r.cfg.CatalogApplied == r.table.Head.Applied {
		return shownIn, uid, change, ok
	}
	now, err := r.cfg.Catalog.Shown(ctx, in.Version)
	switch {
	case err != nil && !errors.Is(err, catalog.ErrNotFound):
		r.cfg.Log.Warn("corrections not read from the catalog; using those of the backup", "err", err)
		r.suspects.uncorrected[study] = true
	case err == nil && now.State != catalog.VersionLimbo:
		if shownIn, change = now.StudyInstanceUID, now.Amendment; change == nil && uid != in.SOPInstanceUID {
			change = &catalog.Amendment{At: r.table.amended.served[in.Version].At}
		}
	}
	return shownIn, uid, change, change != nil
}

// leaving is a data set as a rescue writes it.
type leaving struct {
	study, series, uid string
	size               int64
	digest             [32]byte
	corrected          bool
	patient            *catalog.PatientKey // set if a correction gives it another
	identity           identity            // zero in a file of Config.Original
	rejected           catalog.Reason
	staysHidden        bool // a restored ring that gets it rejects it again
	// bare is set if an issuer was added. It is the data set that a rescue writes without that.
	bare *leaving
	copy func(w io.Writer) error
}

// leaving returns an instance as it was received, or with the corrections that were in force. One whose header cannot be corrected leaves as it was
// received: better that than nothing. The error is that of a read, which says nothing of the header.
func (r *run) leaving(ctx context.Context, at origin, in *erasure.ManifestInstance, from erasure.Object) (out leaving, err error) {
	out = leaving{
		study: at.study, series: in.SeriesInstanceUID, uid: in.SOPInstanceUID, size: in.Size, digest: in.Digest,
		copy: func(w io.Writer) error { return from.CopyRange(ctx, w, 0, in.Size) },
	}
	if out.rejected, out.staysHidden = r.rejection(ctx, at.study, in); r.cfg.Original && r.cfg.Store == nil {
		return out, nil
	}
	if out.identity, err = r.identify(ctx, at, in, from); err != nil || r.cfg.Original {
		return out, err
	}
	shownIn, uid, change, amended := r.amendment(ctx, at.study, in)
	r.screen(ctx, at.study, shownIn, change, in, out.identity.named)
	source := &watched{Object: from}
	if amended {
		if err := out.amend(ctx, in, source, shownIn, uid, change); source.failed != nil {
			return out, source.failed
		} else if err != nil {
			r.cfg.Log.Error("instance rescued without its corrections", "version", fmt.Sprintf("%x", in.Version[:8]), "err", err)
			r.suspects.uncorrected[at.study] = true
			return out, nil
		}
		if out.corrected = true; change.NewPatient {
			out.patient, out.identity = &change.PatientKey, identity{PatientKey: change.PatientKey}
		}
	}
	if !r.cfg.WithIssuer || !out.identity.isBare || out.identity.isUnsafe {
		return out, nil
	}
	bare := out
	if change, err = withIssuer(change, in, out.identity.Issuer); err == nil {
		err = out.amend(ctx, in, source, shownIn, uid, change)
	}
	if err == nil {
		out.bare, out.identity.isBare = &bare, false
	} else if source.failed == nil {
		r.cfg.Log.Error("instance rescued without its issuer", "version", fmt.Sprintf("%x", in.Version[:8]), "err", err)
	}
	return out, source.failed
}

// amend makes l the received data set with a change. After an error, l is as it was.
func (l *leaving) amend(ctx context.Context, in *erasure.ManifestInstance, from erasure.Object, study, uid string, change *catalog.Amendment) error {
	stored := retrieve.Instance{TransferSyntaxUID: in.TransferSyntaxUID, Size: in.Size, PixelOffset: in.PixelOffset, Digest: in.Digest}
	o, err := retrieve.Corrected(ctx, from, stored, study, uid, change)
	if err != nil {
		return err
	}
	sum := sha256.New()
	if _, err := o.WriteTo(sum); err != nil {
		return err
	}
	l.study, l.uid, l.size, l.digest = study, uid, o.Size(), [32]byte(sum.Sum(nil))
	l.copy = func(w io.Writer) error {
		_, err := o.WriteTo(w)
		return err
	}
	return nil
}

// watched is an object that remembers a read that failed.
type watched struct {
	erasure.Object
	failed error
}

func (o *watched) CopyRange(ctx context.Context, w io.Writer, off, n int64) error {
	err := o.Object.CopyRange(ctx, w, off, n)
	if err != nil && !errors.Is(err, io.ErrClosedPipe) { // so a parser ends the reading of what it cannot parse
		o.failed = err
	}
	return err
}

// packed is the stored bytes of an instance in a pack.
type packed struct {
	pack *erasure.PackReader
	in   *erasure.ManifestInstance
}

func (p packed) Size() int64  { return cmp.Or(p.in.Stored, p.in.Size) }
func (p packed) Close() error { return nil }
func (p packed) CopyRange(ctx context.Context, w io.Writer, off, n int64) error {
	return p.pack.CopyRange(ctx, w, p.in.Offset+off, n)
}
