package identity

import (
	"context"
	"errors"
	"slices"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// ForeignNote asks whether to obey the rejection notes that came from outside a study or its hospital.
// A study has one such question at a time.
const ForeignNote Kind = "rejection-note"

// notesMax bounds the notes of one question. The newest stay.
const notesMax = 256

func foreignNoteID(c *catalog.Catalog, study string) string {
	return string(ForeignNote) + "-" + (&Service{cfg: Config{Catalog: c}}).digest("note", study)[:16]
}

// AskAboutNote adds a note to the ForeignNote of d.Study. It may be repeated, also after the answer.
func AskAboutNote(ctx context.Context, c *catalog.Catalog, ring *cluster.View, d Doubt, note string) error {
	for d.ID, d.Kind = foreignNoteID(c, d.Study), ForeignNote; ; {
		was, err := doubts.Get(ctx, c.Reader, d.ID)
		if err != nil && !status.IsNotFound(err) || slices.Contains(was.Notes, note) {
			return err
		}
		if d.Notes = []string{note}; was.Answer == "" && was.Why != "" {
			d.Notes, d.At = append(was.Notes[max(0, len(was.Notes)-notesMax):], note), was.At
		}
		now := d
		if len(d.Notes) > 1 {
			now.Why += " Other such notes about this study wait too, and your answer covers them."
		}
		err = ring.Records().Commit(ctx, ring.AsSystem(), doubts.Put(doubtRecord{Version: recordVersion, Doubt: now, number: was.number}))
		if !errors.Is(err, catalog.ErrRaced) {
			return err
		}
		ring.TryCatchUp(ctx, cluster.CatchUpTimeout)
	}
}

// IsDisputed reports whether a study has an open ForeignNote.
func IsDisputed(ctx context.Context, c *catalog.Catalog, study string) (bool, error) {
	r, err := doubts.Get(ctx, c.Reader, foreignNoteID(c, study))
	if status.IsNotFound(err) {
		return false, nil
	}
	return err == nil && r.Answer == "", err
}
