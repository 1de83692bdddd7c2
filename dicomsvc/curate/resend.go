package curate

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A Resend is one question about all the further versions that a study has got. The newest one
// stands for it, so an answer never covers versions that came after the curator looked.
type Resend struct {
	service *Service
	who     catalog.Principal
	items   []catalog.QCItem // oldest first
}

// ResendKey is equal for the questions of one Resend.
func ResendKey(item catalog.QCItem) string {
	return item.Kind.String() + " " + item.StudyInstanceUID + " " + item.ServedStudy
}

// FoldResends keeps only the newest question of each Resend. It also drops the questions about the
// patients of their versions, because the answer to the Resend comes first.
func FoldResends(list []catalog.QCItem) []catalog.QCItem {
	newest, isResent := map[string]catalog.QCItem{}, map[catalog.VersionID]bool{}
	for _, item := range list {
		if key := ResendKey(item); item.Kind.IsResend() && catalog.CompareAsked(item, newest[key]) > 0 {
			newest[key] = item
		}
		isResent[item.Version] = isResent[item.Version] || item.Kind == catalog.QCDigest
	}
	return slices.DeleteFunc(list, func(item catalog.QCItem) bool {
		return item.Kind.IsResend() && newest[ResendKey(item)] != item || item.Kind == catalog.QCPatient && isResent[item.Version]
	})
}

// ResendOf returns the Resend that ends with a question. Errors: ErrDenied, ErrNotFound.
func ResendOf(ctx context.Context, s *Service, p catalog.Principal, last catalog.QCItem) (Resend, error) {
	if err := s.authorizeQuestion(ctx, p, last); err != nil {
		return Resend{}, err
	}
	items, err := catalog.Resends(ctx, s.catalog, last.StudyInstanceUID)
	items = slices.DeleteFunc(items, func(item catalog.QCItem) bool {
		return ResendKey(item) != ResendKey(last) || item.At.After(last.At)
	})
	if len(items) == 0 && err == nil {
		err = fmt.Errorf("%w: the question is no longer open; see osteon qc list", status.ErrNotFound)
	}
	return Resend{s, p, items[:min(len(items), resentMax)]}, err
}

// Versions counts the versions in question.
func (r Resend) Versions() int { return len(r.items) }

// A pair is a further version, and the version that is served in its place.
type pair struct {
	item catalog.QCItem
	now  catalog.Shown
	was  *catalog.Located // nil if no other version is served
	// isOutdated is set if the Resend has a later version of the instance.
	isOutdated bool
	// isRenamed is set if the version has a question about its patient too.
	isRenamed bool
}

// pairs returns the newest first.
func (r Resend) pairs(ctx context.Context) (list []pair, _ error) {
	c := r.service.catalog
	for _, item := range r.items {
		now, err1 := c.Shown(ctx, item.Version)
		versions, err2 := c.Quality().Locate(ctx, now.Instance.SOPInstanceUID)
		asked, _, err3 := catalog.Asked(ctx, c.Reader, catalog.QCPatient, item.Version)
		if err := cmp.Or(err1, err2, err3); err != nil {
			return nil, decisionError(err)
		}
		p := pair{item: item, now: now, isRenamed: asked.Kind != 0 && item.Kind == catalog.QCDigest}
		at := slices.IndexFunc(versions, func(l catalog.Located) bool { return l.Served })
		if at < 0 { // the instance is rejected
			at = slices.IndexFunc(versions, func(l catalog.Located) bool { return l.Instance.Version == item.Served })
		}
		if at >= 0 && versions[at].Instance.Version != item.Version {
			p.was = &versions[at]
		}
		list = append(list, p)
	}
	slices.SortStableFunc(list, func(a, b pair) int {
		return cmp.Or(b.item.At.Compare(a.item.At), b.now.Instance.ReceivedAt.Compare(a.now.Instance.ReceivedAt))
	})
	seen := map[string]bool{}
	for i := range list {
		uid := list[i].now.SOPInstanceUID
		list[i].isOutdated, seen[uid] = seen[uid], true
	}
	return list, nil
}

// compare calls f with the headers of each pair that the answer serve would exchange.
func (r Resend) compare(ctx context.Context, pairs []pair, f func(p pair, was, now *dicom.Dataset) error) error {
	for _, p := range pairs {
		if p.isOutdated || p.was == nil {
			continue
		}
		was, err1 := r.service.cfg.Source.StoredHeader(ctx, retrieve.NewInstance(*p.was))
		now, err2 := r.service.cfg.Source.StoredHeader(ctx, retrieve.NewInstance(p.now.Located))
		if err := cmp.Or(err1, err2); err != nil {
			return err
		}
		if err := f(p, was, now); err != nil {
			return err
		}
	}
	return nil
}

// Differences returns the attributes that differ, each with its first few pairs of values.
func (r Resend) Differences(ctx context.Context) (list []Difference, _ error) {
	pairs, err := r.pairs(ctx)
	if err != nil {
		return nil, err
	}
	var keywords []string
	rows := map[string][]Difference{}
	err = r.compare(ctx, pairs, func(_ pair, was, now *dicom.Dataset) error {
		for _, d := range differences(was, now) {
			known := rows[d.Keyword]
			if len(known) == 0 {
				keywords = append(keywords, d.Keyword)
			}
			if len(known) < differingValuesMax && !slices.Contains(known, d) {
				rows[d.Keyword] = append(known, d)
			}
		}
		return nil
	})
	for _, keyword := range keywords {
		list = append(list, rows[keyword]...)
	}
	// Headers show only the length of the pixel data. The first image stands for all.
	if first := pairs[0]; err == nil && first.was != nil && rows["PixelData"] == nil && hasPixels(first.was.Instance) {
		var isSame bool
		if isSame, err = haveSamePixels(ctx, r.service, *first.was, first.now.Located); !isSame {
			list = append(list, Difference{"PixelData", "(the first image's bytes)", "(other bytes)"})
		}
	}
	return list, err
}

// Discard deletes all versions in question. Errors are those of Service.Discard.
func (r Resend) Discard(ctx context.Context) error {
	for items := range slices.Chunk(r.items, decidedAtOnce) {
		var commands []catalog.Command
		for _, item := range items {
			commands = append(commands, catalog.Discard{Version: item.Version})
		}
		if err := r.service.decideRemoval(ctx, r.who, access.Delete, items[0].StudyInstanceUID, commands...); err != nil {
			return err
		}
	}
	return nil
}

// decision returns the answer as one Decision, which is undone as one.
func (r Resend) decision(ctx context.Context, answer Answer, why string) (d Decision, _ error) {
	pairs, err := r.pairs(ctx)
	if err != nil {
		return d, err
	}
	var all []catalog.Correction
	for _, p := range pairs {
		c := catalog.Correction{Kind: catalog.KeepVersion, Version: p.item.Version, QC: p.item.Kind}
		switch {
		case answer == AnswerKeep, p.now.Served:
		case answer == AnswerBoth:
			c.Kind = catalog.SplitVersion
			if c.ToUID, err = dicom.NewUID(r.service.cfg.Rand); err != nil {
				return d, err
			}
		case !p.isOutdated:
			c.Kind = catalog.ServeVersion
		}
		isOwn := !p.now.Whose.Stray && p.now.Whose.Patient == p.now.Instance.PatientKey
		if all = append(all, c); p.isRenamed && (c.Kind == catalog.KeepVersion && !p.now.Served || isOwn) {
			all = append(all, catalog.Correction{Kind: catalog.KeepVersion, Version: c.Version, QC: catalog.QCPatient})
		}
	}
	d.Correction = all[0]
	d.Study, d.Why = pairs[0].now.StudyInstanceUID, why
	changesStudy := slices.ContainsFunc(pairs, func(p pair) bool {
		return p.was != nil && p.was.Instance.StudyInstanceUID != p.item.StudyInstanceUID
	})
	if answer == AnswerServe && !changesStudy {
		err = (&revision{Resend: r, pairs: pairs}).addTo(ctx, &d)
	}
	d.with = append(d.with, all[1:]...)
	return d, err
}
