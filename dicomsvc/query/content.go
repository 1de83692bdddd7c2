package query

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
)

// This file applies the one rule for what leaves the archive.

// Ranks maps the series of a study to the least content that includes them. It leaves out the images of the
// exam. It also has each instance that is no such image, unless its whole series has that rank.
type Ranks map[string]access.Content

// A Ranker returns the Ranks of a study. Without a source it reads no header, and so it does not
// see that a device has replaced a report.
type Ranker func(ctx context.Context, r *catalog.Reader, source *retrieve.Source, study string) (Ranks, error)

// RankWith tells a Service where to find the Ranks. Until then, only the SOP classes count.
func RankWith(s *Service, f Ranker) { s.finder.ranker.Store(&f) }

func (f *Finder) ranksIn(ctx context.Context, r *catalog.Reader, source *retrieve.Source, study string) (Ranks, error) {
	if rank := f.ranker.Load(); rank != nil {
		return (*rank)(ctx, r, source, study)
	}
	return nil, nil
}

// RankOfClass returns the least content that includes an object of a SOP class, if its series has no rank.
func RankOfClass(class string) access.Content {
	kind := strings.TrimPrefix(class, "1.2.840.10008.5.1.4.1.1.")
	switch {
	case kind == "104.1", kind == "104.2": // PDF and CDA
		return access.ContentFinal
	case strings.HasPrefix(kind, "88."), strings.HasPrefix(kind, "11."): // Structured Reports and presentation states
		return access.ContentCurrent
	}
	return access.ContentImages
}

// IsCapture reports whether a SOP class is one of Secondary Capture.
func IsCapture(class string) bool { return strings.HasPrefix(class+".", "1.2.840.10008.5.1.4.1.1.7.") }

// IsImageOrWaveform reports whether the standard gives a SOP class either name.
func IsImageOrWaveform(class string) bool {
	name := dicom.SOPClassName(class)
	return strings.Contains(name, "Image") || strings.Contains(name, "Waveform")
}

// Withheld returns the series and instances of a study that a content leaves out. For a link it adds the reports
// that may be about a former patient. It checks no permission.
func Withheld(ctx context.Context, s *Service, study string, content access.Content, byLink bool) ([]string, error) {
	v := sieve{content: content, certain: byLink}
	err := v.read(ctx, s.finder, study, true)
	return v.withheld, err
}

// A sieve applies a content to the instances of one call.
type sieve struct {
	content access.Content
	certain bool // it also withholds the reports that may be about a former patient

	study    string
	ranks    Ranks
	withheld []string
	unranked string // the last series that a second look has not ranked
	isDeep   bool   // the ranks follow the headers too
}

func (v *sieve) read(ctx context.Context, f *Finder, study string, isDeep bool) error {
	*v = sieve{isDeep: isDeep, content: v.content, certain: v.certain && f.identities != nil}
	r, done, err := f.backlog.ReaderOf(ctx, backlog.AboutStudy(study))
	if err != nil {
		return err
	}
	defer done()
	if v.certain {
		v.withheld, err = f.identities.QuestionedSeries(ctx, r, study)
	}
	if err == nil && !v.content.Includes(access.ContentAll) {
		source := f.source
		if !isDeep || !v.content.Includes(access.ContentFinal) {
			source = nil
		}
		v.ranks, err = f.ranksIn(ctx, r, source, study)
	}
	for uid, rank := range v.ranks {
		if !v.content.Includes(rank) {
			v.withheld = append(v.withheld, uid)
		}
	}
	if err == nil {
		v.study = study
	}
	return err
}

// A piece is an instance, or a whole series if it has no UID.
type piece struct{ series, uid, class string }

func pieceOf(in *retrieve.Instance) piece {
	return piece{in.SeriesInstanceUID, in.SOPInstanceUID, in.SOPClassUID}
}

// withholds judges a piece. It reads the study again for a report that it does not know, which may
// have come during a long download.
func (v *sieve) withholds(ctx context.Context, f *Finder, study string, p piece) (bool, error) {
	isAll, rank, series := v.content.Includes(access.ContentAll), RankOfClass(p.class), p.series
	if isAll && !v.certain {
		return false, nil
	}
	if isNew := rank != access.ContentImages && v.ranks[cmp.Or(p.uid, series)] == "" && v.unranked != series; isNew || v.study != study {
		if err := v.read(ctx, f, study, false); err != nil {
			return true, err
		}
		v.unranked = series
	}
	// A header that cannot be read holds up the reports, but neither the images nor the list of series.
	if deep := *v; !v.isDeep && cmp.Or(v.ranks[p.uid], v.ranks[series]) != "" {
		if err := deep.read(ctx, f, study, true); err == nil {
			*v, v.unranked = deep, series
		} else if p.uid != "" {
			return true, err
		}
	}
	return slices.Contains(v.withheld, series) || !v.content.Includes(cmp.Or(v.ranks[p.uid], rank)), nil
}

// A server turns what one reader lists into instances. A replaced report then says so in its file.
type server struct {
	finder   *Finder
	reader   *catalog.Reader
	original bool

	study string // of ranks
	ranks Ranks
}

func (s *server) instance(ctx context.Context, l catalog.Shown) (in *retrieve.Instance, err error) {
	if in = s.finder.source.Shown(l, s.original); s.original || !transform.MayBeReport(in.SOPClassUID) {
		return in, nil
	}
	if s.study != l.StudyInstanceUID {
		// An unreadable report gives ranks with its error. It must not hold up the study.
		if s.ranks, err = s.finder.ranksIn(ctx, s.reader, s.finder.source, l.StudyInstanceUID); err != nil && s.ranks == nil {
			return nil, err
		}
		s.study = l.StudyInstanceUID
	}
	if s.ranks[in.SOPInstanceUID] == access.ContentAll {
		in = retrieve.AsReplaced(s.finder.source, in)
	}
	return in, nil
}
