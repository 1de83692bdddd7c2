package scp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"osteon/dicomsvc"
	"osteon/dicomsvc/audit/recorder"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/hl7/reports"
	"osteon/dicomsvc/internal/handover"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/remote"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
)

// identifierError is a refused identifier with the element at fault: status A900 (PS3.4 §C.4.1.1.4).
type identifierError struct {
	tag  dicom.Tag
	text string
}

func (e *identifierError) Error() string {
	return fmt.Sprintf("identifier element %v: %s", e.tag, e.text)
}

func mismatch(tag dicom.Tag, text string) error { return &identifierError{tag, text} }

// failure is the final response to a query or retrieval that was not begun.
func failure(err error) dimse.Result {
	var identifier *identifierError
	if errors.As(err, &identifier) {
		return dimse.Result{Status: dimse.StatusMismatch, ErrorComment: comment(err), OffendingElements: []dicom.Tag{identifier.tag}}
	}
	var frames *frameError
	switch {
	case errors.Is(err, query.ErrTooBroad):
		return dimse.Result{Status: dimse.StatusCannotUnderstand, ErrorComment: comment(err), Advice: dimse.Advice{Do: "add a Patient ID or a Study Instance UID to the query"}}
	case errors.Is(err, errOperation):
		return dimse.Result{Status: dimse.StatusUnrecognized, ErrorComment: comment(err)}
	case errors.As(err, &frames):
		return dimse.Result{Status: frames.status, ErrorComment: comment(err)}
	}
	code := status.DIMSE(err)
	if code == status.Processing {
		code = dimse.StatusCannotUnderstand // PS3.4 Table C.4-1: unable to process
	}
	text := strings.Replace(comment(err), status.ErrMalformed.Error(), "the query cannot be understood", 1)
	return dimse.Result{Status: code, ErrorComment: text, Advice: dimse.Advice{Do: status.Remedy(err)}}
}

// uniqueKey is the unique key of a level (PS3.4 §C.6.1.1, §C.6.2.1).
func uniqueKey(level dicomsvc.Level) dicom.Tag {
	switch level {
	case dicomsvc.LevelPatient:
		return dicom.PatientID
	case dicomsvc.LevelStudy:
		return dicom.StudyInstanceUID
	case dicomsvc.LevelSeries:
		return dicom.SeriesInstanceUID
	}
	return dicom.SOPInstanceUID
}

// errOperation is an operation that the SOP class of its presentation context does not have.
var errOperation = errors.New("the SOP class does not have this operation")

// levelOf reads Query/Retrieve Level (0008,0052), in capitals or not; IMAGE is also written INSTANCE. Where a model has one level only, some
// callers do not name it.
func levelOf(m model, id *dicom.Dataset) (dicomsvc.Level, error) {
	level, name := dicomsvc.LevelImage, strings.ToUpper(id.String(dicom.QueryRetrieveLevel))
	switch name {
	case "PATIENT":
		level = dicomsvc.LevelPatient
	case "STUDY":
		level = dicomsvc.LevelStudy
	case "SERIES":
		level = dicomsvc.LevelSeries
	case "IMAGE", "INSTANCE":
	case "FRAME":
		level = levelFrame
	case "":
		if m.top < m.bottom {
			return 0, mismatch(dicom.QueryRetrieveLevel, "Query/Retrieve Level is missing")
		}
	default:
		return 0, mismatch(dicom.QueryRetrieveLevel, "Query/Retrieve Level is unknown")
	}
	if level < m.top || level > m.bottom {
		return 0, mismatch(dicom.QueryRetrieveLevel, "the information model has no "+name+" level")
	}
	return level, nil
}

// upperKeys checks the unique keys of the levels above: one value each (PS3.4 §C.4.1.2.1, §C.4.2.2.1).
// The series may be left out, as Horos does, because the study already bounds the search.
func upperKeys(m model, level dicomsvc.Level, id *dicom.Dataset) error {
	for l := m.top; l < level; l++ {
		if l == dicomsvc.LevelSeries {
			continue
		}
		values := id.Strings(uniqueKey(l))
		if len(values) != 1 || values[0] == "" || hasWildcard(values[0]) {
			return mismatch(uniqueKey(l), "one value is needed, without wild cards")
		}
	}
	return nil
}

func hasWildcard(s string) bool { return strings.ContainsAny(s, "*?") }

// tidied returns the identifier without repeated elements and refuses one whose repetitions differ: which was
// meant cannot be told (PS3.5 §7.1).
func tidied(id *dicom.Dataset) (*dicom.Dataset, error) {
	for i := 1; i < len(id.Elements); i++ {
		a, b := &id.Elements[i-1], &id.Elements[i]
		if a.Tag != b.Tag {
			continue
		}
		if !bytes.Equal(a.Value, b.Value) || len(a.Items) > 0 || len(b.Items) > 0 || a.Bulk != nil || b.Bulk != nil {
			return nil, mismatch(a.Tag, "the element occurs twice with different values")
		}
		once := id.Clone()
		once.Elements = slices.CompactFunc(once.Elements, func(a, b dicom.Element) bool { return a.Tag == b.Tag && bytes.Equal(a.Value, b.Value) })
		return tidied(once)
	}
	return id, nil
}

// request is an identifier that was understood.
type request struct {
	model model
	level dicomsvc.Level
	id    *dicom.Dataset
}

// parse reads the identifier of an operation: dimse.CFindRQ, CMoveRQ or CGetRQ.
func (s *Server) parse(c *caller, r *dimse.FindRequest, operation uint16) (*request, error) {
	m := models[r.SOPClass]
	if m.operation != operation {
		return nil, errOperation
	}
	id, err := tidied(r.Identifier)
	if err != nil {
		return nil, err
	}
	id = c.withCharset(id)
	level, err := levelOf(m, id)
	if err != nil {
		return nil, err
	}
	if !s.cfg.Relational && !c.agreed[r.SOPClass].relational {
		if err := upperKeys(m, level, id); err != nil {
			return nil, err
		}
	}
	return &request{model: m, level: level, id: id}, nil
}

// keysOf turns the elements of an identifier into matching keys. Text is decoded by the identifier's own
// character set; what is no matching key (PS3.4 §C.4.1.1.3) the archive leaves aside.
func keysOf(id *dicom.Dataset) ([]dicomsvc.Key, error) {
	var keys []dicomsvc.Key
	for i := range id.Elements {
		key, err := keyOf(id, &id.Elements[i])
		if err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}
	return keys, nil
}

func keyOf(id *dicom.Dataset, el *dicom.Element) (dicomsvc.Key, error) {
	key := dicomsvc.Key{Tag: el.Tag, VR: effectiveVR(el)}
	if el.Bulk != nil {
		return key, mismatch(el.Tag, "the value is too long for a key")
	}
	if key.VR == dicom.SQ {
		items, err := itemsOf(el)
		switch {
		case err != nil:
			return key, err
		case len(items) > 1:
			return key, mismatch(el.Tag, "a query sequence must have one item") // PS3.4 §C.2.2.2.6
		case len(items) == 1:
			key.Item, err = keysOf(items[0])
		}
		return key, err
	}
	for _, v := range id.Strings(el.Tag) {
		if v != "" {
			key.Values = append(key.Values, v)
		}
	}
	return key, nil
}

// effectiveVR is the dictionary's VR for UN, with which some senders cover known elements.
func effectiveVR(el *dicom.Element) dicom.VR {
	if el.VR == dicom.UN {
		return dicom.VROf(el.Tag)
	}
	return el.VR
}

// itemsOf returns the items of a sequence, also of one under UN with a defined length, whose value is in
// Implicit VR Little Endian (PS3.5 §6.2.2).
func itemsOf(el *dicom.Element) ([]*dicom.Dataset, error) {
	if len(el.Value) == 0 {
		return el.Items, nil
	}
	b := dicom.AppendElementHeader(nil, false, false, el.Tag, dicom.SQ, uint32(len(el.Value)))
	d, err := dicom.Decode(append(b, el.Value...), dicom.ImplicitVRLittleEndian, dicom.Limits{})
	if err != nil || d.Get(el.Tag) == nil {
		return nil, mismatch(el.Tag, "the sequence cannot be decoded")
	}
	return d.Get(el.Tag).Items, nil
}

// issuerOf returns who issued the patient ID that an identifier names: who it says, else the issuer that the caller is registered with; "" when it
// names no patient.
func (c *caller) issuerOf(id *dicom.Dataset) string {
	if patient := id.String(dicom.PatientID); patient == "" || hasWildcard(patient) || id.Has(dicom.IssuerOfPatientID) {
		return ""
	}
	return c.issuer
}

// addressee returns the caller as one who knows foreign patients under other IDs. It returns nil
// for another ring, which knows issuers.
func (s *Server) addressee(c *caller, id *dicom.Dataset) *query.Addressee {
	if remote.IsMarked(id) {
		return nil
	}
	return query.AddresseeOf(s.cfg.Archive.Queries(), c.title)
}

// Find answers C-FIND (PS3.4 §C.4.1): one pending response a match, in the catalog's order, as long as the
// peer reads. Statuses: FF00, or FF01 where a key is not supported; 0000; B000 for a part; A900 with the element at fault;
// A700; 0124; C000; FE00 after a C-CANCEL.
func (s *Server) Find(ctx context.Context, r *dimse.FindRequest, yield func(*dicom.Dataset, uint16) error) dimse.Result {
	ctx = recorder.WithIdentifier(ctx, r.SOPClass, r.Identifier)
	c := callerOf(r.Session)
	if slices.Contains(worklists, r.SOPClass) {
		return s.findWork(ctx, c, r, yield)
	}
	q, err := s.parse(c, r, dimse.CFindRQ)
	if err != nil {
		return failure(err)
	}
	keys, err := keysOf(q.id)
	if err != nil {
		return failure(err)
	}
	extended, err := c.agreed[r.SOPClass].matching(q.id)
	if err != nil {
		return failure(err)
	}
	wantsDossier := handover.IsAsked(q.id) && q.level == dicomsvc.LevelStudy
	if wantsDossier && q.id.String(dicom.StudyInstanceUID) == handover.WholeRing {
		return s.describeRing(ctx, c, yield)
	}
	issuer := c.issuerOf(q.id)
	var stats dicomsvc.QueryStats
	pending := uint16(0)
	versions := reports.Marker{Source: s.cfg.Archive, Who: c.principal}
	device := s.addressee(c, q.id)
	search, asked, err := device.Widen(ctx, c.principal, &dicomsvc.Query{Level: q.level, Keys: keys, Relational: true, Extended: extended, Stats: &stats})
	if err != nil {
		return failure(err)
	}
	given := map[string]bool{} // own IDs at the level PATIENT, where linked patients become one
	var v verdict.Verdict
	for m, err := range verdict.Into(&v, s.cfg.Archive.Search(ctx, c.principal, search)) {
		if err == nil {
			m.Attributes, err = versions.Mark(ctx, m.Attributes, m.Attributes)
		}
		if err != nil {
			if ctx.Err() == nil {
				s.cfg.Log.Warn("query failed", "session", r.Session.ID, "err", err)
			}
			return failure(err)
		}
		if !m.IssuedBy(issuer) {
			continue
		}
		patient, err := device.Rename(ctx, m)
		if err != nil {
			return failure(err)
		}
		isOwn := q.level == dicomsvc.LevelPatient && patient.ID != "" && c.issuer != "" && patient.Issuer == c.issuer
		if asked != "" && patient.ID != asked || isOwn && given[patient.ID] {
			continue
		}
		if isOwn {
			given[patient.ID] = true
		}
		if pending == 0 {
			pending = q.pending(stats.Described)
		}
		var unasked string
		if q.id.Get(dicom.IssuerOfPatientID) == nil && (q.id.Get(dicom.PatientID) != nil || q.model.top == dicomsvc.LevelPatient) {
			if needsIssuer, err := device.NeedsIssuer(ctx, m.StudyInstanceUID, patient); err != nil {
				return failure(err)
			} else if needsIssuer {
				unasked = patient.Issuer
			}
		}
		answer := s.answer(c, q, m, unasked)
		if remote.IsMarked(q.id) {
			remote.MarkUnlimited(answer)
		}
		if wantsDossier {
			if err := s.addDossier(ctx, c, m.StudyInstanceUID, answer); err != nil {
				return failure(err)
			}
		}
		if err := yield(answer, pending); err != nil {
			return dimse.Result{Status: dimse.StatusCancel}
		}
	}
	return s.complete(v)
}

// complete is the final response to a query whose matches were all sent.
func (s *Server) complete(v verdict.Verdict) dimse.Result {
	r := dimse.Result{Status: dimse.StatusSuccess, ErrorComment: s.commentOn(v)}
	if v.IsPart() {
		r.Status = dimse.StatusCoerced
	}
	return r
}

// commentOn returns the Error Comment of an answer that has ended. No status says that a node is
// stale (design P7), so a success has one too if the node was behind at its start or at its end.
func (s *Server) commentOn(v verdict.Verdict) string {
	v.Add(s.cfg.Archive.Ring().Standing())
	v.Unread = false // the status of each match has said that
	if reasons := v.Reasons(); len(reasons) > 0 {
		return reasons[0].Brief
	}
	return ""
}

// pending is the status of matches: FF00 when every key is matched, where it has a value, and answered, FF01 when optional keys are not (PS3.4
// §C.4.1.1.4). described tells that headers were read.
func (q *request) pending(described bool) uint16 {
	for i := range q.id.Elements {
		el := &q.id.Elements[i]
		switch tag := el.Tag; {
		case tag.IsGroupLength():
			continue
		case tag == dicom.QueryRetrieveLevel || tag == dicom.SpecificCharacterSet || tag == dicom.RetrieveAETitle ||
			tag == dicom.TimezoneOffsetFromUTC || tag == dicom.InstanceAvailability:
			continue
		}
		matched, returned := query.Supports(el.Tag, q.level)
		if (!returned || !matched && !el.IsEmpty()) && !(described && query.InHeaders(el.Tag)) {
			return dimse.StatusPendingWarning
		}
	}
	return dimse.StatusPending
}
