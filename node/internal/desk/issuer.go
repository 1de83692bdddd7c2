package desk

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/sync/errgroup"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// examinedMax bounds the studies that one call of Assign looks at.
const examinedMax = 20_000

// An Assignment gives the studies of a sender the issuer that the sender is registered with now.
type Assignment struct {
	// Sender is an AE title.
	Sender string `json:"sender"`
	Why    string `json:"why"`
	// Batch and After are empty, or Batch and Next of the Outcome that this call continues.
	Batch string `json:"batch,omitempty"`
	After string `json:"after,omitempty"`
}

// Assign moves some of the studies, or only counts them. It passes by those that name an issuer themselves,
// and those whose patient a merge or a move has decided. Errors are those of Answer.
func (d *Desk) Assign(ctx context.Context, p catalog.Principal, a Assignment, isDry bool) (Outcome, error) {
	r, err := d.newRun(ctx, p, a.Why, a.Batch, isDry)
	if err != nil {
		return Outcome{}, err
	}
	if !d.cfg.Guard.PermitsAll(p, access.Curate) {
		return Outcome{}, access.ErrBeyondLimit
	}
	ae, _ := d.cfg.Guard.Directory().Lookup(parse.Trim(a.Sender))
	if ae.Issuer == "" {
		return Outcome{}, badRequest(fmt.Sprintf("no AE %.20q is registered with an issuer; give it one first with osteon ae set --issuer", a.Sender))
	}
	d.cfg.Curate.RaiseQuestions(ctx)
	uids, err := d.cfg.Catalog.StudiesAfter(ctx, a.After, examinedMax)
	byID, found := map[string][]*catalog.Study{}, 0
	for i := 0; i < len(uids) && found < PageMax && err == nil; i++ {
		var study *catalog.Study
		if study, err = d.lacksIssuer(ctx, uids[i], ae); study != nil {
			byID[study.PatientKey.ID], found = append(byID[study.PatientKey.ID], study), found+1
		}
		if i+1 < len(uids) || len(uids) == examinedMax {
			r.outcome.Next = uids[i]
		} else {
			r.outcome.Next = ""
		}
	}
	if err != nil {
		return Outcome{}, err
	}
	var patients errgroup.Group
	patients.SetLimit(decidedAtOnce)
	for id, studies := range byID {
		patients.Go(func() (err error) {
			for i := 0; i < len(studies) && err == nil; i++ {
				var part Outcome
				failed := r.checkUndisputed(ctx, studies[i], ae.Title)
				if failed == nil {
					failed = r.assign(ctx, studies[i], catalog.PatientKey{ID: id, Issuer: ae.Issuer}, &part)
				}
				err = r.note(studies[i].StudyInstanceUID, part, failed)
			}
			return err
		})
	}
	return r.end(patients.Wait())
}

// lacksIssuer returns a study if it is one for Assign.
func (d *Desk) lacksIssuer(ctx context.Context, uid string, ae catalog.AE) (*catalog.Study, error) {
	study, err := d.cfg.Catalog.Study(ctx, uid)
	if err != nil || study.Instances == 0 || study.PatientKey.Issuer == ae.Issuer || catalog.PlaceholderID(study.PatientKey.ID) {
		return nil, gone(err)
	}
	claim, err := d.cfg.Catalog.Claim(ctx, uid)
	if err != nil || claim.Moved() || claim.Named != claim.Patient {
		return nil, gone(err)
	}
	s, err := d.subjectOf(ctx, claim)
	if err != nil || !strings.EqualFold(senderOf(s), ae.Title) {
		return nil, err
	}
	set, err := dicom.Decode(study.PatientAttributes, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil || set.String(dicom.IssuerOfPatientID) != "" {
		return nil, err
	}
	return study, nil
}

// checkUndisputed refuses a study if its sender has several people under its ID, because the first to move
// would take the ID. It also refuses a linked patient, whose link would stay behind.
func (r *run) checkUndisputed(ctx context.Context, study *catalog.Study, sender string) error {
	linked, err1 := r.cfg.Identities.Linked(ctx, study.PatientKey)
	claims, err2 := r.cfg.Catalog.Claims(ctx, study.PatientKey)
	if err := errors.Join(err1, err2); err != nil {
		return err
	} else if len(linked) > 1 {
		return fmt.Errorf("%w: the patient is linked; merge them into the ID with the issuer, so that the link follows", status.ErrConflict)
	}
	rule, own := r.cfg.Identities.Rule(), catalog.TraitsOf(study.PatientAttributes)
	for _, c := range claims {
		if rule.Same(own, c.Own) || c.Doubt.Kind == 0 && rule.Same(own, c.Filed) {
			continue
		}
		if s, err := r.subjectOf(ctx, c); err != nil {
			return err
		} else if strings.EqualFold(senderOf(s), sender) {
			return fmt.Errorf("%w: the sender describes several people under this ID; answer that in osteon qc list first", status.ErrConflict)
		}
	}
	return nil
}

// assign lets the study keep its description. A move counts as a person's word on whose the study is, so
// it is not made if the ID's patient at that issuer is somebody else.
func (r *run) assign(ctx context.Context, study *catalog.Study, to catalog.PatientKey, part *Outcome) error {
	known, err := r.cfg.Identities.Traits(ctx, to)
	if err != nil {
		return err
	}
	rule := r.cfg.Identities.Rule()
	if c := rule.Compare(catalog.TraitsOf(study.PatientAttributes), known); known.Name != "" && !c.IsSame() {
		return fmt.Errorf("%w: at that issuer, the ID is another patient's. %s Give the study its patient with osteon study move", status.ErrConflict, c.Why())
	}
	return r.decide(ctx, curate.Decision{New: true, Correction: catalog.Correction{
		Kind: catalog.MoveStudy, Study: study.StudyInstanceUID, To: to, PatientAttributes: study.PatientAttributes, Why: r.why,
	}}, part)
}
