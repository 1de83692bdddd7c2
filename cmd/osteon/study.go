package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/node/admin"
	"osteon/node/health"
)

type studyCmd struct {
	List   studyListCmd   `cmd:"" help:"List studies, or find them by patient, date, modality, description or accession number."`
	Show   studyShowCmd   `cmd:"" help:"Show where a study is stored and which failures it survives."`
	Verify studyVerifyCmd `cmd:"" help:"Read every instance of a study and check its SHA-256 digest."`
	Seal   studySealCmd   `cmd:"" help:"Seal a study now: erasure-code it across the nodes without waiting for more instances."`
	Warm   studyWarmCmd   `cmd:"" help:"Cache a study at a site, so that the site can read it without the others."`
	Send   studySendCmd   `cmd:"" help:"Send studies to an AE or a DICOMweb server, de-identified if asked."`

	Move    studyMoveCmd    `cmd:"" help:"Move a study to another patient, or move a study or series into another study. The originals are kept."`
	Correct studyCorrectCmd `cmd:"" help:"Correct attributes of a study or series. The originals are kept."`
	Undo    undoCmd         `cmd:"" hidden:"" help:"Undo a correction. The newer command is osteon qc undo."`

	Reject  studyRejectCmd  `cmd:"" help:"Hide a study or a part of it, as a rejection note does. This can be undone."`
	Restore studyRestoreCmd `cmd:"" help:"Make a rejected study visible again."`
	Delete  studyDeleteCmd  `cmd:"" help:"Delete rejected instances from every node, after 30 days. Until then, osteon study restore takes that back."`
	Readmit studyReadmitCmd `cmd:"" help:"Accept instances that were sent again after they were deleted."`
	Hold    studyHoldCmd    `cmd:"" help:"Place a hold on a study, so that it cannot be deleted."`
	Release studyReleaseCmd `cmd:"" help:"Release holds on a study."`
	Erase   studyEraseCmd   `cmd:"" help:"Request the erasure of studies, which makes even old copies unreadable. Two approvers must approve."`
}

// patientFilterFlags are the filters that study list and patient list share.
type patientFilterFlags struct {
	Patient string `help:"Only this Patient ID, or ID^^^ISSUER. * matches any text." placeholder:"ID" kind:"id"`
	Name    string `help:"Only this patient name, in any case and order: \"jane doe\", \"Doe, J\" or DOE^JANE. Words match the start of a name; if none does, they match any part of it." placeholder:"NAME"`
	Search  string `help:"Words as in the console's search box: names, parts of IDs, accession numbers and dates of birth, in any order." placeholder:"TEXT"`
	Limit   int    `help:"Show at most this many, up to 10000." default:"100"`
}

func (f patientFilterFlags) filter() admin.PatientFilter {
	return admin.PatientFilter{Patient: f.Patient, Name: f.Name, Text: f.Search, Limit: f.Limit}
}

const similarNote = "Nothing matches exactly. These are only similar; check the patient before you go on."

// noteCut says that the limit cut a list.
func (g *Globals) noteCut(limit int) {
	g.note(fmt.Sprintf("The list stops at %d, but more match. Add a filter or raise --limit.", limit))
}

// note prints a remark on a list. With --json it goes to standard error.
func (g *Globals) note(text string) {
	w := g.stdout
	if g.JSON {
		w = g.stderr
	}
	fmt.Fprintln(w, text)
}

type studyListCmd struct {
	patientFilterFlags
	Accession   string `help:"Only this accession number. * matches any text." placeholder:"NUMBER"`
	Date        string `help:"Only this study date: a day (2024-01-31 or 20240131) or a range (2024-01-01..2024-01-31). Either end of a range may be left out." placeholder:"DATE"`
	Modality    string `help:"Only studies with one of these modalities, such as CT or CT,MR." placeholder:"CODE"`
	Description string `help:"Only studies whose description contains this text, in any case." placeholder:"TEXT"`
}

func (c studyListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	filter := admin.StudyFilter{PatientFilter: c.filter(), Accession: c.Accession, Date: c.Date, Modality: c.Modality, Description: c.Description}
	unfiltered := filter == admin.StudyFilter{PatientFilter: admin.PatientFilter{Limit: c.Limit}}
	list, err := client.FindStudies(ctx, filter)
	if errors.Is(err, admin.ErrOlderNode) && unfiltered {
		list.Studies, err = client.Studies(ctx, c.Limit)
		list.More = len(list.Studies) == c.Limit
	}
	if err != nil {
		return err
	}
	if list.Similar {
		defer g.note(similarNote)
	}
	if list.More {
		defer g.noteCut(c.Limit)
	}
	return g.print(list.Studies, func(w io.Writer) {
		t := newTable(w, "STUDY", "DATE", "MODALITY", "SERIES", "INSTANCES", "STATE", "PATIENT ID", "NAME", "ACCESSION", "DESCRIPTION")
		for _, s := range list.Studies {
			t.row(s.Study, s.Date, s.Modality, s.Series, s.Instances, s.State, patientID(s.PatientID, s.Issuer), s.PatientName, s.Accession, s.Description)
		}
		t.flush()
		if len(list.Studies) == 0 && !unfiltered {
			fmt.Fprintln(w, "No study matches.")
		}
	})
}

// patientID returns a patient as commands take it: ID, or ID^^^ISSUER.
func patientID(id, issuer string) string {
	if issuer == "" {
		return id
	}
	return id + "^^^" + issuer
}

type studyShowCmd struct {
	UID string `arg:"" help:"Study Instance UID."`
}

func (c studyShowCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	r, err := client.Study(ctx, c.UID)
	if err != nil {
		return err
	}
	return g.print(r, func(w io.Writer) { printStudy(w, r) })
}

func printStudy(w io.Writer, r health.StudyReport) {
	fmt.Fprintf(w, "study     %s\nstate     %s, %d instances in %d series, %s\n", r.Study, r.State, r.Instances, r.Series, term.Bytes(r.Bytes))
	if r.Missing > 0 {
		fmt.Fprintf(w, "warning   the study is incomplete: %d of %d announced instances arrived; have the device send it again\n", r.Instances, r.Instances+r.Missing)
	}
	if !r.DeletedOn.IsZero() {
		fmt.Fprintf(w, "warning   a deletion takes effect on %s; osteon study restore takes it back\n", r.DeletedOn.Local().Format(time.DateOnly))
	}
	if r.Resent {
		fmt.Fprintln(w, "warning   a device has changed or rejected images, and a curator has yet to decide; see osteon qc list")
	}
	for _, h := range r.Holds {
		fmt.Fprintf(w, "held      %s: %s\n", h.ID, term.Escape(h.Reason))
	}
	printSurvivalUnder(w, "now", r.Survives)
	if r.Wanted != "" {
		fmt.Fprintf(w, "wanted    %s: the study will be resealed when the ring can meet this level\n", r.Wanted.Phrase())
	}
	for _, p := range r.Packs {
		fmt.Fprintf(w, "pack      %s  %s, %s, %s\n", p.Pack, p.Geometry, packSize(p), survivalText(p.Survives, outOfReach))
		for i, s := range p.Shards {
			state := ""
			switch {
			case s.Removed:
				state = " (removed for good)"
			case !s.Live:
				state = " (down)"
			}
			fmt.Fprintf(w, "  shard %d at %s%s\n", i, s.Node, state)
		}
	}
	for _, v := range r.Versions {
		served := "served"
		if !v.Served {
			served = "further version, in QC"
		}
		if v.Rejected != "" {
			served = v.Rejected
		}
		where := strings.Join(v.Holders, ", ")
		if v.Pack != "" {
			where = "pack " + v.Pack
		}
		fmt.Fprintf(w, "version   %s  %s, %s, %s: %s\n", term.Escape(v.SOPInstanceUID), served, v.State, term.Bytes(v.Bytes), where)
	}
}

type studyVerifyCmd struct {
	UID string `arg:"" help:"Study Instance UID."`
}

func (c studyVerifyCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	r, err := client.Verify(ctx, c.UID)
	if err != nil {
		return err
	}
	err = g.print(r, func(w io.Writer) {
		fmt.Fprintf(w, "%d of %d instances good, %s read\n", r.Good, r.Instances, term.Bytes(r.Bytes))
		for _, f := range r.Faults {
			fmt.Fprintln(w, f)
		}
	})
	if err == nil && r.Good < r.Instances {
		err = fmt.Errorf("%w: %d of %d instances are not readable", term.ErrPartly, r.Instances-r.Good, r.Instances)
	}
	return err
}

type studySealCmd struct {
	UID string `arg:"" help:"Study Instance UID."`
}

func (c studySealCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	if err := client.Seal(ctx, c.UID); err != nil {
		return err
	}
	return g.print(map[string]string{"study": c.UID, "state": "sealed"}, func(w io.Writer) { fmt.Fprintln(w, "sealed") })
}

func packSize(p health.PackReport) string {
	if p.StoredBytes == 0 || p.StoredBytes == p.Bytes { // an older node does not report StoredBytes
		return term.Bytes(p.Bytes)
	}
	return term.Bytes(p.Bytes) + " stored as " + term.Bytes(p.StoredBytes)
}
