package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"osteon/cmd/osteon/save"
	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/access"
	"osteon/dicomsvc/export"
	"osteon/dicomsvc/route"
	"osteon/node/admin"
)

func (c exportCmd) exportDisc(ctx context.Context, g *Globals) error {
	isZIP := strings.EqualFold(filepath.Ext(c.Out), ".zip")
	switch entries, err := os.ReadDir(c.Out); {
	case c.All || c.Original || c.WithIssuer || c.Deidentify || c.DeidentifyProfile != nil:
		return fmt.Errorf("%w: a disc has one patient's studies as they are served; leave out --all, --original, --with-issuer and --deidentify", term.ErrUsage)
	case (c.UID == "") == (c.Patient == ""):
		return fmt.Errorf("%w: give either the UIDs of studies, or --patient", term.ErrUsage)
	case c.Format == export.ZIP && !isZIP:
		return fmt.Errorf("%w: for a ZIP file, give --out a name that ends in .zip", term.ErrUsage)
	case len(entries) > 0 || err != nil && !errors.Is(err, fs.ErrNotExist): // it may hold another patient's disc
		return fmt.Errorf("%w: %s is in use; name a new file, or a new or empty directory", term.ErrUsage, c.Out)
	}
	client, err := g.admin()
	if err != nil {
		return err
	}
	body, err := client.Disc(ctx, c.Patient, export.DiscRequest{Studies: append([]string{c.UID}, c.More...), Content: c.Content, Language: c.Language})
	if err != nil {
		return fmt.Errorf("nothing exported: %w", err)
	}
	defer body.Close()
	write, answer := save.Dir, map[string]any{"dir": c.Out}
	if isZIP {
		write, answer["dir"], answer["zip"] = save.ZIP, filepath.Dir(c.Out), c.Out
	}
	done, err := write(body, c.Out)
	if err != nil {
		return fmt.Errorf("%w: the disc is not whole, so remove what %s has: %w", term.ErrPartly, c.Out, err)
	}
	if answer["files"] = done.Files; done.Missing != "" {
		answer["missing"] = done.Missing
	}
	return cmp.Or(g.print(answer, func(w io.Writer) {
		fmt.Fprintf(w, "a disc with %s written to %s\n", term.NumberOf(done.Files, "DICOM file", "DICOM files"), filepath.Clean(c.Out))
	}), endOf(done))
}

// requireContent refuses a choice of content at a node of an earlier release, which would ignore it.
func requireContent(ctx context.Context, client *admin.Client, content access.Content) error {
	if content == "" {
		return nil
	}
	if _, err := client.PreviewBatch(ctx, route.BatchRequest{}); errors.Is(err, admin.ErrOlderNode) {
		return fmt.Errorf("--content: %w", err)
	}
	return nil
}
