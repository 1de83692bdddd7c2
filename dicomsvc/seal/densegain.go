package seal

import (
	"cmp"
	"context"
	"sync"
	"time"

	"osteon/dicomsvc/compressor"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

const (
	// A pack is rewritten only if that saves denseGainMin percent of it, and denseBytesMin.
	denseGainMin  = 5
	denseBytesMin = 4 << 10
	// An off-ring copy must receive the new pack, which counts as uploadCost percent. It also keeps the
	// old one for a time, which the saving must make up for within payback.
	uploadCost = 5
	payback    = 5 * 365 * 24 * time.Hour

	// forecastPacks is how many packs a forecast looks at. One of a larger ring is kept for forecastKept.
	forecastPacks = 128
	forecastKept  = time.Hour
)

// gainOf returns a saving as percent of a pack.
func gainOf(saving, pack int64) int {
	if saving < denseBytesMin {
		return 0
	}
	return int(min(100, 100*saving/max(pack, 1)))
}

// gainMin returns how many percent a dense pack must save.
func (s *Sealer) gainMin() int {
	if s.cfg.CopyKeep() == 0 {
		return denseGainMin
	}
	return denseGainMin + uploadCost + int(s.cfg.CopyKeep()/(payback/100))
}

// mayGain reports whether a pack's row leaves it open that a dense form pays.
func (s *Sealer) mayGain(p *catalog.Pack) bool {
	return !p.Dense && p.PlainBytes > denseBytesMin && (!p.Spared || int(p.DenseGain) >= s.gainMin())
}

// denseSaving estimates from the catalog alone how many bytes a dense form saves of a pack.
func (s *Sealer) denseSaving(ctx context.Context, p *catalog.Pack) (saving int64, _ error) {
	for l, err := range s.cfg.Catalog.Versions(ctx, p.Study, "") {
		if err != nil {
			return 0, err
		}
		if in := &l.Instance; l.State == catalog.VersionSealed && l.Pack == p.ID {
			saving += compressor.DenseSaving(in.TransferSyntaxUID, in.Size, in.PixelOffset, l.Entry.Size)
		}
	}
	return saving, nil
}

// A DenseReport describes the job that makes old packs dense. Its sizes leave out redundancy.
type DenseReport struct {
	On bool `json:"on"`
	// OlderThanSeconds is how long a study must have received nothing. While the job is off, it is the default.
	OlderThanSeconds int64 `json:"older_than_seconds"`
	// SavedBytes is what the dense packs save.
	SavedBytes int64 `json:"saved_bytes"`
	// WouldSaveBytes is an estimate for the other packs of such studies, from a sample of the catalog.
	WouldSaveBytes int64 `json:"would_save_bytes"`
}

// forecast is the last result of wouldSave for a large ring.
type forecast struct {
	mu        sync.Mutex
	at        time.Time
	olderThan time.Duration
	share     float64
}

// Dense reports on the job. storedBytes is the size of all packs.
func (s *Sealer) Dense(ctx context.Context, storedBytes int64) (r DenseReport, err error) {
	job, err := s.denseJob()
	if err != nil {
		return r, err
	}
	olderThan := cmp.Or(job.OlderThan(), setting.DenseAfter)
	r.On, r.OlderThanSeconds = job.OlderThan() > 0, int64(olderThan/time.Second)
	if r.SavedBytes, err = catalog.DenseSaved(ctx, s.cfg.Catalog.Reader); err != nil {
		return r, err
	}
	f := &s.forecast
	f.mu.Lock()
	share, isFresh := f.share, f.olderThan == olderThan && s.cfg.Now().Sub(f.at).Abs() < forecastKept
	f.mu.Unlock()
	if !isFresh {
		share, err = s.wouldSave(ctx, olderThan)
	}
	r.WouldSaveBytes = int64(share * float64(storedBytes))
	return r, err
}

// wouldSave estimates which share of all packs the job has yet to save.
func (s *Sealer) wouldSave(ctx context.Context, olderThan time.Duration) (share float64, _ error) {
	last, err := s.cfg.Catalog.LastPack(ctx)
	if err != nil {
		return 0, err
	}
	var stored, saved int64
	for number := uint64(1); number <= uint64(last); {
		p, err := s.cfg.Catalog.PackNumbered(ctx, uint32(number))
		if status.IsNotFound(err) {
			break
		} else if err != nil {
			return 0, err
		}
		saving, err := s.dueSaving(ctx, &p.Pack, olderThan)
		if err != nil && !status.IsNotFound(err) {
			return 0, err
		}
		stored, saved, number = stored+p.PlainBytes, saved+saving, uint64(p.Number)+uint64(last-1)/forecastPacks+1
	}
	if share = float64(saved) / float64(max(stored, 1)); last > forecastPacks {
		f := &s.forecast
		f.mu.Lock()
		defer f.mu.Unlock()
		f.at, f.olderThan, f.share = s.cfg.Now(), olderThan, share
	}
	return share, nil
}

// dueSaving is denseSaving for a pack that the job would rewrite now, and 0 for any other.
func (s *Sealer) dueSaving(ctx context.Context, p *catalog.Pack, olderThan time.Duration) (int64, error) {
	if isOld, err := s.isOld(ctx, p.Study, olderThan); !isOld || !s.mayGain(p) {
		return 0, err
	}
	saving, err := s.denseSaving(ctx, p)
	if gainOf(saving, p.PlainBytes) < s.gainMin() {
		return 0, err
	}
	return saving, err
}
