package exchange

import (
	"context"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// This file tells the routes which senders are archives, whose old studies are no new work.

// markArchive marks an AE. A reader must get a study without a quorum too, so the next fetch makes up
// for a failure.
func (f *fetch) markArchive(ctx context.Context, title string) {
	mark := setting.Archives.Key(title)
	if isMarked, _ := mark.Get(f.cfg.Catalog); !isMarked {
		soon, cancel := context.WithTimeout(ctx, cluster.CatchUpTimeout)
		defer cancel()
		_, _, _ = f.cfg.Catalog.Do(soon, f.Principal, mark.Put(true))
	}
}

// markSenders marks the titles under which an archive has delivered a C-MOVE. It passes over a recent
// study, because its scanner may have sent the same images meanwhile.
func (f *fetch) markSenders(ctx context.Context, asked []listedInstance) {
	r, done, err := f.cfg.Backlog.ReaderOf(ctx, backlog.AboutStudy(f.StudyInstanceUID))
	if err != nil {
		return
	}
	senders := map[string]bool{}
	recent := f.cfg.Now().AddDate(0, 0, -setting.NewWorkDays).Format("20060102")
	if study, err := r.Study(ctx, f.StudyInstanceUID); err == nil && dateMarks.Replace(string(catalog.TextIn(study.StudyAttributes, dicom.StudyDate))) < recent {
		for _, in := range asked {
			if shown, err := r.ServedAs(ctx, in.uid); err == nil && shown.Instance.Sender() != "" {
				senders[shown.Instance.Sender()] = true
			}
		}
	}
	done()
	for title := range senders {
		f.markArchive(ctx, title)
	}
}
