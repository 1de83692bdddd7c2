package recorder

import (
	"bytes"
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/dicom"
)

const (
	// queryBytesMax leaves room for the rest of a syslog message. A longer query is not kept.
	queryBytesMax = 8 << 10
	// queriesBytesMax bounds all kept queries, each of which also costs queryOverheadBytes.
	queriesBytesMax    = 16 << 20
	queryOverheadBytes = 256
)

type queryKey struct{}

// WithQuery returns a context whose searches have a query. The function is called only if the node
// has an audit repository.
func WithQuery(ctx context.Context, query func() audit.Query) context.Context {
	return context.WithValue(ctx, queryKey{}, query)
}

// WithIdentifier is WithQuery for a C-FIND. Its records also list the keys that have a value.
func WithIdentifier(ctx context.Context, class string, identifier *dicom.Dataset) context.Context {
	if identifier == nil {
		return ctx
	}
	ctx = access.WithRequest(ctx, &access.Request{Object: strings.Join(keysIn(identifier), ", ")})
	return WithQuery(ctx, func() audit.Query {
		encoded, err := identifier.Encode(nil, dicom.ExplicitVRLittleEndian)
		if err != nil {
			return audit.Query{} // the message then says that the terms are missing
		}
		return audit.Query{SOPClass: class, Terms: string(encoded)}
	})
}

// plainKeys are those whose values the log may keep. It already names patients by their IDs. A name or
// a birth date would outlive the patient's erasure.
var plainKeys = []dicom.Tag{
	dicom.QueryRetrieveLevel, dicom.PatientID, dicom.IssuerOfPatientID, dicom.AccessionNumber, dicom.StudyDate, dicom.StudyTime,
	dicom.Modality, dicom.ModalitiesInStudy, dicom.ScheduledStationAETitle, dicom.ScheduledStationName, dicom.ScheduledProcedureStepStatus,
	dicom.ScheduledProcedureStepStartDate, dicom.ScheduledProcedureStepStartTime,
}

func keysIn(identifier *dicom.Dataset) (keys []string) {
	for _, el := range identifier.Elements {
		for _, item := range el.Items[:min(len(el.Items), 1)] {
			keys = append(keys, keysIn(item)...)
		}
		if len(bytes.Trim(el.Value, "* \x00")) == 0 || el.Tag == dicom.SpecificCharacterSet || el.Tag.IsGroupLength() {
			continue
		}
		value := "(hidden)"
		if slices.Contains(plainKeys, el.Tag) {
			value = strings.Join(identifier.Strings(el.Tag), `\`)
		}
		keys = append(keys, cmp.Or(el.Tag.Keyword(), el.Tag.String())+"="+value)
	}
	return keys
}

// URLQuery returns the query of an HTTP search. It leaves out a bearer token (RFC 6750 §2.3).
func URLQuery(path string, parameters url.Values) audit.Query {
	kept := url.Values{}
	for name, values := range parameters {
		if name != "access_token" {
			kept[name] = values
		}
	}
	return audit.Query{Terms: (&url.URL{Path: path, RawQuery: kept.Encode()}).String()}
}

// queryIn returns the query of a search, if it is to be kept.
func (rec *Recorder) queryIn(ctx context.Context, act access.Action) audit.Query {
	if !rec.cfg.KeepQueries || !act.Reads() {
		return audit.Query{}
	}
	if query, ok := ctx.Value(queryKey{}).(func() audit.Query); ok {
		if q := query(); len(q.Terms) <= queryBytesMax {
			return q
		}
	}
	return audit.Query{}
}

// QueryOf returns the query of a recent record of this node, or the zero value.
func (rec *Recorder) QueryOf(r *audit.Record) audit.Query {
	id := entryID{r.Log, r.Index}
	if r.AddsTo != nil {
		id.index = *r.AddsTo
	}
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return rec.queries.byEntry[id]
}

type entryID struct {
	log   string
	index int64
}

// recentQueries holds the newest queries.
type recentQueries struct {
	byEntry map[entryID]audit.Query
	order   []entryID // oldest first
	bytes   int
}

func (q *recentQueries) add(id entryID, query audit.Query) {
	if query.Terms == "" {
		return
	}
	if q.byEntry == nil {
		q.byEntry = map[entryID]audit.Query{}
	}
	q.byEntry[id], q.order = query, append(q.order, id)
	q.bytes += len(query.Terms) + queryOverheadBytes
	for q.bytes > queriesBytesMax {
		q.bytes -= len(q.byEntry[q.order[0]].Terms) + queryOverheadBytes
		delete(q.byEntry, q.order[0])
		q.order = q.order[1:]
	}
}
