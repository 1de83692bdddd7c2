package reports

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/raft/catalog"
)

// errUnreadPicture marks the error of a header. The ranks are right otherwise.
var errUnreadPicture = errors.New("the header of a picture is unreadable")

func isImage(class string) bool { return query.RankOfClass(class) == access.ContentImages }

// rankPictures ranks the pictures that are not the exam's own, such as an AI service's findings. The first
// object speaks for a series of one SOP class. source may be nil; a digitized film then needs its study's sender.
func rankPictures(ctx context.Context, r *catalog.Reader, source *retrieve.Source, study string, all []catalog.SeriesClasses, ranks query.Ranks) (unread error) {
	first := sync.OnceValues(func() (catalog.Instance, error) { return catalog.FirstArrival(ctx, r, study) })
	for _, series := range all {
		if catalog.IsNote(series.Modality) || !slices.ContainsFunc(series.Classes, isImage) {
			continue
		}
		for shown, err := range r.Served(ctx, study, series.UID) {
			if err != nil {
				return err
			}
			in := &shown.Instance
			isOwn := !isImage(in.SOPClassUID) || in.CallingAE == "" || query.IsAcquired(in, series.Modality)
			if !isOwn { // the modality's own reformats, or a study that consists of captures
				founder, err := first()
				if err != nil {
					return err
				}
				isOwn = in.CallingAE == founder.CallingAE && (!query.IsCapture(in.SOPClassUID) || query.IsCapture(founder.SOPClassUID))
			}
			if !isOwn && source != nil && query.IsCapture(in.SOPClassUID) {
				header, err := source.Header(ctx, source.Shown(shown, false), dicom.LeanLimits)
				if err != nil {
					unread = fmt.Errorf("%w: %w", errUnreadPicture, err)
				}
				isOwn = err == nil && slices.Contains([]string{"DF", "DV", "SI"}, header.String(dicom.ConversionType)) // film, video, scanned image
			}
			if len(series.Classes) == 1 {
				if !isOwn {
					ranks[series.UID] = access.ContentCurrent
				}
				break
			} else if !isOwn {
				ranks[shown.SOPInstanceUID] = access.ContentCurrent
			}
		}
	}
	return unread
}
