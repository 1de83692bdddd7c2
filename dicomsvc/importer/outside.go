package importer

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/importer/media"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// This file imports what an outsider has sent. The curator does not have those files, and so cannot
// name a document by itself. The curator chooses among the Optional results instead.

const (
	notChosen = "it lies beside DICOM files, and is imported only if the curator chooses it"
	// foreignNote keeps an outsider from rejecting images with the curator's rights.
	foreignNote = "a rejection note from outside is not applied; reject the images yourself if they are wrong"
)

// LeftWaiting is the Reason of a file whose study the curator has not chosen.
const LeftWaiting = "its study was not chosen, so it stays in the upload"

var errTakenUID = errors.New("another patient here has a study with this UID; " +
	"if that is the same person, choose that patient, or else ask the sender for a copy with new UIDs")

// Review is Preview for an outsider's file.
func (s *Service) Review(ctx context.Context, p catalog.Principal, req Request, report func(Result)) error {
	return s.start(ctx, &run{Service: s, who: p, report: report, preview: true, isOutside: true}, req)
}

// Accept is Import for an outsider's file. documents names the Optional results to import too.
// studies names the studies to import. If it is nil, all are imported. A file fails if check does
// before its last byte is read. check may be called concurrently.
func (s *Service) Accept(ctx context.Context, p catalog.Principal, req Request,
	studies, documents []string, check func() error, report func(Result)) error {
	r := &run{Service: s, who: p, report: report, isOutside: true, chosen: setOf(documents), check: check}
	if studies != nil {
		r.studies = setOf(studies)
	}
	return s.start(ctx, r, req)
}

// Checked returns a reader that passes on each read of source only if check then succeeds.
func Checked(source io.Reader, check func() error) io.Reader {
	return &checked{source: source, check: check}
}

type checked struct {
	source  io.Reader
	check   func() error
	refusal error // stays, because the refused bytes are lost
}

func (c *checked) Read(p []byte) (int, error) {
	n, err := c.source.Read(p)
	if c.refusal = cmp.Or(c.refusal, c.check()); c.refusal != nil {
		return 0, c.refusal
	}
	return n, err
}

func setOf(list []string) map[string]bool {
	set := make(map[string]bool, len(list))
	for _, member := range list {
		set[member] = true
	}
	return set
}

// Inspect reports the Subject of each DICOM file to the node itself, so it needs no principal. It
// leaves out a patient ID that belongs to another person here. It sets Warning if the study's UID
// does. It ignores req.To. It fails if it cannot read the body or use a temporary file, which is no
// fault of the files.
func (s *Service) Inspect(ctx context.Context, req Request, report func(Result)) error {
	return s.read(ctx, &run{Service: s, report: report, preview: true, subjectsOnly: true}, req)
}

func (s Subject) traits() catalog.Traits {
	return catalog.Traits{Name: s.PatientName, BirthDate: s.BirthDate, Sex: s.Sex}
}

// localTraits returns the traits of a patient. They are empty if the archive lacks the patient.
func (r *run) localTraits(ctx context.Context, key catalog.PatientKey) (catalog.Traits, error) {
	if known, ok := r.locals.Load(key); ok {
		return known.(catalog.Traits), nil
	}
	from, done, err := r.cfg.Backlog.Reader() // the patient may be too new for the catalog
	if err != nil {
		return catalog.Traits{}, err
	}
	defer done()
	_, attributes, err := from.Patient(ctx, key)
	if err != nil && !status.IsNotFound(err) {
		return catalog.Traits{}, err
	}
	traits := catalog.TraitsOf(attributes)
	r.locals.Store(key, traits)
	return traits, nil
}

// dropStrangersID removes an outside patient ID that equals the ID of another person here.
// The erasure of that person would otherwise wait for the upload.
func (r *run) dropStrangersID(ctx context.Context, key catalog.PatientKey, result *Result) error {
	key.Issuer = cmp.Or(key.Issuer, r.cfg.Issuer)
	local, err := r.localTraits(ctx, key)
	if catalog.RuleOf(r.cfg.Catalog).Conflict(local, result.traits()) {
		result.Patient = ""
	}
	return err
}

// choose applies the curator's choice to a document that an import would not store unasked.
func (r *run) choose(item *media.Item) {
	if !r.isOutside || !item.IsUnasked() {
		return
	}
	item.Kind, item.Skip, item.Err = media.Document, notChosen, nil
	if r.chosen[string([]rune(item.Name))] { // as JSON shows invalid UTF-8
		item.Skip = ""
	}
}

func isRejectionNote(header *dicom.Dataset) bool {
	return slices.ContainsFunc(dicom.ItemsOf(header, dicom.ConceptNameCodeSequence), func(title *dicom.Dataset) bool {
		return catalog.ReasonOf(title.String(dicom.CodeValue)) != 0
	})
}
