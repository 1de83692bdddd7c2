package reports

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/reports/internal/markup"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A person is a name as a DICOM PN, and a birth date as a DA. Either may be unknown.
type person struct {
	Name string `json:"name,omitempty"`
	Born string `json:"born,omitempty"`
}

func readPerson(pid hl7.Group) person {
	p := person{Name: oneLine(pid.Get("PID-5").PersonName(), 3*loBytesMax)}
	if born, err := pid.Get("PID-7").Time(); err == nil && born.Precision >= hl7.Day {
		p.Born = born.DA()
	}
	return p
}

// checkTargets refuses a CDA document for another person than the PID describes. If the PID has no
// name, the document's person is the one to compare with the study.
func (a *address) checkTargets(pid hl7.Group, targets []markup.Patient) error {
	var rule catalog.Rule
	for _, t := range targets {
		if len(t.Names) == 0 {
			continue
		}
		if !rule.Knows(a.Person.traits()) {
			a.Person = person{oneLine(t.Names[0], 3*loBytesMax), t.Born}
			continue
		}
		stated := a.Person.traits()
		stated.Sex = strings.ToUpper(pid.Get("PID-8.1").Trimmed())
		fits := func(name string) bool {
			return !rule.Conflict(stated, catalog.Traits{Name: name, BirthDate: t.Born, Sex: t.Sex})
		}
		if !slices.ContainsFunc(t.Names, fits) {
			return hl7.Faultf(hl7.CodeDataType, "OBX-5", "the recordTarget of the CDA document is another person than the PID describes; send the document with its own patient")
		}
	}
	return nil
}

func personOf(study *catalog.Study) (person, error) {
	set, err := decodeSet(study.PatientAttributes)
	if err != nil {
		return person{}, err
	}
	return person{set.String(dicom.PatientName), set.String(dicom.PatientBirthDate)}, nil
}

func decodeSet(attributes []byte) (*dicom.Dataset, error) {
	set, err := dicom.Decode(attributes, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil {
		return nil, fmt.Errorf("%w: attributes of a study: %w", status.ErrCorrupt, err)
	}
	return set, nil
}

func (p person) traits() catalog.Traits { return catalog.Traits{Name: p.Name, BirthDate: p.Born} }

// An exam is a study as it is served, and as its instances were stored.
type exam struct {
	beforeMerge    []catalog.Traits
	served, stored *catalog.Study
	is, was        person
	// move is the ID of the correction that last gave the study to another patient, or empty.
	move string
	// given is the person to whom that correction gave it.
	given catalog.Traits
	rule  catalog.Rule
	// further is what furtherOrder says of the report that is being filed.
	further string
}

func (s *Service) exam(ctx context.Context, uid string) (e exam, err error) {
	e.rule = catalog.RuleOf(s.cfg.Catalog)
	var move *catalog.CorrectionRecord
	if e.stored, move, err = s.reader().StudyAsStored(ctx, uid); err == nil {
		e.served, err = s.reader().Study(ctx, uid)
	}
	if err != nil {
		return e, fmt.Errorf("study of a report: %w", err)
	}
	if move != nil && move.IsAutomatic() { // as if the device had sent it so
		e.stored.PatientKey, e.stored.PatientAttributes = move.To, move.PatientAttributes
	} else if move != nil {
		e.move, e.given = hex.EncodeToString(move.ID[:]), catalog.TraitsOf(move.PatientAttributes)
	}
	if e.is, err = personOf(e.served); err == nil {
		e.was, err = personOf(e.stored)
	}
	if err == nil {
		e.beforeMerge, err = s.beforeMerge(ctx, uid)
	}
	return e, err
}

// beforeMerge returns the accepted descriptions under a study's ID, if that ID was merged away.
func (s *Service) beforeMerge(ctx context.Context, uid string) (list []catalog.Traits, _ error) {
	own, err := s.reader().Claim(ctx, uid)
	if err != nil || own.Named == own.Patient {
		return nil, err
	}
	claims, err := s.reader().Claims(ctx, own.Patient)
	rule := catalog.RuleOf(s.cfg.Catalog)
	isSurvivors := !rule.Conflict(own.Own, own.Filed) // it may have got the merged ID by a typing error
	for _, c := range claims {
		if c.Named == own.Named && c.Doubt.Kind == 0 && !slices.Contains(list, c.Own) && !(isSurvivors && rule.Conflict(c.Own, own.Own)) {
			list = append(list, c.Own)
		}
	}
	if err != nil || isSurvivors || own.Doubt.Kind != 0 {
		return list, err
	}
	corrections, err := s.reader().PatientCorrections(ctx, own.Named)
	last := own.Own
	for _, c := range corrections { // the patient may have married before the merge
		if given := catalog.TraitsOf(c.PatientAttributes); c.Kind == catalog.CorrectPatient {
			last = catalog.Traits{Name: cmp.Or(given.Name, last.Name), BirthDate: cmp.Or(given.BirthDate, last.BirthDate), Sex: cmp.Or(given.Sex, last.Sex)}
		}
	}
	return append(list, last), err
}

// contradicts reports whether the study is of somebody else than p. A sender that has not heard of
// a merge or a correction still describes the patient as the images do.
func (e exam) contradicts(p person) bool {
	fits := func(t catalog.Traits) bool { return e.rule.Same(t, p.traits()) }
	asStored := e.move == "" && fits(e.was.traits()) || slices.ContainsFunc(e.beforeMerge, fits)
	return e.rule.Conflict(p.traits(), e.is.traits()) && !asStored
}

// eachMoved calls visit for the reports that were filed while their study was another patient's.
// Corrections change the header of a report, but not its text or its documents.
func (s *Service) eachMoved(ctx context.Context, r *catalog.Reader, uid string, visit func(Version, identity.Doubt) error) error {
	versions, err := List(ctx, r, uid)
	if len(versions) == 0 || err != nil {
		return err
	}
	e, err := s.exam(ctx, uid)
	for i := 0; i < len(versions) && err == nil; i++ {
		v, moved := versions[i], false
		if moved, err = changedPerson(ctx, r, v, e); !moved && err == nil {
			moved, err = s.describesAnother(ctx, v, e)
		}
		if moved && err == nil {
			err = visit(v, identity.Doubt{
				Kind: identity.MovedReport, Message: v.message, Study: uid, Patients: []catalog.PatientKey{e.served.PatientKey},
				Why: "The study " + uid + " has a report that was filed under another patient. " +
					"Read the report, and reject its series if it names or describes that patient.",
			})
		}
	}
	return err
}

// changedPerson reports whether a version went to another person, with its study or as a series.
func changedPerson(ctx context.Context, r *catalog.Reader, v Version, e exam) (bool, error) {
	// An ordinary move identifies an unknown patient, or gives the same person another ID.
	isOrdinary := func(was person) bool { return e.rule.Identifies(was.traits(), e.is.traits()) }
	// The patient may have married since the move.
	then := e.is.traits()
	if e.rule.Same(e.given, then) {
		then = e.given
	}
	// A curator has said that a description which said too little is the patient's.
	isConfirmed := e.stored.PatientKey == e.served.PatientKey && !e.rule.Conflict(e.was.traits(), then) ||
		e.rule.Identifies(e.was.traits(), then)
	study := e.served.StudyInstanceUID
	for _, series := range slices.Compact(v.Series()) {
		for in, err := range r.Served(ctx, study, series) {
			if err != nil {
				return false, err
			}
			if in.Instance.StudyInstanceUID == study {
				if v.move != e.move && (v.move != "" || !isOrdinary(e.was) && !isConfirmed) {
					return true, nil
				}
				continue
			}
			home, _, err := r.StudyAsStored(ctx, in.Instance.StudyInstanceUID)
			if status.IsNotFound(err) {
				return v.move != "" || in.Whose.Refiled, nil
			} else if err != nil {
				return false, err
			}
			was, err := personOf(home)
			if err != nil || v.move != "" || in.Whose.Refiled && !isOrdinary(was) {
				return true, err
			}
		}
	}
	return false, nil
}

// questionMoved asks quality control about the reports of eachMoved.
func (s *Service) questionMoved(ctx context.Context, uid string) error {
	if s.island != nil { // a question needs a quorum, so Apply asks it later
		return nil
	}
	return s.eachMoved(ctx, s.reader(), uid, func(_ Version, d identity.Doubt) error { return s.cfg.Identity.Raise(ctx, d) })
}

// endMootQuestions removes the open questions that no study of their patient raises any more.
func (s *Service) endMootQuestions(ctx context.Context) error {
	return s.cfg.Identity.Retract(ctx, identity.MovedReport, func(open identity.Doubt) (bool, error) {
		if asks, err := s.cfg.Referrers.StillAsks(ctx, open); asks || err != nil {
			return false, err
		}
		if len(open.Patients) == 0 || open.Patients[0].ID == "" {
			return open.Message == "", nil // only a question about a device's series has no message
		}
		moot := true
		studies, err := s.reader().PatientStudies(ctx, open.Patients[0])
		for i := 0; i < len(studies) && moot && err == nil; i++ {
			err = s.eachMoved(ctx, s.reader(), studies[i].StudyInstanceUID, func(v Version, _ identity.Doubt) error {
				moot = moot && v.message != open.Message
				return nil
			})
		}
		return moot, err
	})
}

// questionedSeries implements identity.Reports.
func (s *Service) questionedSeries(ctx context.Context, r *catalog.Reader, uid string) (series []string, err error) {
	err = s.eachMoved(ctx, r, uid, func(v Version, d identity.Doubt) error {
		answer, err := s.cfg.Identity.Answered(ctx, d)
		if answer == "" {
			series = append(series, v.Series()...)
		}
		return err
	})
	if status.IsNotFound(err) { // the catalog does not have the study yet
		err = nil
	}
	return series, err
}

// Series returns the UIDs of the version's series.
func (v Version) Series() (uids []string) {
	for _, o := range slices.Concat([]Object{v.Text}, v.PDFs, v.CDAs, v.copies) {
		if o.SeriesInstanceUID != "" {
			uids = append(uids, o.SeriesInstanceUID)
		}
	}
	return uids
}
