package share

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/importer"
	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/share/internal/pieces"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// An upload belongs to no site and no issuer yet, so the calls of this file need a curator whose
// role has no limits.

// An Upload is a file or a folder that waits for a curator.
type Upload struct {
	ID string `json:"id"`
	// Note, Creator and Patient are those of the link.
	Link    string `json:"link"`
	Note    string `json:"note"`
	Creator string `json:"creator"`
	Patient string `json:"patient,omitempty"`
	// Name and Message come from the sender, whom nobody has verified.
	Name    string `json:"name"`
	Message string `json:"message"`
	Bytes   int64  `json:"bytes"`
	// State is arriving, waiting, importing or missing. No running node has all of a missing upload.
	State   string    `json:"state"`
	Arrived time.Time `json:"arrived"`
	// Expires is set while the upload is unfinished.
	Expires time.Time `json:"expires,omitzero"`
	// Erased lists what the upload names of an erasure, as "patient ID" or "study UID". That erasure is
	// incomplete until the upload is gone.
	Erased []string `json:"erased,omitempty"`
}

// An Acceptance holds a curator's choices.
type Acceptance struct {
	// Studies names the studies to import. The others go on waiting. Without this field, all are
	// imported, provided that the files name only one patient.
	Studies []string `json:"studies,omitzero"`
	// Documents names the optional files of the preview that are imported too.
	Documents []string `json:"documents,omitempty"`
	// SamePerson confirms that the studies are the chosen patient's, even if they describe another person.
	SamePerson bool `json:"same_person,omitempty"`
}

var (
	errNoUpload = fmt.Errorf("%w: no such upload waits; it may have been accepted or discarded", status.ErrNotFound)
	errArriving = fmt.Errorf("%w: the upload is unfinished; wait for its sender, or discard it", status.ErrConflict)
	errSeveral  = fmt.Errorf(`%w: the files name several patients; list this patient's studies in "studies"`, status.ErrConflict)
	errLeased   = fmt.Errorf("%w: a curator is importing this upload; look again in a few minutes", status.ErrConflict)
)

// List returns the uploads, the oldest first.
func (s *Uploads) List(ctx context.Context, p catalog.Principal) (list []Upload, err error) {
	call, err := s.guard.BeginForAll(p, access.Curate)
	call.Operation = "list uploads"
	defer func() { call.End(ctx, err) }()
	if err != nil {
		return nil, err
	}
	s.ring.TryCatchUp(ctx, cluster.CatchUpTimeout)
	list = []Upload{}
	for u, err := range uploads.Scan(ctx, s.cfg.Catalog.Reader, uploadPrefix, uploadPrefix) {
		if err != nil {
			return nil, err
		}
		patient, err := s.survivor(ctx, u.Patient)
		if err != nil {
			return nil, err
		}
		list = append(list, Upload{
			ID: u.id(), Link: u.Link, Note: u.Note, Creator: u.Creator, Patient: patient, Name: u.Name,
			Message: u.Message, Bytes: u.Size, State: u.state(s.cfg.Now()), Arrived: u.Arrived, Expires: u.expires(),
			Erased: u.erased(),
		})
	}
	slices.SortStableFunc(list, func(a, b Upload) int { return a.Arrived.Compare(b.Arrived) })
	return list, nil
}

func (u *upload) erased() (names []string) {
	for _, key := range u.Erased.Patients {
		names = append(names, "patient "+strings.TrimSuffix(key.ID+issuerMark+key.Issuer, issuerMark))
	}
	for _, uid := range u.Erased.Studies {
		names = append(names, "study "+uid)
	}
	return names
}

func (u *upload) state(now time.Time) string {
	switch {
	case !u.isWhole():
		return "arriving"
	case now.Before(u.Lease):
		return "importing"
	case u.IsMissing:
		return "missing"
	}
	return "waiting"
}

// curate runs one call of a curator on an upload.
func (s *Uploads) curate(ctx context.Context, p catalog.Principal, operation, id string,
	do func(*access.Call, *upload) error) (err error) {
	call, err := s.guard.BeginForAll(p, access.Curate)
	call.Operation = operation
	defer func() { call.End(ctx, err) }()
	if err == nil {
		err = s.ring.PrepareDecision(ctx, call.Who, "")
	}
	if err != nil {
		return err
	}
	u, err := s.upload(ctx, id)
	if err != nil {
		return err
	}
	call.Object, call.Patient = uploadName(id), u.Patient
	return do(&call, u)
}

// request opens a whole upload for the importer.
func (s *Uploads) request(ctx context.Context, u *upload) (importer.Request, error) {
	if !u.isWhole() {
		return importer.Request{}, errArriving
	}
	body, err := s.pieces.Open(ctx, u.file())
	if errors.Is(err, pieces.ErrMissing) {
		err = fmt.Errorf("%w: %w", status.ErrConflict, err)
	}
	return importer.Request{Name: u.Name, Size: u.Size, Body: body}, err
}

// Preview reports each file of an upload, and stores nothing. Errors: ErrDenied, ErrNotFound, and
// ErrConflict for an unfinished or missing upload.
func (s *Uploads) Preview(ctx context.Context, p catalog.Principal, id string, report func(importer.Result)) error {
	return s.curate(ctx, p, "preview upload", id, func(call *access.Call, u *upload) error {
		u, err := s.compared(ctx, u)
		if err != nil {
			return err
		}
		req, err := s.request(ctx, u)
		if err != nil {
			return err
		}
		return s.importer.Review(ctx, call.Who, req, func(r importer.Result) {
			r = u.hideErased(r)
			call.Show(ctx, r.Study, catalog.PatientKey{}) // the file's patient ID is another hospital's
			report(r)
		})
	})
}

// Download copies an upload, as it was sent, to the writer that open returns. Errors: those of
// Preview, and ErrConflict if the upload is unread or an erasure concerns it, also during the copy.
func (s *Uploads) Download(ctx context.Context, p catalog.Principal, id string,
	open func(name string) io.Writer) error {
	return s.curate(ctx, p, "download upload", id, func(call *access.Call, u *upload) error {
		req, err := s.request(ctx, u)
		if err != nil {
			return err
		}
		check, err := s.guardDownload(ctx, id)
		if err != nil {
			return err
		}
		for _, study := range u.Studies {
			call.Show(ctx, study, catalog.PatientKey{})
		}
		call.Bytes, err = io.Copy(open(u.Name), importer.Checked(req.Body, check))
		return err
	})
}

// Accept imports an upload for a patient, and reports each file. It then removes the upload, unless
// a file has failed, a study or all documents were left out, or nothing was imported. Errors: those of Preview and of
// importer.Service.Resolve, and ErrConflict during another import or for several patients.
func (s *Uploads) Accept(ctx context.Context, p catalog.Principal, id string, to importer.Address,
	a Acceptance, report func(importer.Result)) error {
	return s.curate(ctx, p, "accept upload", id, func(call *access.Call, u *upload) error {
		check, err := s.guardImport(ctx)
		if err != nil {
			return err
		}
		target, err := s.importer.Resolve(access.Undisclosed(ctx), call.Who, to)
		if err != nil {
			return err
		}
		call.Patient = patientKey(target.Patient, "")
		if u, err = s.compared(ctx, u); err != nil {
			return err
		}
		toErase, err := s.studiesToErase(ctx)
		if err != nil {
			return err
		}
		return s.withLease(ctx, call.Who, id, func(leased context.Context) error {
			req, err := s.request(leased, u)
			studies := slices.Clone(a.Studies)
			if err == nil && a.Studies == nil {
				studies, err = s.studiesOfOnePatient(leased, u)
			}
			if err != nil {
				return err
			}
			studies = slices.DeleteFunc(studies, func(uid string) bool { return u.isErased(uid) || toErase[uid] })
			req.To, req.SamePerson = to, a.SamePerson
			req.To.Former = u.Patient // its merge may be wrong
			left := 0
			err = s.importer.Accept(leased, call.Who, req, studies, a.Documents, check, func(r importer.Result) {
				if r = u.hideErased(r); r.Outcome == importer.Failed || r.Reason == importer.LeftWaiting || r.Optional && len(a.Documents) == 0 {
					left++
				} else if r.Outcome != importer.Skipped {
					call.Instances++
				}
				if r.Reason == importer.LeftWaiting && toErase[r.Study] {
					r.Reason = awaitsErasure
				}
				report(r)
			})
			if err != nil || left > 0 || call.Instances == 0 {
				call.Outcome = "incomplete"
				return err
			}
			return s.remove(ctx, call.Who, id, func(*upload) error { return nil })
		})
	})
}

// descriptionsMax bounds the ways in which one upload can describe one person.
const descriptionsMax = 16

// studiesOfOnePatient returns an upload's studies, except for erased ones. It returns errSeveral if
// their files are not all the same person's.
func (s *Uploads) studiesOfOnePatient(ctx context.Context, u *upload) ([]string, error) {
	req, err := s.request(ctx, u)
	if err != nil {
		return nil, err
	}
	rule, studies, isSeveral := catalog.RuleOf(s.cfg.Catalog), map[string]bool{}, false
	type person struct {
		id string
		catalog.Traits
	}
	var people []person
	err = s.importer.Inspect(ctx, req, func(r importer.Result) {
		if r.Study == "" || u.isErased(r.Study) || isSeveral {
			return
		}
		own := person{r.Patient, catalog.Traits{Name: r.PatientName, BirthDate: r.BirthDate, Sex: r.Sex}}
		isOther := func(other person) bool {
			return !rule.Same(own.Traits, other.Traits) || own.id != other.id && !rule.Compare(own.Traits, other.Traits).IsCertain()
		}
		if studies[r.Study] = true; !slices.Contains(people, own) {
			isSeveral = len(people) == descriptionsMax || slices.ContainsFunc(people, isOther)
			people = append(people, own)
		}
	})
	if isSeveral {
		return nil, errSeveral
	}
	return slices.AppendSeq([]string{}, maps.Keys(studies)), err // nil would choose all
}

// withLease keeps other curators from an upload during work. Two imports at once could split a
// study between two patients. The context of work ends if the lease cannot be renewed.
func (s *Uploads) withLease(ctx context.Context, by catalog.Principal, id string, work func(context.Context) error) error {
	var mine time.Time
	lease := func(until time.Time) error {
		_, err := s.change(context.WithoutCancel(ctx), by, id, func(u *upload) error {
			if !u.Lease.Equal(mine) && s.cfg.Now().Before(u.Lease) {
				return errLeased
			}
			u.Lease = until.UTC()
			return nil
		})
		if err == nil {
			mine = until
		}
		return err
	}
	if err := lease(s.cfg.Now().Add(leaseFor)); err != nil {
		return err
	}
	leased, cancel := context.WithCancelCause(ctx)
	var renewing sync.WaitGroup
	renewing.Go(func() { // owns mine until leased ends
		for range cluster.Ticks(leased, leaseFor/4) {
			if err := lease(s.cfg.Now().Add(leaseFor)); err != nil {
				cancel(err)
			}
		}
	})
	err := work(leased)
	if err != nil && leased.Err() != nil {
		err = context.Cause(leased)
	}
	cancel(nil)
	renewing.Wait()
	_ = lease(time.Time{}) // the upload may be gone, and a lease also ends by itself
	return err
}

// Discard removes an upload. Errors: ErrDenied, ErrNotFound, and ErrConflict during an import.
func (s *Uploads) Discard(ctx context.Context, p catalog.Principal, id string) error {
	return s.curate(ctx, p, "discard upload", id, func(call *access.Call, _ *upload) error {
		return s.remove(ctx, call.Who, id, func(u *upload) error {
			if s.cfg.Now().Before(u.Lease) {
				return errLeased
			}
			return nil
		})
	})
}

// upload returns an upload, or errNoUpload.
func (s *Uploads) upload(ctx context.Context, id string) (*upload, error) {
	u, err := uploads.Get(ctx, s.cfg.Catalog.Reader, uploadPrefix+id)
	if errors.Is(err, catalog.ErrNotFound) {
		return nil, errNoUpload
	}
	return u, err
}

func (s *Uploads) change(ctx context.Context, by catalog.Principal, id string,
	edit func(*upload) error) (u *upload, err error) {
	err = rec.Retry(func() (err error) {
		if u, err = s.upload(ctx, id); err == nil {
			err = edit(u)
		}
		if err != nil {
			return err
		}
		return s.ring.Records().Commit(ctx, by, uploads.Put(u))
	})
	return u, err
}

// remove removes an upload's record, and so its key, if check agrees. Each node then sweeps its pieces.
func (s *Uploads) remove(ctx context.Context, by catalog.Principal, id string, check func(*upload) error) error {
	return rec.Retry(func() error {
		u, err := s.upload(ctx, id)
		if err == nil {
			err = check(u)
		}
		if err != nil {
			return err
		}
		remains, err := u.remains(ctx, s.cfg.Catalog.Reader)
		if err != nil {
			return err
		}
		return s.ring.Records().Commit(ctx, by, append(remains, rec.Removal(u.stored))...)
	})
}
