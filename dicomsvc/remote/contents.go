package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"osteon/dicomsvc/dicom"
)

// ErrNoStudy means that the archive does not have the study.
var ErrNoStudy = errors.New("the other archive does not have the study")

// An Instance is listed by an archive. Class is empty if the archive does not tell it.
type Instance struct{ Series, Class, UID string }

// Contents are the instances of a study.
type Contents struct {
	// Instances are ordered by series.
	Instances []Instance
	// Count is the archive's Number of Study Related Instances, or -1 if it gives none.
	Count int
	// Series holds the UIDs of all listed series, including those without a listed instance.
	Series []string
	// SeriesCounts holds the Number of Series Related Instances of the series that have one.
	SeriesCounts map[string]int
	// Listed is the archive's answer about the study, with its patient. It is nil if the archive gives none, or
	// lists the study under several patients.
	Listed *dicom.Dataset
	// Doubt says why the study may have more instances. It is empty if the list is complete.
	// Only a retrieval of the whole study can settle a doubt.
	Doubt string
}

// ContentsOf lists the instances of a study, series by series (PS3.4 C.4.1.3.1), and compares them
// with the archive's counts. An archive that fails queries for series or instances causes a Doubt,
// not an error. Errors: ErrNoStudy, ErrTooMany, and those of the association.
func ContentsOf(ctx context.Context, f Finder, study string) (Contents, error) {
	l := &lister{finder: f, study: study, Contents: Contents{Count: -1, SeriesCounts: map[string]int{}}}
	known, seriesCount, err := l.counts(ctx)
	if err != nil {
		return l.Contents, err
	}
	var series []string
	keys := keysOf(dicom.QueryRetrieveLevel, "SERIES", dicom.NumberOfSeriesRelatedInstances)
	err = l.list(ctx, keys, dicom.SeriesInstanceUID, seriesCount, "series", func(uid string, match *dicom.Dataset) {
		series = append(series, uid)
		if n, ok := match.Int(dicom.NumberOfSeriesRelatedInstances); ok {
			l.SeriesCounts[uid] = n
		}
	})
	if err != nil {
		return l.Contents, err
	}
	if !known && len(series) == 0 {
		return l.Contents, ErrNoStudy
	}
	l.Series = series
	longest, ties, counted := 0, 0, seriesCount > 0
	for _, uid := range series {
		before, expected := len(l.Instances), l.SeriesCounts[uid]
		if len(series) == 1 && seriesCount <= 1 {
			expected = max(expected, l.Count)
		}
		keys := with(keysOf(dicom.QueryRetrieveLevel, "IMAGE", dicom.SOPClassUID), field{tag: dicom.SeriesInstanceUID}, uid)
		if err := l.list(ctx, keys, dicom.SOPInstanceUID, expected, "instances", func(instance string, match *dicom.Dataset) {
			l.Instances = append(l.Instances, Instance{uid, match.String(dicom.SOPClassUID), instance})
		}); err != nil {
			return l.Contents, err
		}
		n := len(l.Instances) - before
		if _, ok := l.SeriesCounts[uid]; !ok && n == 0 && l.Count <= 0 {
			l.doubt("the archive lists no instances of a series")
		}
		if counted = counted && expected > 0; n > longest {
			longest, ties = n, 0
		} else if n == longest {
			ties++
		}
	}
	switch {
	case len(l.Instances) < l.Count:
		l.doubt(fmt.Sprintf("the archive counts %d instances and lists %d", l.Count, len(l.Instances)))
	case len(l.Instances) == 0:
		l.doubt("the archive lists no instances")
	case l.Count > 0 || counted:
	case max(longest, len(series)) >= uncountedMin || longest > 1 && ties > 0:
		l.doubt("the archive gives no count to check its list against")
	}
	return l.Contents, nil
}

// uncountedMin is the shortest answer about series or instances that is doubted only because the
// archive gives no count.
const uncountedMin = 5

type lister struct {
	Contents
	finder Finder
	study  string
}

func (l *lister) doubt(why string) { l.Doubt = cmp.Or(l.Doubt, why) }

// counts asks for the study itself. known is false only if the archive says that it has no such study.
func (l *lister) counts(ctx context.Context) (known bool, series int, err error) {
	keys := keysOf(dicom.QueryRetrieveLevel, "STUDY", dicom.NumberOfStudyRelatedSeries, dicom.NumberOfStudyRelatedInstances,
		dicom.PatientName, dicom.PatientID, dicom.IssuerOfPatientID, dicom.PatientBirthDate, dicom.PatientSex)
	for match, err := range l.finder.Find(ctx, with(keys, studyUID, l.study)) {
		if statusOf(err) != nil || unreadableIn(err) > 0 {
			return true, series, nil
		}
		if err != nil {
			return false, 0, err
		}
		if match == nil || studyUID.of(match) != l.study {
			continue
		}
		// An archive lists a study once for each patient that it has the study under.
		if l.Listed = match; known {
			l.Listed = nil
		}
		known = true
		if n, ok := match.Int(dicom.NumberOfStudyRelatedInstances); ok {
			l.Count = max(l.Count, 0) + max(n, 0)
		}
		n, _ := match.Int(dicom.NumberOfStudyRelatedSeries)
		series = max(series, n)
	}
	return known, series, nil
}

// list calls each for every series or instance that matches keys, and notes any doubt.
func (l *lister) list(ctx context.Context, keys *dicom.Dataset, unique dicom.Tag, expected int, what string, each func(uid string, match *dicom.Dataset)) error {
	n := 0
	s := newSearch(l.finder, uidLevel(unique), func(match *dicom.Dataset) error {
		uid := match.String(unique)
		switch {
		case !dicom.UsableUID(uid):
			l.doubt("the archive lists " + what + " without a UID")
		case len(l.Instances) == instancesMax:
			return fmt.Errorf("%w: the study has more than %d instances", ErrTooMany, instancesMax)
		default:
			n++
			each(uid, match)
		}
		return nil
	})
	report, err := s.run(ctx, with(keys, studyUID, l.study), expected)
	switch {
	case ctx.Err() != nil || errors.Is(err, ErrTooMany):
		return cmp.Or(ctx.Err(), err)
	case err != nil:
		l.doubt(fmt.Sprintf("the archive does not list %s (%v)", what, err))
	case s.damaged > 0:
		l.doubt(fmt.Sprintf("the archive cannot read %d of its %s, and does not tell their UIDs", s.damaged, what))
	case n < expected:
		l.doubt(fmt.Sprintf("the archive counts %d %s and lists %d", expected, what, n))
	case len(report.Gaps) > 0:
		l.doubt("the archive limits its list of " + what)
	}
	return nil
}
