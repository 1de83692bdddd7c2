// Package remote lists what another DICOM system holds, and says whether the list is complete.
//
// Many archives limit the answers to a C-FIND. Some end a limited answer with a status such as FE00
// or A700, and others report success. The functions here detect both, and split the query until
// every part fits:
//
//	conn := remote.NewConn(dial, dimse.StudyRootFind)
//	defer conn.Close(ctx)
//	report, err := remote.Studies(ctx, conn, keys, func(study *dicom.Dataset) error { ... })
//
// The list is complete if err is nil and report.Gaps is empty. That verdict rests on four
// assumptions about the archive:
//
//   - A limit that is not signalled is the same for every query of a level, and is at least 2.
//   - If no split of an answer shows more matches, the answer can have been limited only if its
//     size is a round number.
//   - The archive takes wildcards in UIDs, or returns a study that lacks a value for every query on
//     that attribute (PS3.4 C.2.2.1.2). An archive that does neither can hide a study that lacks a
//     value and that no other attribute tells apart from a full answer's worth of studies.
//   - If an archive that sends limited answers sends no match for IDs that end in "_" or "%", it has none.
package remote

import (
	"context"
	"errors"
	"iter"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
)

// A Finder sends one C-FIND and yields its answers. It yields a *dimse.StatusError for a final
// status other than success. If it has skipped matches that the archive cannot read, its last error
// has a method Unreadable() int that counts them.
type Finder interface {
	Find(ctx context.Context, keys *dicom.Dataset) iter.Seq2[*dicom.Dataset, error]
}

// A Gap is a query whose answer may be incomplete. Query can hold a Patient ID: do not log it.
type Gap struct {
	// Query lists the matching keys as KEYWORD=VALUE.
	Query string `json:"query"`
	Why   string `json:"why"`
}

// A Report says how a listing went.
type Report struct {
	// Limited is true if the other system limited an answer, even if the parts then fitted.
	Limited bool
	// Gaps is empty if the list is complete.
	Gaps []Gap
}

// ErrTooMany means that a list is longer than this package keeps track of.
var ErrTooMany = errors.New("too many matches")

const (
	// studiesMax and instancesMax bound the memory of a listing. A study takes about 15 bytes.
	studiesMax   = 20_000_000
	instancesMax = 200_000
)

// Studies calls each once for every study that matches keys. An error from each ends the listing.
// The studies that were passed to each are valid whatever Studies returns.
func Studies(ctx context.Context, f Finder, keys *dicom.Dataset, each func(*dicom.Dataset) error) (Report, error) {
	keys = with(keys, field{tag: dicom.QueryRetrieveLevel}, "STUDY")
	return newSearch(f, studyLevel, each).run(ctx, keys, 0)
}

// Worklist calls each once for every Modality Worklist entry that matches keys. keys must hold a
// Scheduled Procedure Step Sequence with one item.
func Worklist(ctx context.Context, f Finder, keys *dicom.Dataset, each func(*dicom.Dataset) error) (Report, error) {
	if steps := keys.Get(dicom.ScheduledProcedureStepSequence); steps == nil || len(steps.Items) != 1 {
		return Report{}, errors.New("a worklist query needs one Scheduled Procedure Step item")
	}
	return newSearch(f, worklistLevel, each).run(ctx, keys, 0)
}

// A level describes the queries for one kind of record.
type level struct {
	// identity tells records apart. The first field also serves to ask for a record that is not there.
	identity []field
	// splits are tried in this order.
	splits []split
	// wider returns ever wider queries, to see whether the archive can give a longer answer.
	wider func(keys *dicom.Dataset, sample []*dicom.Dataset) []*dicom.Dataset
	// crossCheck repeats a limited listing with other splits, to find records that lack a value.
	crossCheck bool
	max        int
}

var (
	studyUID  = field{tag: dicom.StudyInstanceUID}
	studyDate = field{tag: dicom.StudyDate}
	patientID = field{tag: dicom.PatientID}
	accession = field{tag: dicom.AccessionNumber}
	stepDate  = field{tag: dicom.ScheduledProcedureStepStartDate, inStep: true}
	stepTime  = field{tag: dicom.ScheduledProcedureStepStartTime, inStep: true}
	stepKind  = field{tag: dicom.Modality, inStep: true}

	studyLevel = level{
		identity: []field{studyUID}, wider: widerStudies, crossCheck: true, max: studiesMax,
		splits: []split{
			bySuffix(studyUID), byPrefix(studyUID), byDate(studyDate), byTime(field{tag: dicom.StudyTime}),
			bySuffix(patientID), byPrefix(patientID), bySuffix(accession), byPrefix(accession),
			byModality(field{tag: dicom.ModalitiesInStudy}),
		},
	}
	worklistLevel = level{
		identity: []field{
			patientID, studyUID, accession, {tag: dicom.RequestedProcedureID}, stepDate, stepTime, stepKind,
			{tag: dicom.ScheduledProcedureStepID, inStep: true}, {tag: dicom.ScheduledStationAETitle, inStep: true},
		},
		splits: []split{
			byDate(stepDate), byTime(stepTime), bySuffix(patientID), byPrefix(patientID), byModality(stepKind), bySuffix(accession),
		},
		wider: func(keys *dicom.Dataset, _ []*dicom.Dataset) []*dicom.Dataset {
			return []*dicom.Dataset{with(keys, stepDate, "")}
		},
		max: instancesMax,
	}
)

// uidLevel is the level of series or of instances, which only their UIDs tell apart.
func uidLevel(tag dicom.Tag) level {
	uid := field{tag: tag}
	return level{identity: []field{uid}, splits: []split{bySuffix(uid), byPrefix(uid)}, max: instancesMax}
}

// widerStudies asks for the weeks, then the years around a study, and only then for everything,
// which is slow on a large archive.
func widerStudies(_ *dicom.Dataset, sample []*dicom.Dataset) (queries []*dicom.Dataset) {
	all := keysOf(dicom.QueryRetrieveLevel, "STUDY", dicom.StudyInstanceUID)
	for _, study := range sample {
		if day, ok := dayNumber(studyDate.of(study)); ok {
			for _, days := range []int{7, 400} {
				queries = append(queries, with(all, studyDate, dayText(day-days)+"-"+dayText(day+days)))
			}
			break
		}
	}
	return append(queries, all)
}

// A field is an attribute of a query or an answer.
type field struct {
	tag    dicom.Tag
	inStep bool // the attribute is in the Scheduled Procedure Step Sequence
}

func (f field) holder(d *dicom.Dataset) *dicom.Dataset {
	if !f.inStep {
		return d
	}
	if steps := d.Get(dicom.ScheduledProcedureStepSequence); steps != nil && len(steps.Items) > 0 {
		return steps.Items[0]
	}
	return new(dicom.Dataset)
}

func (f field) of(d *dicom.Dataset) string { return strings.Join(f.holder(d).Strings(f.tag), `\`) }

// with returns a copy of keys in which f has the value.
func with(keys *dicom.Dataset, f field, value string) *dicom.Dataset {
	keys = keys.Clone()
	f.holder(keys).SetStrings(f.tag, value)
	return keys
}

// keysOf returns a query with one matching key and some return keys.
func keysOf(tag dicom.Tag, value string, returned ...dicom.Tag) *dicom.Dataset {
	keys := new(dicom.Dataset)
	keys.SetStrings(tag, value)
	for _, tag := range returned {
		keys.SetStrings(tag)
	}
	return keys
}

// describe lists the matching keys of a query.
func describe(keys *dicom.Dataset) string {
	var words []string
	for _, key := range keys.Elements {
		switch {
		case len(key.Items) > 0:
			words = append(words, describe(key.Items[0]))
		case !key.IsEmpty() && key.Tag != dicom.QueryRetrieveLevel && key.Tag != dicom.SpecificCharacterSet:
			words = append(words, key.Tag.Keyword()+"="+field{tag: key.Tag}.of(keys))
		}
	}
	return strings.Join(words, " ")
}

// A Conn is a Finder on an association. It opens a new association after a query that was cancelled
// or broken off, because some archives abort at a C-CANCEL. It is for one goroutine.
type Conn struct {
	dial   func(context.Context) (*dimse.Client, error)
	class  string
	client *dimse.Client
}

// NewConn returns a Conn for an information model, such as dimse.StudyRootFind.
func NewConn(dial func(context.Context) (*dimse.Client, error), class string) *Conn {
	return &Conn{dial: dial, class: class}
}

// Client returns the open association, and opens one if there is none.
func (c *Conn) Client(ctx context.Context) (client *dimse.Client, err error) {
	if c.client == nil {
		c.client, err = c.dial(ctx)
	}
	return c.client, err
}

// ErrPart ends an answer about a study of which the archive has only a part.
var ErrPart = errors.New("it says that it has only a part of the study")

// Find implements Finder.
func (c *Conn) Find(ctx context.Context, keys *dicom.Dataset) iter.Seq2[*dicom.Dataset, error] {
	return func(yield func(*dicom.Dataset, error) bool) {
		client, err := c.Client(ctx)
		if err != nil {
			yield(nil, err)
			return
		}
		keys, usable := keys, true
		level := keys.String(dicom.QueryRetrieveLevel)
		if level == "STUDY" {
			keys = Marked(client, keys)
		}
		for match, err := range client.Find(ctx, dimse.QueryArgs{SOPClass: c.class, Identifier: keys}) {
			if warning := statusOf(err); warning != nil && warning.Status == dimse.StatusCoerced {
				if level == "SERIES" || level == "IMAGE" { // narrower queries would not find the rest
					yield(nil, ErrPart)
				}
				break
			}
			if more := yield(match, err); !more || err != nil {
				usable = statusOf(err) != nil
				break
			}
		}
		if !usable {
			c.Close(ctx)
		}
	}
}

// Close releases the association, if one is open.
func (c *Conn) Close(ctx context.Context) {
	if c.client != nil {
		c.client.Release(ctx) // the answers are valid however the association ends
		c.client.Close()
		c.client = nil
	}
}

func statusOf(err error) *dimse.StatusError {
	var status *dimse.StatusError
	errors.As(err, &status)
	return status
}

// IsRefusal reports whether an error of Find means that the archive answers no such query from this
// caller. After any other error, a later query may succeed.
func IsRefusal(err error) bool {
	if s := statusOf(err); s != nil {
		switch s.Status {
		case dimse.StatusNotAuthorized, dimse.StatusClassNotSupported, dimse.StatusUnrecognized, dimse.StatusMismatch:
			return true
		}
	}
	return errors.Is(err, dul.ErrContext) || errors.As(err, new(*dul.Rejection))
}
