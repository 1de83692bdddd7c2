package health

import (
	"context"
	"errors"

	"osteon/dicomsvc/codec"
	"osteon/dicomsvc/pixel"
	"osteon/raft/catalog"
)

// The catalog has no index of transfer syntaxes. So each check reads about this many instances, and
// the next check goes on from there.
const (
	codecBudgetQuick  = 2000
	codecBudgetDoctor = 500_000
	// codecStudiesMax ends a check of small studies early, because each study costs several seeks.
	codecStudiesMax = 2500
	// codecPage is how many changes or studies are fetched at once.
	codecPage = 256
)

// A codecSearch looks for an instance in JPEG 2000 or HTJ2K. It reads new series first,
// and then all studies once.
type codecSearch struct {
	// study and series hold such an instance. They are empty until one is found.
	study, series string

	change   uint64 // the last change that was read
	after    string // the last study that was read
	complete bool   // all studies were read
	budget   int    // the instances that this check may still read
}

// examineCodec warns if stored images need a decoder that is missing or slow. The doctor also warns
// of a build without any decoder, before the first such image arrives.
func (rep *Reporter) examineCodec(ctx context.Context, note noting, budget int) {
	const check = "codec"
	if rep.id.Witness {
		return
	}
	codecs := rep.cfg.Servers.Codecs()
	if codecs.Workers != nil {
		note(check, HealthGood, "", "osteon-codec decodes JPEG 2000 and HTJ2K")
		return
	}
	if codecs.Builtin != nil && !codecs.Builtin.Interpreted() {
		note(check, HealthGood, "", "the built-in decoder reads JPEG 2000 and HTJ2K; osteon-codec would be faster")
		return
	}
	var s codecSearch
	before := rep.codecSearch.Load()
	if before != nil {
		s = *before
	}
	s.budget = budget
	err := s.advance(ctx, rep.cat)
	if !rep.codecSearch.CompareAndSwap(before, &s) && budget > codecBudgetQuick {
		rep.codecSearch.Store(&s) // the longer search wins
	}
	switch {
	case s.study != "" && codecs.Builtin != nil:
		note(check, HealthWarn, "Install osteon-codec, or set MemoryDenyWriteExecute=no with systemctl edit osteon. Then restart the node.",
			"JPEG 2000 and HTJ2K images open very slowly, because this system does not let the node compile its built-in decoder")
	case s.study != "":
		note(check, HealthWarn, "Install osteon-codec beside the osteon program, or set codec.path to it. Then restart the node.",
			"stored images use JPEG 2000 or HTJ2K, and the node has no working osteon-codec; previews and shared links cannot show them")
	case codecs.Builtin == nil && rep.cfg.Servers.WantsDecoder() && budget > codecBudgetQuick:
		note(check, HealthWarn, "Run make build on a machine with npm, or install osteon-codec beside the osteon program. Then restart the node.",
			"this build has no JPEG 2000 decoder and no working osteon-codec; previews and shared links could not show such images")
	case err != nil:
		note(check, HealthUnknown, "", "%v", err)
	case s.budget <= 0:
		note(check, HealthUnknown, "Install osteon-codec, or run osteon doctor again to search further.",
			"the node has no osteon-codec; the images that were searched so far do not need it")
	default:
		note(check, HealthGood, "", "the node can do without a JPEG 2000 decoder: no stored image needs one")
	}
}

func (s *codecSearch) advance(ctx context.Context, cat *catalog.Catalog) error {
	if s.study != "" {
		if found, err := s.read(ctx, cat, s.study, s.series); found || err != nil {
			return err
		}
		*s = codecSearch{budget: s.budget} // that series was deleted or moved
	}
	if err := s.readChanges(ctx, cat); err != nil || s.study != "" {
		return err
	}
	for studiesRead := 0; !s.complete; {
		studies, err := cat.StudiesAfter(ctx, s.after, codecPage)
		if err != nil {
			return err
		}
		for _, study := range studies {
			if studiesRead++; s.budget <= 0 || studiesRead > codecStudiesMax {
				s.budget = 0
				return nil
			}
			if found, err := s.read(ctx, cat, study, ""); found || err != nil {
				return err
			}
			s.after = study
		}
		s.complete = len(studies) < codecPage
	}
	return nil
}

func (s *codecSearch) readChanges(ctx context.Context, cat *catalog.Catalog) error {
	if s.change == 0 && s.after == "" && !s.complete { // the pass over all studies covers older changes
		last, err := cat.LastChange(ctx)
		if err != nil {
			return err
		}
		s.change = last - min(last, codecPage)
	}
	for {
		changes, last, err := cat.Changes(ctx, s.change, codecPage)
		if errors.Is(err, catalog.ErrTooOld) {
			s.change, s.after, s.complete = last, "", false
			return nil
		}
		if err != nil || len(changes) == 0 {
			return err
		}
		for _, c := range changes {
			if s.budget <= 0 {
				return nil
			}
			if found, err := s.read(ctx, cat, c.StudyInstanceUID, c.SeriesInstanceUID); found || err != nil {
				return err
			}
			s.change = c.Number
		}
	}
}

// read searches one series, or a whole study if series is empty.
func (s *codecSearch) read(ctx context.Context, cat *catalog.Catalog, study, series string) (found bool, _ error) {
	with, without := pixel.Codecs{Workers: new(codec.Workers)}, pixel.Codecs{}
	s.budget--
	for l, err := range cat.Versions(ctx, study, series) {
		if err != nil {
			return false, err
		}
		if syntax := l.Instance.TransferSyntaxUID; !without.Decodes(syntax) && with.Decodes(syntax) {
			s.study, s.series = study, series
			return true, nil
		}
		s.budget--
	}
	return false, nil
}
