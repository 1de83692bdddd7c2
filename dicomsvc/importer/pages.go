package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/wrap"
	"osteon/raft/catalog"
)

// storePages stores each page of a wrapped file, and sums them up in one Result. A damaged page
// fails the file, but does not keep the other pages from being stored.
func storePages(o *wrap.Object, result *Result, store func(*wrap.Object, *Result) error) error {
	pages := o.Pages()
	if pages == 1 {
		return store(o, result)
	}
	var firstDamage error
	failed, warned := 0, 0
	result.Outcome = Duplicate
	for n := 1; n <= pages; n++ {
		var page Result
		if err := store(o.Page(n), &page); err != nil {
			if err = fmt.Errorf("page %d of %d: %w", n, pages, err); !errors.Is(err, wrap.ErrDamaged) {
				return err
			}
			firstDamage, failed = cmp.Or(firstDamage, err), failed+1
			continue
		}
		if page.Outcome != Duplicate && result.Outcome != Kept {
			result.Outcome, result.Reason = page.Outcome, page.Reason
		}
		if page.Warning != "" {
			if warned++; warned == 1 {
				result.Warning = fmt.Sprintf("page %d of %d: %s", n, pages, page.Warning)
			}
		}
	}
	if warned > 1 {
		result.Warning += fmt.Sprintf(" (%d pages have warnings)", warned)
	}
	if failed > 0 {
		return fmt.Errorf("%w (the archive has %d of the pages)", firstDamage, pages-failed)
	}
	return nil
}

// storePage stores one wrapped object, unless the archive has it.
func (r *run) storePage(ctx context.Context, o *wrap.Object, result *Result) error {
	held, err := r.lookUp(ctx, o.StudyInstanceUID, o.SOPInstanceUID)
	if err != nil {
		return err
	}
	if held.instance != nil {
		if err := r.checkUnmoved(ctx, o.SOPInstanceUID); err != nil {
			return err
		}
	}
	if old := held.instance; r.preview || old != nil { // the UID stands for the content and the target
		result.Outcome, result.Warning = held.outcome(), o.Warning()
		if old != nil && (old.SOPClassUID != o.SOPClassUID || old.TransferSyntaxUID != o.TransferSyntaxUID) {
			result.Warning = "the archive has this file in an earlier form, which viewers may not show; " +
				"import it into another study to get the current form"
		}
		return nil
	}
	body, err := o.DataSet()
	if err != nil {
		return err
	}
	err = r.put(ctx, ingest.PutRequest{
		TransferSyntaxUID: o.TransferSyntaxUID, Body: body,
		Issuer: r.target.filing(catalog.Rule{}, catalog.Traits{}).key.Issuer, ClaimedUID: o.SOPInstanceUID,
	}, result)
	if err == nil {
		result.Warning = o.Warning()
	}
	return err
}

// checkUnmoved fails if a correction has given an earlier import of the file to another patient.
// The file is then no duplicate, because the chosen patient does not have it.
func (r *run) checkUnmoved(ctx context.Context, uid string) error {
	shown, err := r.cfg.Catalog.ServedAs(ctx, uid)
	switch {
	case status.IsNotFound(err): // stored a moment ago
		return nil
	case err == nil && shown.Amendment != nil && shown.Whose.Patient != r.target.key:
		return errors.New("an earlier import of this file was moved to another patient; " +
			"check whose it is, and undo the move or import it into another study")
	}
	return err
}
