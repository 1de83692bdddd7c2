package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"osteon/cmd/osteon/save"
	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/access"
	"osteon/dicomsvc/export"
	"osteon/dicomsvc/rescue"
	"osteon/node/admin"
	"osteon/node/config"
)

type exportCmd struct {
	UID  string   `arg:"" optional:"" help:"Study Instance UID. Omit it with --all or --patient."`
	More []string `arg:"" optional:"" help:"Further studies of the same patient, for --disc."`
	Out  string   `help:"Directory to write to. It is created if needed. With --format zip and one study, it may be the name of the ZIP file." placeholder:"DIR" required:"" type:"path"`

	All        bool `help:"Export every study, each to its own directory. Studies that were already exported there are skipped."`
	Original   bool `help:"Export the images exactly as they were received, without corrections."`
	WithIssuer bool `help:"Write the patient's Issuer of Patient ID into the files that lack it, so that the recipient can tell equal IDs apart."`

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
	if err == nil && c.profile != "" { // or --all would take a missing profile for hidden studies
		_, err = client.Profile(ctx, c.profile)
	}
	if err != nil {
		return err
	}
	if c.All {
		if err := os.MkdirAll(c.Out, 0o700); err != nil {
			return err
		}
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
		done, err = c.study(ctx, client, c.UID, to)
	}
	switch {
	case err != nil && done.Files == 0:
		return fmt.Errorf("nothing exported: %w", err)
	case err != nil:
		return fmt.Errorf("%w: files written to %s: %d: %w", term.ErrPartly, c.Out, done.Files, err)
	}
	answer := map[string]any{"study": c.UID, "files": done.Files, "dir": c.Out}
	if c.Format == export.ZIP && done.Files > 0 {
		answer["dir"], answer["zip"] = filepath.Dir(to), to
	}
	if c.profile != "" {
		answer["profile"], answer["held_back"] = c.profile, append([]export.Held{}, done.HeldBack...)
		answer["unchecked"] = done.Unchecked
	}
	return cmp.Or(g.print(answer, func(w io.Writer) {
		fmt.Fprintf(w, "%d files written to %s\n", done.Files, filepath.Clean(to))
		for _, held := range done.HeldBack {
			fmt.Fprintln(w, "held back:", held)
		}
		warnUnchecked(w, done.Unchecked)
	}), heldBack(len(done.HeldBack)))
}

func warnUnchecked(w io.Writer, images int) {
	if images > 0 {
		fmt.Fprintln(w, export.UncheckedWarning(images))
	}
}

func heldBack(objects int) error {
	if objects == 0 {
		return nil
	}
	return fmt.Errorf("%w: objects held back because they may identify the patient: %d", term.ErrPartly, objects)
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

// study writes one study to a directory or a ZIP file, which is created only if the study exists.
func (c exportCmd) study(ctx context.Context, client *admin.Client, uid, to string) (save.Result, error) {
	r, write := export.Request{Study: uid, Format: c.Format, Profile: c.profile, Original: c.Original, WithIssuer: c.WithIssuer, Content: c.Content}, save.Dir
	if c.Format == export.ZIP { // packed here, so that the list of held-back objects can be read
		r.Format, write = export.DICOMDIR, save.ZIP
	}
	body, err := client.Download(ctx, r)
	if err != nil {
		return save.Result{}, err
	}
	defer body.Close()
	return write(body, to)
}

// exported is what export --all prints.
type exported struct {
	Dir     string `json:"dir"`
	Studies int    `json:"studies"`
	Files   int    `json:"files"`
	There   int    `json:"there_already"`
	// Hidden are studies of which nothing is shown: all of it was rejected.
	Hidden int `json:"hidden"`
	Failed int `json:"failed"`
	// HeldBack lists the objects that the profile held back, by the original UID of their study.
	HeldBack map[string][]export.Held `json:"held_back,omitempty"`
	// Unchecked counts the de-identified images that may show text.
	Unchecked int `json:"unchecked,omitempty"`
}

// exportAll goes on where an earlier one ended: a study's directory gets its name when it is whole.
func (c exportCmd) exportAll(ctx context.Context, g *Globals, client *admin.Client) error {
	r, held := exported{Dir: c.Out, HeldBack: map[string][]export.Held{}}, 0
	for uid, err := range client.AllStudies(ctx) {
		if err != nil {
			return fmt.Errorf("%w: the export stopped after %d studies: %w", term.ErrPartly, r.Studies, err)
		}
		var done save.Result
		to, err := c.place(ctx, client, uid)
		if err == nil {
			if _, err := os.Stat(to); err == nil {
				r.There++
				continue
			}
			done, err = c.whole(ctx, client, uid, to)
		}
		if errors.Is(err, config.ErrNotFound) && c.profile != "" {
			if _, err := client.Profile(ctx, c.profile); err != nil {
				return fmt.Errorf("%w: the export stopped after %d studies: %w", term.ErrPartly, r.Studies, err)
			}
		}
		for _, object := range done.HeldBack {
			r.HeldBack[uid], held = append(r.HeldBack[uid], object), held+1
			fmt.Fprintf(g.stderr, "osteon: study %s: held back: %v\n", uid, object)
		}
		switch {
		case errors.Is(err, config.ErrNotFound):
			r.Hidden++
		case errors.Is(err, errNotWritten), errors.Is(err, config.ErrRing), ctx.Err() != nil:
			return fmt.Errorf("%w: %d studies written, run the same command again to continue: %w", term.ErrPartly, r.Studies, err)
		case err != nil:
			r.Failed++
			fmt.Fprintf(g.stderr, "osteon: study %s: %v\n", uid, err)
		case done.Files > 0:
			r.Studies++
			r.Files += done.Files
			r.Unchecked += done.Unchecked
		}
	}
	if err := g.print(r, func(w io.Writer) {
		fmt.Fprintf(w, "%d studies with %d files written to %s; %d were there already, %d show nothing\n", r.Studies, r.Files, filepath.Clean(c.Out), r.There, r.Hidden)
		warnUnchecked(w, r.Unchecked)
	}); err != nil {
		return err
	}
	if r.Failed > 0 {
		return fmt.Errorf("%w: %d studies were not exported: fix the causes above, then run the same command again", term.ErrPartly, r.Failed)
	}
	return heldBack(held)
}

// errNotWritten: the disk here takes no more.
var errNotWritten = errors.New("cannot write")

// whole exports a study to a directory or ZIP file, which exists afterwards only if it is complete.
func (c exportCmd) whole(ctx context.Context, client *admin.Client, uid, to string) (save.Result, error) {
	part := to + ".part"
	if err := os.RemoveAll(part); err != nil {
		return save.Result{}, fmt.Errorf("%w: %w", errNotWritten, err)
	}
	defer os.RemoveAll(part)
	done, err := c.study(ctx, client, uid, part)
	var disk *os.PathError
	if errors.As(err, &disk) {
		err = fmt.Errorf("%w: %w", errNotWritten, err)
	}
	if err == nil && done.Files > 0 {
		if err = os.Rename(part, to); err != nil {
			err = fmt.Errorf("%w: %w", errNotWritten, err)
		}
	}
	return done, err
}
