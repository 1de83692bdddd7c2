package reports

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	lru "github.com/hashicorp/golang-lru/v2"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// errUnreadPicture marks the error of a header. The ranks are right otherwise.
var errUnreadPicture = errors.New("the header of a picture is unreadable")

func isImage(class string) bool { return query.RankOfClass(class) == access.ContentImages }

// picturesKept is the number of studies whose pictures a Ranker remembers. A viewer asks once for each frame.
const picturesKept = 256

// NewRanker returns the query.Ranker of a node. It says which content includes each series of a study that
// is not images. If a header cannot be read, it returns the error together with what the others say.
func NewRanker() query.Ranker {
	kept, _ := lru.New[string, query.Ranks](picturesKept) // only a size below 1 fails
	return func(ctx context.Context, r *catalog.Reader, source *retrieve.Source, study string) (query.Ranks, error) {
		all, err1 := catalog.ClassesOfSeries(ctx, r, study)
		changed, err2 := catalog.UpdatedAt(ctx, r, study)
		counts, err3 := r.Study(ctx, study)
		if status.IsNotFound(err3) {
			counts, err3 = new(catalog.Study), nil
		}
		if err := cmp.Or(err1, err2, err3); err != nil {
			return nil, err
		}
		state := fmt.Sprint(study, source == nil, changed, counts.Versions, counts.Instances, all)
		pictures, isKept := kept.Get(state)
		var unread error
		if !isKept {
			pictures = query.Ranks{}
			if unread = rankPictures(ctx, r, source, study, all, pictures); unread == nil {
				kept.Add(state, pictures)
			} else if !errors.Is(unread, errUnreadPicture) {
				return nil, unread
			}
		}
		ranks, err := rank(ctx, r, source, study, all, maps.Clone(pictures), map[string]string{})
		return ranks, cmp.Or(err, unread)
	}
}

// rankPictures ranks the pictures that are not the exam's own, such as an AI service's findings. source may be
// nil; a digitized film then needs its study's sender.
func rankPictures(ctx context.Context, r *catalog.Reader, source *retrieve.Source, study string, all []catalog.SeriesClasses, ranks query.Ranks) (unread error) {
	all = slices.DeleteFunc(slices.Clone(all), func(series catalog.SeriesClasses) bool {
		return catalog.IsNote(series.Modality) || !slices.ContainsFunc(series.Classes, isImage)
	})
	founder, err1 := catalog.FirstArrival(ctx, r, study)
	firstOf, err2 := catalog.FirstSenders(ctx, r, study)
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(s catalog.SeriesClasses) bool { return s.UID == founder.SeriesInstanceUID })
	if founder.CallingAE == catalog.ProgramMark && (i < 0 || acquisition(&founder, all[i].Modality) != notAcquired) {
		founder.CallingAE = "" // all programs have one mark, so it does not tell the modality from a service
	}
	// The modality's own reformats, and a study that consists of captures, need no closer look.
	others, hasOwn := map[string][]catalog.Shown{}, map[string]bool{} // by series
	for _, series := range all {
		for shown, err := range r.Served(ctx, study, series.UID) {
			if err != nil {
				return err
			}
			in := &shown.Instance
			isFounders := in.CallingAE == founder.CallingAE && (!query.IsCapture(in.SOPClassUID) || query.IsCapture(founder.SOPClassUID))
			if !isImage(in.SOPClassUID) || in.CallingAE == "" || isFounders || acquisition(in, series.Modality) == acquired {
				hasOwn[series.UID] = true
			} else {
				others[series.UID] = append(others[series.UID], shown)
			}
		}
	}
	for _, series := range all {
		var foreign []string
		isFilm := map[string]bool{} // by sender
		for _, shown := range others[series.UID] {
			in := &shown.Instance
			isOwn := acquisition(in, series.Modality) == maybeAcquired && in.CallingAE == firstOf[series.Modality]
			if _, isRead := isFilm[in.CallingAE]; !isOwn && !isRead && source != nil && query.IsCapture(in.SOPClassUID) {
				header, err := source.Header(ctx, source.Shown(shown, false), dicom.LeanLimits)
				if err != nil {
					unread = fmt.Errorf("%w: %w", errUnreadPicture, err)
				}
				isFilm[in.CallingAE] = err == nil && slices.Contains([]string{"DF", "DV", "SI"}, header.String(dicom.ConversionType)) // film, video, scanned image
			}
			if !isOwn && !isFilm[in.CallingAE] {
				foreign = append(foreign, shown.SOPInstanceUID)
			}
		}
		if !hasOwn[series.UID] && len(foreign) == len(others[series.UID]) {
			foreign = []string{series.UID}
		}
		for _, uid := range foreign {
			ranks[uid] = access.ContentCurrent
		}
	}
	return unread
}

// A grade says how surely an object is an image or a waveform as a modality took it.
type grade int

const (
	notAcquired   grade = iota
	maybeAcquired       // a modality and a program can both make it, so its sender decides
	acquired
)

// acquisition judges an object by the catalog's facts. A capture's Image Type says nothing, because programs
// copy it from the image that they read.
func acquisition(in *catalog.Instance, modality string) grade {
	if query.IsCapture(in.SOPClassUID) {
		if slices.Contains([]string{"ES", "XC", "GM", "SM", "OP"}, modality) {
			return maybeAcquired
		}
		return notAcquired
	}
	set, err := dicom.Decode(in.Attributes, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil || !query.IsImageOrWaveform(in.SOPClassUID) {
		return notAcquired
	}
	switch kind := set.Strings(dicom.ImageType); {
	case len(kind) == 0 || kind[0] == "ORIGINAL": // a waveform has no Image Type
		return acquired
	case slices.Contains(kind, "PRIMARY"):
		return maybeAcquired
	}
	return notAcquired
}
