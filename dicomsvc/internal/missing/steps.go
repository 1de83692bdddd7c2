package missing

import (
	"context"
	"maps"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

// A step has the messages of a performed procedure step, with its N-CREATE first.
type step []catalog.AddPerformed

func stepOf(messages []catalog.PerformedMessage) (s step) {
	for _, m := range messages {
		s = append(s, m.AddPerformed)
	}
	return s
}

func (s step) state() (state catalog.PerformedState) {
	for _, m := range s {
		state = max(state, m.State)
	}
	return state
}

func decodeSet(body []byte) (*dicom.Dataset, error) {
	return dicom.Decode(body, dicom.ExplicitVRLittleEndian, dicom.Limits{})
}

// studiesIn returns the studies that the N-CREATE of a step names.
func studiesIn(created []byte) (studies []string) {
	set, err := decodeSet(created)
	if err != nil {
		return nil // the job that indexes records reports it
	}
	for _, item := range dicom.ItemsOf(set, dicom.ScheduledStepAttributesSequence) {
		if uid := item.String(dicom.StudyInstanceUID); dicom.UsableUID(uid) && !slices.Contains(studies, uid) {
			studies = append(studies, uid)
		}
	}
	return studies
}

// announced returns what a step lists. A later message replaces an earlier list.
func (s step) announced() announcement {
	a := announcement{device: s[0].CallingAE, seriesOf: map[string]string{}}
	for _, m := range slices.Backward(s) {
		set, err := decodeSet(m.Body)
		if err != nil || set.Get(dicom.PerformedSeriesSequence) == nil {
			continue
		}
		for _, series := range dicom.ItemsOf(set, dicom.PerformedSeriesSequence) {
			seriesUID := series.String(dicom.SeriesInstanceUID)
			for _, item := range slices.Concat(dicom.ItemsOf(series, dicom.ReferencedImageSequence),
				dicom.ItemsOf(series, dicom.ReferencedNonImageCompositeSOPInstanceSequence)) {
				if uid := item.String(dicom.ReferencedSOPInstanceUID); dicom.UsableUID(uid) {
					a.listed, a.seriesOf[uid] = append(a.listed, uid), seriesUID
				}
			}
		}
		break
	}
	return a
}

func stepsOf(ctx context.Context, r *catalog.Reader, study string) (steps []step, _ error) {
	rows, err := record.MayNameStudy(ctx, r, catalog.WorkPerformed, study)
	if err != nil {
		return nil, err
	}
	for _, uid := range slices.Sorted(maps.Keys(rows)) {
		if !slices.Contains(studiesIn(rows[uid].Body), study) {
			continue
		}
		if messages, err := r.Performed(ctx, uid); err == nil {
			steps = append(steps, stepOf(messages))
		} else if unlessNotFound(err) != nil {
			return nil, err
		}
	}
	return steps, nil
}

// An announcement is what a completed step lists.
type announcement struct {
	device   string
	listed   []string
	seriesOf map[string]string // by SOP Instance UID
}

func completedSteps(ctx context.Context, r *catalog.Reader, study string) (list []announcement, _ error) {
	steps, err := stepsOf(ctx, r, study)
	for _, s := range steps {
		if s.state() == catalog.PerformedCompleted {
			list = append(list, s.announced())
		}
	}
	return list, err
}

// IsClosed reports whether a study expects no images but those that Count knows of. That holds if all
// of its performed procedure steps are completed, by devices whose announcements count. A scanner
// may still be sending the images of a step that it has discontinued.
func IsClosed(ctx context.Context, r *catalog.Reader, study string) (bool, error) {
	steps, err := stepsOf(ctx, r, study)
	for _, s := range steps {
		if excused, err := isExcused(ctx, r, s[0].CallingAE); excused || err != nil || s.state() != catalog.PerformedCompleted {
			return false, err
		}
	}
	return len(steps) > 0, err
}

// RecountStep is Recount for the studies of a performed procedure step, if that is completed.
func RecountStep(ctx context.Context, s *record.Store, by catalog.Principal, sopInstanceUID string) error {
	messages, err := s.Reader().Performed(ctx, sopInstanceUID)
	if err != nil || stepOf(messages).state() != catalog.PerformedCompleted || !messages[0].Create {
		return unlessNotFound(err)
	}
	for _, study := range studiesIn(messages[0].Body) {
		if err := Recount(ctx, s, by, study); err != nil {
			return err
		}
	}
	return nil
}
