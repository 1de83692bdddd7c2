// Package export writes a study as an archive of DICOM files, de-identified if asked.
//
// Files are numbered, so their names tell nothing. An archive is written as it is read, and a failed
// one never ends cleanly. The query and retrieve services authorize and audit the reads.
package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/deid"
	"osteon/dicomsvc/deid/project"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// Config is what New needs.
type Config struct {
	Query    *query.Service
	Retrieve *retrieve.Service
	Projects *project.Service
	Now      func() time.Time
	// IsReplaced, if not nil, names the replaced reports for the DICOMDIR. After query.RankWith their
	// files say so, and it is needless.
	IsReplaced func(context.Context, catalog.Principal, *retrieve.Instance) (bool, error)
	// Codecs and Linked are needed only for discs. Linked returns all IDs of a patient's person.
	Codecs func() pixel.Codecs
	Linked func(context.Context, catalog.PatientKey) ([]catalog.PatientKey, error)
}

// A Service exports studies. It is safe for concurrent use.
type Service struct {
	cfg      Config
	painters chan struct{} // for discs
}

// New returns a Service.
func New(cfg Config) *Service { return &Service{cfg, make(chan struct{}, discPaintersMax)} }

// A Format is the layout of an export.
type Format string

// The formats.
const (
	Files    Format = "files"    // a tar of numbered files
	DICOMDIR Format = "dicomdir" // a tar of a file-set: one folder for each series, and a DICOMDIR
	ZIP      Format = "zip"      // the same file-set in a ZIP (PS3.12 Annex V)
)

// A Request says what to export.
type Request struct {
	Study  string
	Format Format
	// Profile names the de-identification profile. Empty: the files are not de-identified.
	Profile string
	// Original leaves out the corrections. It cannot be combined with Profile.
	Original bool
	// WithIssuer writes the patient's Issuer of Patient ID into the objects that lack it. It cannot
	// be combined with Profile or Original. A patient whose ID another has too always gets the issuer.
	WithIssuer bool
	// Content says which parts of the study leave. Empty: all of them.
	Content access.Content
	// Verdict, if not nil, gets the verdict on the study before the first byte is written.
	Verdict *verdict.Verdict
}

func (r Request) selection() (query.Selection, error) {
	content, err := r.Content.Clean(access.ContentAll)
	return query.Selection{StudyInstanceUIDs: []string{r.Study}, Original: r.Original, Confirmed: true, Content: content}, err
}

// Write writes the archive to w. named, if not nil, first gets the study's UID as the files have it.
// Objects that the profile holds back are listed in the archive: see HeldBackJSON and HeldBackText.
// A part of a study is written too, and has MissingText.
// Errors: status.ErrNotFound, status.ErrMalformed, and those of reading.
func (s *Service) Write(ctx context.Context, by catalog.Principal, r Request, w io.Writer, named func(uid string)) error {
	if r.Format != Files && r.Format != DICOMDIR && r.Format != ZIP {
		return project.Invalid(fmt.Errorf("%.20q is not a format; choose files, dicomdir or zip", r.Format))
	}
	job := &job{Config: s.cfg, by: by, out: newArchive(r.Format, w, s.cfg.Now())}
	if err := job.run(ctx, r, named); err != nil {
		return err
	}
	job.out.note(job.uid, *job.verdict)
	return job.out.close(job.held)
}

// A job is one export in progress.
type job struct {
	Config
	by      catalog.Principal
	project *project.Project // nil: the files leave as they are
	issuers *query.Issuers
	out     *archive
	held    []Held
	uid     string // of the study, as the files have it
	verdict *verdict.Verdict
	check   func() error // if not nil, it runs before each object
	current query.Offer  // the object that is being added
}

// run writes the objects of a study.
func (j *job) run(ctx context.Context, r Request, named func(uid string)) error {
	sel, err := r.selection()
	if err != nil {
		return err
	}
	j.issuers = j.Query.Issuers()
	if r.WithIssuer {
		if err := j.checkIssuer(ctx, r); err != nil {
			return err
		}
	}
	j.uid, j.verdict = r.Study, cmp.Or(r.Verdict, new(verdict.Verdict))
	if r.Profile != "" {
		if r.Original {
			return project.Invalid(errors.New("a de-identified export always has the corrections; do not ask for the original"))
		}
		if j.project, err = j.Projects.Open(ctx, r.Profile); err != nil {
			return err
		}
		j.uid = j.project.Cleaner.UID(r.Study)
	}
	if named != nil {
		named(j.uid)
	}
	found := false
	for offer, err := range verdict.Into(j.verdict, j.Query.Offers(ctx, j.by, sel)) {
		in := offer.Instance
		j.current = offer
		if err == nil && j.check != nil {
			err = j.check()
		}
		if err == nil && r.WithIssuer {
			in, err = j.issuers.Written(ctx, j.by, in)
		} else if err == nil && !r.Original && r.Profile == "" {
			in, err = j.issuers.Apart(ctx, j.by, in)
		}
		if err == nil {
			found, err = true, j.add(ctx, in)
		}
		if err != nil {
			return err
		}
	}
	if !found && sel.Content != "" {
		return fmt.Errorf("%w: there is no such study, or it has nothing of the chosen content", status.ErrNotFound)
	} else if !found {
		return fmt.Errorf("%w: there is no such study, or it has no visible instances", status.ErrNotFound)
	}
	return nil
}

func (j *job) add(ctx context.Context, in *retrieve.Instance) error {
	o, err := j.Retrieve.Open(ctx, j.by, in)
	if err != nil {
		return err
	}
	defer o.Close()
	o.RequireHash()
	if j.project != nil {
		return j.addCleaned(ctx, in, o)
	}
	if err := o.Fetch(); err != nil { // a small object that is unreadable fails before it counts
		return err
	}
	f := file{series: in.SeriesInstanceUID, class: in.SOPClassUID, instance: in.SOPInstanceUID, syntax: in.TransferSyntaxUID, body: o, stray: in.Whose().Stray}
	f.meta = dicom.AppendMeta(nil, f.class, f.instance, f.syntax, dul.ImplementationClassUID, dul.ImplementationVersion, "")
	if j.out.format != Files {
		if f.header, err = j.Retrieve.Header(ctx, j.by, in); err != nil {
			return err
		}
		if f.header, err = j.issuers.Complete(ctx, in, f.header); err != nil {
			return err
		}
		f.series += `\` + f.header.String(dicom.PatientID) + `\` + f.header.String(dicom.IssuerOfPatientID)
	}
	return j.list(ctx, in, f)
}

// list adds a file to the archive.
func (j *job) list(ctx context.Context, in *retrieve.Instance, f file) error {
	if j.IsReplaced != nil && j.out.format != Files {
		replaced, err := j.IsReplaced(ctx, j.by, in)
		if err != nil {
			return err
		}
		if replaced {
			f.header = f.header.Clone()
			transform.MarkReplaced(f.header)
		}
	}
	j.current.Count(ctx)
	return j.out.add(f)
}

func (j *job) addCleaned(ctx context.Context, in *retrieve.Instance, o *retrieve.Object) error {
	clean, err := j.project.Object(ctx, in, o, "")
	if held := new(deid.HeldBack); errors.As(err, &held) {
		header, err := j.Retrieve.Header(ctx, j.by, in)
		if err == nil {
			j.held = append(j.held, heldOf(in, header, held))
		}
		return err
	} else if err != nil {
		return err
	}
	header := clean.Header
	if j.out.files == 0 && header.String(dicom.StudyTime) == "" { // the DICOMDIR's study record requires a time
		header = header.Clone()
		header.SetStrings(dicom.StudyTime, "000000")
	}
	return j.list(ctx, in, file{
		series: in.SeriesInstanceUID, class: in.SOPClassUID, instance: clean.Instance.New, syntax: clean.Syntax,
		header: header, meta: clean.Meta(), body: clean,
	})
}
