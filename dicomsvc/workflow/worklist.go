package workflow

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// WorklistItem names an entry of the Modality Worklist: a Scheduled Procedure Step (PS3.4 §K.6.1.1).
type WorklistItem struct {
	StudyInstanceUID         string
	ScheduledProcedureStepID string
}

var errNoEntry = fmt.Errorf("%w: no such worklist item", status.ErrNotFound)

func (w WorklistItem) key() string { return w.StudyInstanceUID + "/" + w.ScheduledProcedureStepID }

// Words of Scheduled Procedure Step Status (0040,0020) for what a performed step says (PS3.3 §C.4.10). STARTED is a defined
// term; the other two are what worklists in the field say.
const (
	stepScheduled    = "SCHEDULED" // of an entry that names no status
	stepStarted      = "STARTED"
	stepCompleted    = "COMPLETED"
	stepDiscontinued = "DISCONTINUED"
)

// worklistRequired are the attributes without which an answer to a modality would break the rules (PS3.4 Table K.6-1, return
// key type 1) and that nobody can make up, of the item and of its Scheduled Procedure Step.
var (
	worklistRequired = []dicom.Tag{dicom.PatientName, dicom.PatientID}
	stepRequired     = []dicom.Tag{dicom.Modality, dicom.ScheduledStationAETitle, dicom.ScheduledProcedureStepStartDate, dicom.ScheduledProcedureStepStartTime}
)

// Worklist yields the entries of the Modality Worklist that match all keys, by start date, each whole and in UTF-8. It
// reads the local replica, with what modalities told this node of steps they perform, so it answers in an island too. Steps that are completed or
// discontinued are left out unless a key asks for Scheduled Procedure Step Status. how says what matches beyond the baseline: names, empty and multiple
// values, and the offset from UTC of dates and times. The data sets belong to the caller. Errors: ErrDenied, ErrMalformed.
func (svc *Service) Worklist(ctx context.Context, p catalog.Principal, keys []catalog.Key, how catalog.Extended) iter.Seq2[*dicom.Dataset, error] {
	return func(yield func(*dicom.Dataset, error) bool) {
		c, err := svc.cfg.Guard.Begin(p, access.Worklist)
		defer func() { c.End(ctx, err) }()
		if err == nil {
			err = svc.worklist(ctx, svc.scopeOf(c.Who, access.Worklist).asking(keys), keys, how, func(item *dicom.Dataset) bool {
				c.Instances++
				c.ShowSet(ctx, item)
				return yield(item, nil)
			})
		}
		if err != nil {
			yield(nil, err)
		} else if c.Instances == 0 && p.Kind == catalog.PrincipalAE {
			c.Outcome = emptyAnswer{svc, c.Who, how}.explain(ctx, keys)
		}
	}
}

// WorklistItem returns one entry, whatever its status. ErrNotFound when there is none.
func (svc *Service) WorklistItem(ctx context.Context, p catalog.Principal, item WorklistItem) (set *dicom.Dataset, err error) {
	c, err := svc.cfg.Guard.Begin(p, access.Worklist)
	defer func() {
		c.ShowSet(ctx, set)
		c.End(ctx, err)
	}()
	if err != nil {
		return nil, err
	}
	svc.cfg.Ring.TryCatchUp(ctx, cluster.CatchUpTimeout) // without a quorum what is known here has to do
	record, err := svc.scheduledItem(ctx, item)
	switch {
	case err != nil:
		return nil, err
	case record == nil:
		return nil, errNoEntry
	}
	waiting, err := svc.steps.get(ctx, svc)
	if err != nil {
		return nil, err
	}
	if set, err = svc.worklistEntry(ctx, waiting, record.Body); err != nil {
		return nil, err
	}
	if err := svc.scopeOf(c.Who, access.Worklist).require(ctx, set, errNoEntry); err != nil {
		return nil, err
	}
	return set, nil
}

// worklistEntry decodes an entry and puts the status of its step into it.
func (svc *Service) worklistEntry(ctx context.Context, waiting map[catalog.StepID]catalog.PerformedState, body []byte) (*dicom.Dataset, error) {
	item, err := decodeSet(body)
	if err != nil {
		return nil, err
	}
	step := item.Get(dicom.ScheduledProcedureStepSequence).Items[0]
	state, err := svc.stepState(ctx, waiting, item)
	if word := stepStatus(state); word != "" {
		step.SetStrings(dicom.ScheduledProcedureStepStatus, word)
	} else if step.String(dicom.ScheduledProcedureStepStatus) == "" {
		step.SetStrings(dicom.ScheduledProcedureStepStatus, stepScheduled)
	}
	return item, err
}

func (svc *Service) worklist(ctx context.Context, s *scope, keys []catalog.Key, how catalog.Extended, yield func(*dicom.Dataset) bool) error {
	asked := keys
	if len(s.ids) > 0 {
		asked = []catalog.Key{{Tag: dicom.PatientID, Values: s.ids}}
	}
	keys, statusKeys, date := splitWorklistKeys(keys)
	keys, period := splitPeriod(withoutPlaceholders(keys))
	keys, byPatient, err := s.splitPatient(keys, how, selectsEntry)
	if err != nil {
		return err
	}
	filter, err := svc.newEntryFilter(keys, how)
	if err != nil {
		return err
	}
	byStatus, err := catalog.NewFilter(statusKeys)
	if err != nil {
		return fmt.Errorf("%w: %w", status.ErrMalformed, err)
	}
	performed, err := svc.steps.get(ctx, svc)
	if err != nil {
		return err
	}
	low, high := filter.bounds(date)
	wants := func(word string) bool {
		return (len(statusKeys) > 0 || !isFinished(word)) && byStatus.MatchText(dicom.ScheduledProcedureStepStatus, word)
	}
	stored, err := svc.searchEntries(asked, how, low, high)
	if oneDay := low != "" && low == high; err == nil && !oneDay && !wants(stepCompleted) && !wants(stepDiscontinued) {
		err = stored.skipFinished(ctx, performed)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", status.ErrResources, err)
	}
	for record, err := range svc.scheduled(ctx, stored) {
		if err != nil {
			return err
		}
		if s.read++; s.readMax > 0 && s.read > s.readMax {
			return errTooMany
		}
		ok, modality, err := filter.match(record.Body)
		if ok && err == nil {
			ok, err = byPatient.match(ctx, record.Body)
		}
		if err != nil {
			return err
		}
		if !ok {
			continue
		}
		item, err := svc.worklistEntry(ctx, performed, record.Body)
		if err != nil {
			return err
		}
		filter.how.Adjust(item)
		step := item.Get(dicom.ScheduledProcedureStepSequence).Items[0]
		if !period.holds(step) {
			continue
		}
		filter.station.assign(step)
		if modality != "" {
			step.SetStrings(dicom.Modality, modality)
		}
		if !wants(step.String(dicom.ScheduledProcedureStepStatus)) {
			continue
		}
		if covered, err := s.show(ctx, item); err != nil {
			return err
		} else if !covered {
			continue
		}
		if !yield(item) {
			return nil
		}
	}
	return nil
}

func stepStatus(state catalog.PerformedState) string {
	switch state {
	case catalog.PerformedInProgress:
		return stepStarted
	case catalog.PerformedCompleted:
		return stepCompleted
	case catalog.PerformedDiscontinued:
		return stepDiscontinued
	}
	return ""
}

// splitWorklistKeys takes the status of the step, which the entry itself does not know, out of the keys, and returns the
// values of its start date, by which entries are found.
func splitWorklistKeys(keys []catalog.Key) (others, status []catalog.Key, date []string) {
	others = slices.Clone(keys)
	for i := range others {
		if others[i].Tag != dicom.ScheduledProcedureStepSequence {
			continue
		}
		var step []catalog.Key
		for _, k := range others[i].Item {
			switch k.Tag {
			case dicom.ScheduledProcedureStepStatus:
				if len(k.Values) > 0 {
					status = append(status, k)
				}
				continue
			case dicom.ScheduledProcedureStepStartDate:
				date = k.Values
			}
			step = append(step, k)
		}
		others[i].Item = step
	}
	return others, status, date
}

// workFilter finds planned work.
type workFilter struct {
	filter *catalog.Filter
	how    catalog.Extended
}

func (svc *Service) newWorkFilter(keys []catalog.Key, how catalog.Extended) (*workFilter, error) {
	if how.Zone != "" && svc.cfg.LocalTime != nil {
		how.Local = svc.cfg.LocalTime()
	}
	filter, err := catalog.NewExtendedFilter(keys, how)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", status.ErrMalformed, err)
	}
	return &workFilter{filter, how}, nil
}

// match reports whether a record matches, with its dates and times at the offset that was asked for.
func (f *workFilter) match(body []byte) (bool, error) {
	if f.how.Zone == "" {
		return f.filter.Match(body), nil
	}
	set, err := decodeSet(body)
	if err != nil {
		return false, err
	}
	f.how.Adjust(set)
	moved, err := set.Encode(nil, dicom.ExplicitVRLittleEndian)
	return err == nil && f.filter.Match(moved), err
}

// bounds is dateBounds for the dates as they are recorded: those of another offset from UTC may be a day off.
func (f *workFilter) bounds(values []string) (low, high string) {
	low, high = dateBounds(values)
	if f.how.Zone == "" {
		return low, high
	}
	return dayBeside(low, -1), dayBeside(high, 1)
}

// dayBeside returns the date so many days later, "" for what is no date.
func dayBeside(date string, days int) string {
	at, err := time.Parse("20060102", date[:min(8, len(date))])
	if err != nil {
		return ""
	}
	return at.AddDate(0, 0, days).Format("20060102")
}

// dateBounds returns the first and the last date that a key's one value can match; empty: open.
func dateBounds(values []string) (low, high string) {
	if len(values) != 1 || strings.ContainsAny(values[0], "*?") {
		return "", ""
	}
	low, high, isRange := strings.Cut(plainDate(values[0]), "-")
	if !isRange {
		high = low
	}
	return low, high
}

// plainDate drops the dots of ACR-NEMA dates and the padding.
func plainDate(s string) string { return strings.ReplaceAll(strings.Trim(s, " \x00"), ".", "") }

// PutWorklistItem adds an entry to the Modality Worklist or takes the place of the one with the same Study Instance UID and
// Scheduled Procedure Step ID; where these are missing they are made up. It needs a quorum. Errors: *AttributeFault,
// ErrDenied, ErrLimit, ErrResources.
func (svc *Service) PutWorklistItem(ctx context.Context, p catalog.Principal, set *dicom.Dataset) (item WorklistItem, created bool, err error) {
	err = svc.schedule(ctx, p, about{set: set}, func(p catalog.Principal) error {
		set := set.Clone()
		step, err := svc.completeWorklistItem(set)
		if err != nil {
			return err
		}
		item = WorklistItem{StudyInstanceUID: set.String(dicom.StudyInstanceUID), ScheduledProcedureStepID: step.String(dicom.ScheduledProcedureStepID)}
		stamp(set, svc.cfg.Guard.Directory().Sender(p).Issuer)
		return svc.changeWork(ctx, p, worklistTable, item.key(), func(known *rec.Row) (rec.Row, error) {
			set := set.Clone()
			if known != nil {
				if err := svc.scopeOf(p, access.Schedule).replace(ctx, known.Body, set); err != nil {
					return rec.Row{}, err
				}
			}
			body, err := encodeSet(set)
			if err != nil {
				return rec.Row{}, err
			}
			if created = known == nil; !created && string(known.Body) == string(body) {
				return rec.Row{}, rec.ErrUnchanged
			}
			return rec.Row{Index: plainDate(step.String(dicom.ScheduledProcedureStepStartDate)), Body: body}, nil
		})
	})
	return item, created, err
}

// completeWorklistItem checks an entry and fills in what can be made up. It returns its one scheduled step.
func (svc *Service) completeWorklistItem(set *dicom.Dataset) (step *dicom.Dataset, err error) {
	if err := required(set, worklistRequired, ""); err != nil {
		return nil, err
	}
	steps := set.Get(dicom.ScheduledProcedureStepSequence)
	switch {
	case steps == nil || len(steps.Items) == 0:
		return nil, &AttributeFault{Tag: dicom.ScheduledProcedureStepSequence, Missing: true, Text: "is missing"}
	case len(steps.Items) > 1:
		return nil, &AttributeFault{Tag: dicom.ScheduledProcedureStepSequence, Text: "has several items: send one entry for each step"}
	}
	step = steps.Items[0]
	if err := required(step, stepRequired, " in the Scheduled Procedure Step Sequence"); err != nil {
		return nil, err
	}
	if set.String(dicom.StudyInstanceUID) == "" {
		uid, err := svc.NewUID()
		if err != nil {
			return nil, err
		}
		set.SetStrings(dicom.StudyInstanceUID, uid)
	}
	if uid := set.String(dicom.StudyInstanceUID); !dicom.ValidUID(uid) { // a modality is to make images under it
		return nil, &AttributeFault{Tag: dicom.StudyInstanceUID, Text: "StudyInstanceUID is not a UID"}
	}
	if err := checkValues(set); err != nil {
		return nil, err
	}
	for _, id := range []struct {
		in  *dicom.Dataset
		tag dicom.Tag
	}{{set, dicom.RequestedProcedureID}, {step, dicom.ScheduledProcedureStepID}} {
		if id.in.String(id.tag) == "" {
			text, err := svc.newShortID()
			if err != nil {
				return nil, err
			}
			id.in.SetStrings(id.tag, text)
		}
	}
	return step, nil
}

// required returns a fault for the first of the tags that has no value in set.
func required(set *dicom.Dataset, tags []dicom.Tag, where string) error {
	for _, tag := range tags {
		if set.String(tag) == "" {
			return &AttributeFault{Tag: tag, Missing: true, Text: "is missing" + where}
		}
	}
	return nil
}

// newShortID returns a random identifier that fits VR SH.
func (svc *Service) newShortID() (string, error) {
	uid, err := svc.NewUID()
	return uid[max(0, len(uid)-16):], err
}

// RemoveWorklistItem takes an entry off the Modality Worklist. Errors: ErrNotFound, ErrDenied, ErrResources.
func (svc *Service) RemoveWorklistItem(ctx context.Context, p catalog.Principal, item WorklistItem) error {
	return svc.schedule(ctx, p, about{study: item.StudyInstanceUID}, func(p catalog.Principal) error {
		return svc.changeWork(ctx, p, worklistTable, item.key(), func(known *rec.Row) (rec.Row, error) {
			if known == nil {
				return rec.Row{}, errNoEntry
			}
			set, err := decodeSet(known.Body)
			if err != nil {
				return rec.Row{}, err
			}
			return rec.Row{}, svc.scopeOf(p, access.Schedule).require(ctx, set, errNoEntry)
		})
	})
}

// schedule is the door of whatever plans work: who may, and the record of it.
func (svc *Service) schedule(ctx context.Context, p catalog.Principal, what about, do func(catalog.Principal) error) error {
	c, err := svc.cfg.Guard.Begin(p, access.Schedule)
	what.note(ctx, &c)
	if err == nil {
		err = do(c.Who)
	}
	c.End(ctx, err)
	return err
}

// stepState returns what has become of an entry.
func (svc *Service) stepState(ctx context.Context, waiting map[catalog.StepID]catalog.PerformedState, entry *dicom.Dataset) (catalog.PerformedState, error) {
	item := itemOf(entry)
	if state, known := waiting[catalog.StepID{StudyInstanceUID: item.StudyInstanceUID, ID: item.ScheduledProcedureStepID}]; known {
		return state, nil
	}
	state, err := stateOf(ctx, svc.cfg.Catalog.Reader, entry)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return state, fmt.Errorf("%w: %w", status.ErrResources, err)
	}
	return state, nil
}
