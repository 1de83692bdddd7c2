package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/importer"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/status"
	"osteon/node/config"
	"osteon/raft/catalog"
)

// A fetched file gets its patient before it is stored. So it never shows under its foreign ID,
// wherever the fetch stops.

// The nodes check only C-STOREs, and files can come in other ways. So a fetch also checks its result.
var (
	errMislisted = fmt.Errorf("%w: the other archive sent the files of another patient than it listed; "+
		"they are stored under the patient whom they name, so open the study and move or reject it", status.ErrConflict)
	errMixedStudy = fmt.Errorf("%w: some files of the study name another patient; "+
		"they are stored and marked, so answer the question in quality control", status.ErrConflict)
)

// An outsideFetch asks for a study of another archive, and says whose it is. If one of this ring's
// patients has the study's ID, it needs Patient or Apart.
type outsideFetch struct {
	Study string `json:"study"`
	// Patient is one of this ring's patients, as ID^^^ISSUER.
	Patient string `json:"patient,omitempty"`
	// Apart files the study under a patient of its own.
	Apart bool `json:"apart,omitempty"`
	// SamePerson confirms that the study is Patient's, although it describes another person.
	SamePerson bool `json:"same_person,omitempty"`
}

// An outsideLine reports progress. The last line has End or Error.
type outsideLine struct {
	exchange.Fetched
	End   bool   `json:"end,omitempty"`
	Error string `json:"error,omitempty"`
}

// A filing says how a fetched study gets its patient.
type filing struct {
	study outsideStudy
	// patient is the patient under whom the study will show.
	patient catalog.PatientKey
	// as is written into the files. They keep their own traits if it has none.
	as importer.Identity
}

func (f filing) choice() importer.Choice {
	return importer.Choice{Listed: importer.Identity{PatientKey: f.study.named, Traits: f.study.traits()}, As: f.as}
}

func (h *exchangeAPI) fetchAndFile(out lines[outsideLine], c call, req outsideFetch) error {
	f, err := h.planFiling(c, req)
	if err != nil {
		return err
	}
	c.visit.subjects = append(c.visit.subjects, access.Subject{Study: f.study.Study, Patient: f.patient})
	var told time.Time
	result, err := h.fetchFiled(c, f, func(progress exchange.Fetched) {
		if progress.Received > 0 && h.now().Sub(told) >= fetchTold {
			told = h.now()
			out.send(outsideLine{Fetched: progress})
			out.flush()
		}
	})
	switch {
	case err == nil:
		out.send(outsideLine{Fetched: result, End: true})
	case out.started:
		out.send(outsideLine{Fetched: result, Error: errorText(err)})
	default:
		return err
	}
	return nil
}

func (h *exchangeAPI) fetchFiled(c call, f filing, progress func(exchange.Fetched)) (exchange.Fetched, error) {
	source, err := h.session(c)
	if err != nil {
		return exchange.Fetched{}, err
	}
	defer source.Close(c.ctx)
	ctx, stop := context.WithCancelCause(c.ctx)
	defer stop(nil)
	move := &outsideMove{api: h, ae: c.path("title"), filing: f, stop: stop}
	defer move.end(ctx)
	how := exchange.Filing{
		Put: func(ctx context.Context, r ingest.PutRequest) (ingest.PutResult, error) {
			r.StudyInstanceUID = f.study.Study
			return h.importer.PutAs(ctx, r, f.choice())
		},
		BeforeMove: func(series []string) error { return move.before(ctx, series) },
		AfterMove:  func() { move.mayBring = true },
		MoveID:     importer.MoveID(f.study.Study),
	}
	result, err := source.FetchFiled(ctx, exchange.FetchRequest{StudyInstanceUID: f.study.Study}, how, nil, progress)
	if err = cmp.Or(context.Cause(ctx), err); err == nil && result.By == exchange.FetchByMove {
		err = move.refusal
	}
	hasMoved := move.requests > 0
	if err == nil && hasMoved {
		err = move.conclude(ctx, &result)
	}
	if err == nil && result.Received > 0 {
		err = h.checkFiled(ctx, f, result.By)
	}
	isRepeat := result.By == "" && f.as.PatientKey == f.study.named // an earlier C-MOVE may have mixed it
	if err == nil && (hasMoved || isRepeat) && result.Here+result.Received > 0 {
		err = h.checkUnmixed(c, f.study.Study)
	}
	return result, err
}

// checkFiled compares the stored study with the one that the caller has confirmed.
func (h *exchangeAPI) checkFiled(ctx context.Context, f filing, by string) error {
	reader, done, err := h.backlog.ReaderOf(ctx, backlog.AboutStudy(f.study.Study))
	if err != nil {
		return err
	}
	defer done()
	stored, err := reader.Study(ctx, f.study.Study)
	if err != nil {
		return err
	}
	if by == exchange.FetchByMove && f.study.Filed == nil {
		claim, err := reader.Claim(ctx, f.study.Study)
		if err != nil {
			return err
		}
		chosen := cmp.Or(f.as.Traits, f.study.traits())
		if claim.Named.ID != f.study.PatientID && stored.PatientKey != f.patient || h.identities.Rule().Conflict(claim.Own, chosen) {
			return errMislisted
		}
	}
	if f.patient.ID != "" && stored.PatientKey != f.patient {
		return fmt.Errorf("%w: the study is under another patient than you chose; open it and move it", status.ErrConflict)
	}
	return nil
}

func (h *exchangeAPI) checkUnmixed(c call, study string) error {
	caution, err := h.query.Cautions(c.by, access.Curate).Of(c.ctx, study, "")
	if err == nil && caution.Mixed {
		return errMixedStudy
	}
	return err
}

func (h *exchangeAPI) planFiling(c call, req outsideFetch) (f filing, err error) {
	uid := typedUID(req.Study)
	if uid == "" || req.Apart && req.Patient != "" {
		return f, fmt.Errorf("%w: give a study, and at most one of patient and apart", config.ErrUsage)
	}
	found, err := h.searchOutside(c, []string{"StudyInstanceUID=" + uid})
	if err != nil {
		return f, err
	}
	i := slices.IndexFunc(found.Matches, func(s outsideStudy) bool { return s.Study == uid })
	if i < 0 {
		return f, fmt.Errorf("%w: the other archive does not list this study; search again", config.ErrNotFound)
	}
	f.study = found.Matches[i]
	if f.patient, err = h.patientFor(c, req, f.study); err == nil {
		f.as, err = h.identityFor(c.ctx, f.study, f.patient)
	}
	return f, err
}

// patientFor returns the patient whom a request means, or refuses to guess.
func (h *exchangeAPI) patientFor(c call, req outsideFetch, s outsideStudy) (key catalog.PatientKey, err error) {
	conflict := func(text string) error { return fmt.Errorf("%w: %s", status.ErrConflict, text) }
	switch {
	case req.Patient != "":
		key, err = h.chosenPatient(c, req.Patient)
	case req.Apart, s.Filed == nil && s.Ours == nil:
		key = s.apart
	case s.Filed == nil:
		err = conflict("a patient of this ring has the study's Patient ID; name the study's patient, or keep the study apart")
	case !s.Filed.Alike && s.Filed.key.ID != "":
		err = conflict("the study is here under another name or birth date; if it is the same person, name that patient")
	default:
		key = s.Filed.key
	}
	if err == nil && s.Filed != nil && s.Filed.key != key {
		err = conflict("the study is already here under another patient; search again, and fetch the rest")
	}
	if err != nil || req.Patient == "" {
		return key, err
	}
	ours, err := h.identities.Traits(c.ctx, key)
	if err == nil {
		err = h.importer.Admit(c.ctx, c.by, s.Study, s.traits(), importer.Identity{PatientKey: key, Traits: ours}, req.SamePerson)
	}
	return key, err
}

// identityFor returns the identity that puts a study's files under a patient. It changes no more
// than it must, so that the undoing of a merge or a move takes all of the study along.
func (h *exchangeAPI) identityFor(ctx context.Context, s outsideStudy, patient catalog.PatientKey) (id importer.Identity, err error) {
	came := map[catalog.PatientKey]bool{}
	for v, err := range h.member.Catalog().Versions(ctx, s.Study, "") {
		if err != nil && !status.IsNotFound(err) {
			return id, err
		}
		id.PatientKey, came[v.Instance.PatientKey] = v.Instance.PatientKey, true
	}
	if len(came) == 1 && id.ID != "" && id.ID == s.PatientID && id.PatientKey != patient {
		return id, nil // a correction has placed the first files, and covers the rest
	}
	if s.Ours != nil && s.Ours.key == patient && s.Ours.Alike {
		// The study describes the patient. If the ID's own studies do not, the merge of that ID may be wrong.
		if former, err := importer.FormerOf(ctx, h.member.Catalog(), s.Ours.asked, patient); !former.IsUnlike || err != nil {
			return importer.Identity{PatientKey: s.Ours.asked}, err
		}
		return importer.Identity{PatientKey: patient}, nil
	}
	if id.PatientKey = patient; patient != s.apart && patient.ID != "" {
		id.Traits, err = h.identities.Traits(ctx, patient)
	}
	return id, err
}

func (h *exchangeAPI) chosenPatient(c call, text string) (catalog.PatientKey, error) {
	key, err := exactPatient(c, h.query, text)
	if err != nil {
		return key, err
	}
	ours, err := h.ourPatient(c.ctx, key, catalog.Traits{})
	if err != nil {
		return key, err
	}
	if ours == nil {
		return key, fmt.Errorf("%w: no patient of this ring has that ID; check the ID and its issuer", config.ErrNotFound)
	}
	return ours.key, nil
}
