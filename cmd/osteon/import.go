package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/cmd/osteon/term"
	"osteon/cmd/osteon/upload"
	"osteon/dicomsvc/importer"
	"osteon/node/admin"
)

type importCmd struct {
	Path    []string `arg:"" help:"Files, folders, archives (ZIP, 7z, tar) and disc images (ISO 9660, UDF)." placeholder:"FILE"`
	DryRun  bool     `help:"Show the patients and studies, and store nothing."`
	Patient *string  `help:"File everything under this local patient. DICOM files keep their original identity in the Original Attributes Sequence." placeholder:"ID[^^^ISSUER]"`
	Study   *string  `help:"Add documents to this study, and file DICOM files under its patient." placeholder:"UID"`
	Order   *string  `help:"File everything under the worklist order with this accession number." placeholder:"NUMBER"`

	SamePerson bool `help:"Confirm that the DICOM files belong to the chosen patient, even if they describe another person."`
}

func (c importCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	cfg := upload.Config{Client: client, DryRun: c.DryRun, Open: os.Open, Progress: g.stderr, OnePerson: !c.SamePerson, SamePerson: c.SamePerson}
	cfg.NewScratch = func() *importer.Scratch { return importer.NewScratch(vfs.Default, os.TempDir(), rand.Reader) }
	for to, flag := range map[*string]*string{&cfg.To.Patient: c.Patient, &cfg.To.Study: c.Study, &cfg.To.Order: c.Order} {
		if flag == nil {
			continue
		}
		if *to = *flag; *to == "" { // an unset shell variable must not import under the outside identity
			return fmt.Errorf("%w: --patient, --study and --order need a value", term.ErrUsage)
		}
	}
	summary, err := upload.Run(ctx, cfg, c.Path)
	if summary == nil || err != nil && len(summary.Studies) == 0 {
		return err
	}
	if err := g.print(summary, summary.Print); err != nil {
		return err
	}
	if err != nil {
		return fmt.Errorf("%w: the import stopped: %v; a second run stores only what is missing", term.ErrPartly, err)
	}
	return summary.Err()
}
