package export

import (
	"archive/zip"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"osteon/raft/catalog"
)

// ErrBroken means that a file of a Bundle was written in part. The Bundle must not be closed then.
var ErrBroken = errors.New("the download broke off")

// A Bundle is a ZIP of several studies that is being written. Each study has a numbered folder with
// a DICOMDIR of its own, so memory holds the directory of only one study.
type Bundle struct {
	service *Service
	out     archive
}

// NewBundle begins a Bundle.
func (s *Service) NewBundle(w io.Writer) *Bundle {
	return &Bundle{service: s, out: archive{format: Files, zip: zip.NewWriter(w), now: s.cfg.Now()}}
}

// Add writes a study, and returns how many objects its profile held back. check runs before each
// object, and its error ends the study. After any error but ErrBroken, call Omit and go on.
func (b *Bundle) Add(ctx context.Context, by catalog.Principal, number int, r Request, check func() error) (held int, err error) {
	name, err := b.service.Name(ctx, by, r)
	if err != nil {
		return 0, err
	}
	out := &archive{
		format: ZIP, zip: b.out.zip, now: b.out.now, instances: sha256.New(),
		folder: fmt.Sprintf("%04d_%s/", number, name),
	}
	j := &job{Config: b.service.cfg, by: by, out: out, check: check}
	if err = j.run(ctx, r, nil); err == nil {
		b.out.note(fmt.Sprintf("%04d (%s)", number, j.uid), *j.verdict)
		err = out.writeLists(j.held)
	}
	if out.broken {
		err = fmt.Errorf("%w: %w", ErrBroken, err)
	}
	return len(j.held), err
}

// Omit notes that a study is missing. The note gives no cause, which could identify a patient.
func (b *Bundle) Omit(number int) {
	b.out.missing += fmt.Sprintf("Study %04d is missing or incomplete. The batch in Osteon says why.\r\n", number)
}

// Close ends the ZIP.
func (b *Bundle) Close() error { return b.out.close(nil) }
