package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/deid/project"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/words"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// These bound a disc, whose DICOMDIR is kept in memory.
const (
	discStudiesMax   = 500
	discInstancesMax = 100_000
)

const discPaintersMax = 2

var errNothingLeaves = fmt.Errorf("%w: the chosen content leaves nothing of it; choose more, such as all", status.ErrNotFound)

// A DiscRequest asks for the disc of one patient.
type DiscRequest struct {
	Studies []string
	// LeavesOut leaves out the studies that may be another person's, where they would be refused.
	LeavesOut bool
	// MayLackStudies is set if other nodes may hold further studies of the patient.
	MayLackStudies bool
	// Content is access.ContentFinal if it is empty.
	Content access.Content
	// Language is a choice for WithLanguage. It may be empty.
	Language string
	// Tar asks for a tar in place of the ZIP.
	Tar bool
	// Check, if not nil, runs before each study. Its error ends the disc.
	Check func(study string) error
	// Judged, if not nil, gets the verdict on each study before the first byte is written.
	Judged func(study string, v verdict.Verdict)
}

// PlanDisc returns the studies of a disc in their order, and a file name without an extension. It
// refuses several patients, unless they are linked as one person. It refuses a study in question,
// unless r leaves such studies out and has others.
// Errors: status.ErrNotFound, status.ErrMalformed, status.ErrConflict, status.ErrDenied.
func (s *Service) PlanDisc(ctx context.Context, by catalog.Principal, r DiscRequest) (ordered []string, name string, err error) {
	uids := slices.Compact(slices.Sorted(slices.Values(r.Studies)))
	if len(uids) == 0 || len(uids) > discStudiesMax {
		return nil, "", project.Invalid(fmt.Errorf("a disc has from 1 to %d studies", discStudiesMax))
	}
	var studies []*catalog.Match
	var refusal error
	instances := 0
	for _, uid := range uids {
		m, err := s.discStudy(ctx, by, uid)
		if r.LeavesOut && errors.Is(err, status.ErrConflict) {
			refusal = err
			continue
		} else if err != nil {
			return nil, "", err
		}
		n, _ := m.Attributes.Int(dicom.NumberOfStudyRelatedInstances)
		studies, instances = append(studies, m), instances+n
	}
	if len(studies) == 0 {
		return nil, "", refusal
	}
	first := studies[0].PatientKey
	person, err := s.cfg.Linked(ctx, first)
	isOther := func(m *catalog.Match) bool {
		return m.PatientKey != first && !slices.Contains(person, m.PatientKey) || catalog.PlaceholderID(first.ID)
	}
	switch {
	case err != nil:
		return nil, "", err
	case slices.ContainsFunc(studies[1:], isOther):
		return nil, "", project.Invalid(errors.New("a disc is for one patient, and these studies may belong to several; make one for each"))
	case instances > discInstancesMax:
		return nil, "", project.Invalid(fmt.Errorf("a disc has at most %d files; choose fewer studies", discInstancesMax))
	}
	date := func(m *catalog.Match) string {
		return m.Attributes.String(dicom.StudyDate) + m.Attributes.String(dicom.StudyTime)
	}
	slices.SortStableFunc(studies, func(a, b *catalog.Match) int {
		return cmp.Or(cmp.Compare(a.PatientKey.Issuer, b.PatientKey.Issuer), cmp.Compare(a.PatientKey.ID, b.PatientKey.ID), cmp.Compare(date(b), date(a)))
	})
	for _, m := range studies {
		ordered = append(ordered, m.StudyInstanceUID)
	}
	patient := cmp.Or(namePart(studies[0].Attributes.String(dicom.PatientName)), "unnamed")
	return ordered, patient + "_disc_" + s.cfg.Now().Format(time.DateOnly), nil
}

func (s *Service) discStudy(ctx context.Context, by catalog.Principal, uid string) (found *catalog.Match, err error) {
	q := &catalog.Query{Level: catalog.LevelStudy, Limit: 1, Keys: []catalog.Key{{Tag: dicom.StudyInstanceUID, VR: dicom.UI, Values: []string{uid}}}}
	if dicom.UsableUID(uid) {
		for found, err = range verdict.Aside(s.cfg.Query.Search(access.Undisclosed(ctx), by, q)) {
			break
		}
	}
	if found == nil || found.StudyInstanceUID != uid {
		return nil, cmp.Or(err, fmt.Errorf("%w: the archive shows no study %.70q", status.ErrNotFound, uid))
	}
	whole, part, err := s.cfg.Query.Questioned(ctx, uid)
	if whole || part {
		err = fmt.Errorf("%w: study %s may hold another person's images; leave it out, or answer its question in osteon qc list", status.ErrConflict, uid)
	}
	return found, err
}

// StudiesOf returns the studies of a patient and of the linked IDs, as far as by may see them.
// isInDoubt is set if other nodes may hold more of them.
// Errors: status.ErrNotFound, status.ErrDenied.
func (s *Service) StudiesOf(ctx context.Context, by catalog.Principal, patient catalog.PatientKey) (uids []string, isInDoubt bool, _ error) {
	person, err := s.cfg.Linked(ctx, patient)
	if err != nil {
		return nil, false, err
	}
	for _, key := range person {
		// A listing waits for the studies that other nodes have acknowledged, and a search does not.
		all := query.Selection{PatientIDs: []string{key.ID}, Issuer: key.Issuer}
		v, err := VerdictOn(s.cfg.Query.Instances(access.Undisclosed(ctx), by, all))
		if err != nil {
			return nil, false, err
		}
		isInDoubt = isInDoubt || v.InDoubt
		q := &catalog.Query{Level: catalog.LevelStudy, Keys: []catalog.Key{{Tag: dicom.PatientID, VR: dicom.LO, Values: []string{key.ID}}}}
		for m, err := range verdict.Aside(s.cfg.Query.Search(access.Undisclosed(ctx), by, q)) {
			if err != nil {
				return nil, false, err
			} else if m.PatientKey == key {
				uids = append(uids, m.StudyInstanceUID)
			}
		}
	}
	if len(uids) == 0 {
		return nil, false, fmt.Errorf("%w: the patient has no study; check the ID and its issuer with osteon study list", status.ErrNotFound)
	}
	return uids, isInDoubt, nil
}

// WriteDisc writes a patient's disc. named first gets its file name without an extension.
// Errors: those of PlanDisc and of reading.
func (s *Service) WriteDisc(ctx context.Context, by catalog.Principal, r DiscRequest, w io.Writer, named func(string)) error {
	content, err := r.Content.Clean(access.ContentFinal)
	if err == nil {
		_, err = words.For(ctx, r.Language)
	}
	if err != nil {
		return err
	}
	studies, name, err := s.PlanDisc(ctx, by, r)
	if err != nil {
		return err
	}
	named(name)
	all := query.Selection{StudyInstanceUIDs: studies, Confirmed: true, ForPatient: true, Content: cmp.Or(content, access.ContentFinal)}
	verdicts := map[string]verdict.Verdict{}
	besides := verdict.Verdict{InDoubt: r.MayLackStudies}
	for _, uid := range r.Studies {
		v := verdict.Verdict{LeftOut: 1}
		if slices.Contains(studies, uid) {
			if verdicts[uid], err = VerdictOn(s.cfg.Query.Instances(access.Undisclosed(ctx), by, query.Selection{StudyInstanceUIDs: []string{uid}})); err != nil {
				return err
			}
			v = verdicts[uid]
		} else {
			besides.Add(v) // the disc must not name another person's study
		}
		if r.Judged != nil {
			r.Judged(uid, v)
		}
	}
	if !besides.IsPlain() {
		verdicts[""] = besides
	}
	all.Judged = new(verdict.Verdict)
	disc := &Disc{
		By: by, Verdicts: verdicts,
		Instances: verdict.Aside(s.cfg.Query.Instances(access.Undisclosed(ctx), by, all)), Headers: s.discHeaders(ctx, by, all, r.Check),
		Issuers: s.cfg.Query.Issuers(), Codecs: s.cfg.Codecs(), Painters: s.painters, Chosen: len(studies), Language: r.Language,
		Frames: func(in *retrieve.Instance) (*dicom.FrameTable, error) { return s.cfg.Retrieve.Frames(ctx, by, in) },
		Open: func(in *retrieve.Instance) (Object, error) {
			o, err := s.cfg.Retrieve.Open(ctx, by, in)
			if err == nil {
				o.RequireHash()
			}
			return o, err
		},
	}
	format := ZIP
	if r.Tar {
		format = DICOMDIR
	}
	return disc.Write(ctx, &FileSet{out: newArchive(format, w, s.cfg.Now())})
}

// discHeaders checks the patient again before each study, because a disc can take long.
func (s *Service) discHeaders(ctx context.Context, by catalog.Principal, all query.Selection, check func(string) error) iter.Seq2[*retrieve.Described, error] {
	return func(yield func(*retrieve.Described, error) bool) {
		for i, uid := range all.StudyInstanceUIDs {
			_, _, err := s.PlanDisc(ctx, by, DiscRequest{Studies: all.StudyInstanceUIDs[max(i-1, 0) : i+1]})
			if err == nil && check != nil {
				err = check(uid)
			}
			if err != nil {
				yield(nil, err)
				return
			}
			one := all
			one.StudyInstanceUIDs, one.Filter = []string{uid}, func(in *retrieve.Instance) bool { return !in.Whose().Stray }
			for found, err := range verdict.Aside(s.cfg.Query.LeanHeaders(ctx, by, one)) {
				if !yield(found, err) || err != nil {
					return
				}
			}
		}
	}
}
