package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"osteon/cmd/osteon/save"
	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/access"
	"osteon/dicomsvc/export"
	"osteon/dicomsvc/rescue"
	"osteon/node/admin"
)

type exportCmd struct {
	UID  string   `arg:"" optional:"" help:"Study Instance UID. Omit it with --all or --patient."`
	More []string `arg:"" optional:"" help:"Further studies of the same patient, for --disc."`
	Out  string   `help:"Directory to write to. It is created if needed. With --format zip and one study, it may be the name of the ZIP file." placeholder:"DIR" required:"" type:"path"`

	All        bool `help:"Export every study, each to its own directory. Repeat it to bring the directory up to date."`
	Original   bool `help:"Export the images exactly as they were received, without corrections."`
	WithIssuer bool `help:"Write the patient's Issuer of Patient ID into all files that lack it. Patients with equal IDs always get it."`

	Disc     bool           `help:"Write one patient's disc: a DICOMDIR, a README, and a page with the reports and previews. --out may name a ZIP file."`
	Patient  string         `help:"With --disc, take all studies of this patient, given as ID or ID^^^ISSUER." placeholder:"ID"`
	Language string         `help:"With --disc, the language of the page and the README, such as de, fr or es. Default: en." placeholder:"TAG"`
	Content  access.Content `help:"What leaves: images, final (with the current final reports), current (all but replaced reports) or all. Default: final for a disc, and otherwise all." placeholder:"WHAT"`

	Format            export.Format `help:"files (numbered DICOM files), dicomdir (folders with a DICOMDIR, as on a disc) or zip (the same in one ZIP file for each study)." enum:"files,dicomdir,zip" default:"files" placeholder:"FORMAT"`
	Deidentify        bool          `help:"De-identify the files by the basic profile. Objects that may show the patient's name are held back and listed."`
	DeidentifyProfile *string       `help:"De-identify the files by this profile." placeholder:"NAME"`

	profile string // empty: the files are not de-identified
}

func (c exportCmd) Run(ctx context.Context, g *Globals) error {
	if c.Disc {
		return c.exportDisc(ctx, g)
	} else if c.Patient != "" || len(c.More) > 0 || c.Language != "" {
		return fmt.Errorf("%w: only a disc takes a patient, several studies or a language; add --disc", term.ErrUsage)
	}
	if c.All == (c.UID != "") {
		return fmt.Errorf("%w: give the UID of a study, or --all", term.ErrUsage)
	}
	var err error
	if c.Content, err = c.Content.Clean(access.ContentAll); err != nil {
		return fmt.Errorf("%w: %v", term.ErrUsage, err)
	}
	if c.profile, err = chosenProfile(c.Deidentify, c.DeidentifyProfile); err != nil {
		return err
	}
	if c.Original && c.profile != "" {
		return fmt.Errorf("%w: a de-identified export always has the corrections; leave out --original", term.ErrUsage)
	}
	if c.WithIssuer && (c.Original || c.profile != "") {
		return fmt.Errorf("%w: the issuer cannot be written into originals or de-identified files; leave out --with-issuer", term.ErrUsage)
	}
	client, err := g.admin()
	if err == nil {
		err = requireContent(ctx, client, c.Content)
	}
	if err == nil && c.profile != "" {
		_, err = client.Profile(ctx, c.profile)
	}
	if err != nil {
		return err
	}
	if c.All {
		return c.exportAll(ctx, g, client)
	}
	return c.exportOne(ctx, g, client)
}

func (c exportCmd) exportOne(ctx context.Context, g *Globals, client *admin.Client) (err error) {
	to, done := c.Out, save.Result{}
	if c.Format == export.ZIP && !strings.EqualFold(filepath.Ext(to), ".zip") {
		to, err = c.place(ctx, client, c.UID)
	}
	if err == nil {
		done, err = save.Study(ctx, client, c.request(c.UID), to)
	}
	switch {
	case err != nil && done.Files == 0:
		return fmt.Errorf("nothing exported: %w", err)
	case err != nil:
		return fmt.Errorf("%w: files written to %s: %d: %w", term.ErrPartly, c.Out, done.Files, err)
	}
	answer := map[string]any{"study": c.UID, "files": done.Files, "dir": c.Out}
	if done.Missing != "" {
		answer["missing"] = done.Missing
	}
	if c.Format == export.ZIP && done.Files > 0 {
		answer["dir"], answer["zip"] = filepath.Dir(to), to
	}
	if c.profile != "" {
		answer["profile"], answer["held_back"] = c.profile, append([]export.Held{}, done.HeldBack...)
	}
	return cmp.Or(g.print(answer, func(w io.Writer) {
		fmt.Fprintf(w, "%d files written to %s\n", done.Files, filepath.Clean(to))
		for _, held := range done.HeldBack {
			fmt.Fprintln(w, "held back:", held)
		}
	}), endOf(done))
}

// endOf returns the error with which an export ends if it is a part.
func endOf(done save.Result) error {
	why := done.Missing
	if n := len(done.HeldBack); n > 0 {
		why = strings.TrimSpace(fmt.Sprintf("%s objects held back because they may identify the patient: %d", why, n))
	}
	if why == "" {
		return nil
	}
	return fmt.Errorf("%w: %s", term.ErrPartly, why)
}

// place returns the directory or ZIP file for a study in Out. Its name is the UID that the files have.
func (c exportCmd) place(ctx context.Context, client *admin.Client, uid string) (string, error) {
	if c.profile != "" {
		names, err := client.Pseudonym(ctx, uid, c.profile)
		if err != nil {
			return "", err
		}
		uid = names.StudyUID
	}
	if c.Format == export.ZIP {
		return filepath.Join(c.Out, rescue.FileName(uid)+".zip"), nil
	}
	return filepath.Join(c.Out, rescue.FileName(uid)), nil
}

func (c exportCmd) request(uid string) export.Request {
	return export.Request{Study: uid, Format: c.Format, Profile: c.profile, Original: c.Original, WithIssuer: c.WithIssuer, Content: c.Content}
}

func (c exportCmd) exportAll(ctx context.Context, g *Globals, client *admin.Client) error {
	r, err := save.All(ctx, client, c.request(""), c.Out, func(study, problem string) {
		fmt.Fprintf(g.stderr, "osteon: study %s: %s\n", study, problem)
	})
	switch {
	case errors.Is(err, save.ErrStopped):
		return fmt.Errorf("%w: %d studies written, run the same command again to continue: %w", term.ErrPartly, r.Studies, err)
	case errors.Is(err, save.ErrOtherFolder):
		return fmt.Errorf("%w: %w", term.ErrUsage, err)
	case err != nil:
		return err
	}
	if err := g.print(r, func(w io.Writer) {
		fmt.Fprintf(w, "%d studies with %d files written to %s; %d were there already, %d show nothing, %d were removed\n",
			r.Studies, r.Files, filepath.Clean(c.Out), r.There, r.Hidden, r.Removed)
	}); err != nil {
		return err
	}
	if flaws := r.Flaws(); len(flaws) > 0 {
		return fmt.Errorf("%w: %s", term.ErrPartly, strings.Join(flaws, "; "))
	}
	return nil
}
