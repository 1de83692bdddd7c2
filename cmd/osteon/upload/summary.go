package upload

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/importer"
	"osteon/dicomsvc/importer/media"
)

// namedMax bounds a viewer's pictures, and the unknown files, in the text. The JSON names all.
const namedMax = 5

// A Summary is the result of an import, or of its dry run.
type Summary struct {
	DryRun bool              `json:"dry_run"`
	Target *importer.Subject `json:"target,omitempty"`
	// Stored counts the new files. A dry run has not stored them.
	Stored     int   `json:"stored"`
	Bytes      int64 `json:"bytes"`
	Duplicates int   `json:"duplicates"`
	Skipped    int   `json:"skipped"`

	Studies []*Study `json:"studies"`
	// Notable are those of the skipped files that may matter, such as documents.
	Notable []Note `json:"notable"`
	// Unknown are the skipped files that Osteon does not recognize, such as programs and text.
	Unknown []Note `json:"unknown"`
	// Kept are stored, but hidden until quality control decides.
	Kept   []Note `json:"kept"`
	Failed []Note `json:"failed"`
	// Warnings name the stored files that viewers cannot show.
	Warnings []Note `json:"warnings"`

	studies   map[[2]string]*Study // by patient and UID
	isGraphic map[string]bool      // by the name in Notable
}

// A Study sums up the files of one study, with the patient whom they name.
type Study struct {
	importer.Subject
	Modalities []string `json:"modalities"`
	Files      int      `json:"files"`
	New        int      `json:"new"`
	Warning    string   `json:"warning,omitempty"`
	// Local is the patient of the archive who has the study, unless that is a new one.
	Local *importer.Subject `json:"local_patient,omitempty"`
}

// A Note names a file that was not simply stored.
type Note struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

func newSummary(dryRun bool) *Summary {
	return &Summary{
		DryRun: dryRun, Studies: []*Study{}, Notable: []Note{}, Kept: []Note{}, Failed: []Note{}, Warnings: []Note{},
		Unknown: []Note{}, studies: map[[2]string]*Study{}, isGraphic: map[string]bool{},
	}
}

func (s *Summary) add(r importer.Result) {
	if r.NeedsPatient && r.Outcome != importer.Failed { // a dry run says what the import will do
		r.Outcome, r.Reason = importer.Failed, r.Warning+"; choose the right local patient with --patient"
	}
	note := Note{r.Name, r.Reason}
	if r.Kind != media.DICOM && r.Warning != "" && r.Outcome != importer.Failed {
		s.Warnings, r.Warning = append(s.Warnings, Note{r.Name, r.Warning}), ""
	}
	switch r.Outcome {
	case importer.Stored, importer.Fresh:
		s.Stored, s.Bytes = s.Stored+1, s.Bytes+r.Bytes
		s.count(r).New++
	case importer.Duplicate:
		s.Duplicates++
		s.count(r)
	case importer.Kept:
		s.Kept = append(s.Kept, note)
		s.count(r)
	case importer.Skipped:
		if s.Skipped++; r.Kind != media.Other && r.Kind != media.Directory || r.Content != "" {
			s.isGraphic[r.Name] = r.Content == media.Graphic
			s.Notable = append(s.Notable, note)
		} else if r.Kind == media.Other {
			s.Unknown = append(s.Unknown, note)
		}
	default:
		s.Failed = append(s.Failed, note)
	}
}

// count adds a file to its study.
func (s *Summary) count(r importer.Result) *Study {
	key := [2]string{r.Patient, r.Study}
	study := s.studies[key]
	if study == nil {
		study = &Study{Subject: r.Subject, Modalities: []string{}}
		s.studies[key], s.Studies = study, append(s.Studies, study)
	}
	study.Files, study.Warning, study.Local = study.Files+1, cmp.Or(study.Warning, r.Warning), cmp.Or(study.Local, r.Local)
	if i, found := slices.BinarySearch(study.Modalities, r.Modality); !found && r.Modality != "" {
		study.Modalities = slices.Insert(study.Modalities, i, r.Modality)
	}
	return study
}

func (s *Summary) sort() {
	slices.SortFunc(s.Studies, func(a, b *Study) int {
		return cmp.Or(cmp.Compare(a.Patient, b.Patient), cmp.Compare(a.StudyDate, b.StudyDate), cmp.Compare(a.Study, b.Study))
	})
	for _, notes := range [][]Note{s.Notable, s.Unknown, s.Kept, s.Failed, s.Warnings} {
		slices.SortFunc(notes, func(a, b Note) int { return cmp.Compare(a.Name, b.Name) })
	}
}

// Err returns term.ErrPartly if files failed, and another error if there was nothing to import.
func (s *Summary) Err() error {
	switch {
	case len(s.Failed) > 0 && s.DryRun:
		return fmt.Errorf("%w: %s cannot be imported", term.ErrPartly, files(len(s.Failed)))
	case len(s.Failed) > 0:
		return fmt.Errorf("%w: %s failed; a second run stores only what is missing", term.ErrPartly, files(len(s.Failed)))
	case len(s.Studies) == 0:
		return errors.New("nothing to import: there is no DICOM file, document, picture or video")
	}
	return nil
}

func files(n int) string { return term.NumberOf(n, "file", "files") }

// Print writes the summary as text.
func (s *Summary) Print(w io.Writer) {
	line := func(format string, args ...any) { fmt.Fprintln(w, term.Escape(fmt.Sprintf(format, args...))) }
	last := ""
	for _, study := range s.Studies {
		if who := person(study.Subject); who != last {
			line("Patient %s", who)
			last = who
		}
		line("  %s: %s, %d new", join(study.StudyDate, strings.Join(study.Modalities, "/"), study.Description, study.Study), files(study.Files), study.New)
		if study.Local != nil && s.Target == nil {
			line("  Local patient: %s", person(*study.Local))
		}
		if study.Warning != "" {
			line("  Warning: %s. Check that this is the same person.", study.Warning)
		}
	}
	if s.Target != nil && len(s.Studies) > 0 {
		line("Local patient: %s", person(*s.Target))
	}
	graphics := 0
	for _, n := range s.Notable {
		if s.isGraphic[n.Name] {
			if graphics++; graphics > namedMax {
				continue
			}
		}
		line("Passed over %s: %s", n.Name, n.Reason)
	}
	if more := graphics - namedMax; more > 0 {
		line("Passed over %d more of the viewer's pictures; --json names them.", more)
	}
	for _, n := range s.Unknown[:min(len(s.Unknown), namedMax)] {
		line("Passed over %s: %s", n.Name, n.Reason)
	}
	if more := len(s.Unknown) - namedMax; more > 0 {
		line("Passed over %d more of unknown kinds; --json names them.", more)
	}
	for _, n := range s.Warnings {
		line("Warning for %s: %s", n.Name, n.Reason)
	}
	for _, n := range s.Kept {
		line("Not shown %s: %s; see osteon qc list", n.Name, n.Reason)
	}
	for _, n := range s.Failed {
		line("Failed %s: %s", n.Name, n.Reason)
	}
	verb := "Stored"
	if s.DryRun {
		verb = "Dry run: would store"
	}
	line("%s %s (%s); %d already in the archive, %d passed over, %d failed.",
		verb, files(s.Stored), term.Bytes(s.Bytes), s.Duplicates, s.Skipped, len(s.Failed))
}

func person(s importer.Subject) string {
	born := ""
	if s.BirthDate != "" {
		born = "born " + s.BirthDate
	}
	return join(cmp.Or(s.Patient, "without an ID"), s.PatientName, born, s.Sex)
}

// join joins the parts that are not empty.
func join(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), "  ")
}
