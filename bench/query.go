package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
)

// Search is a study-level query that a hospital asks all day, made of one instance that the archive holds.
type Search struct {
	Name string
	// Keys are the matching keys by keyword.
	Keys func(in *Instance) map[string]string
	// Limit bounds the answers, where the protocol can; 0: all.
	Limit int
	// Finds reports whether the instance's study must be among the answers.
	Finds bool
}

// Searches by name.
var Searches = []Search{
	{Name: "patient-id", Finds: true, Keys: func(in *Instance) map[string]string { return map[string]string{"PatientID": in.PatientID} }},
	{Name: "name-prefix", Finds: true, Keys: func(in *Instance) map[string]string {
		family := in.PatientName[:strings.IndexAny(in.PatientName+"^", "^=")]
		return map[string]string{"PatientName": family + "*"}
	}},
	{Name: "name", Finds: true, Keys: func(in *Instance) map[string]string {
		name, _, _ := strings.Cut(in.PatientName, "=")
		return map[string]string{"PatientName": name + "*"}
	}},
	{Name: "date-range", Finds: true, Keys: func(in *Instance) map[string]string {
		return map[string]string{"StudyDate": in.StudyDate + "-" + in.StudyDate}
	}},
	{Name: "accession", Finds: true, Keys: func(in *Instance) map[string]string { return map[string]string{"AccessionNumber": in.AccessionNumber} }},
	{Name: "modality-date", Finds: true, Keys: func(in *Instance) map[string]string {
		return map[string]string{"ModalitiesInStudy": in.Modality, "StudyDate": in.StudyDate}
	}},
	{Name: "page", Limit: 100, Keys: func(*Instance) map[string]string { return nil }},
}

const studyRootFind = "1.2.840.10008.5.1.4.1.2.2.1"

// asked are the return keys of a work list of studies.
var asked = []dicom.Tag{dicom.StudyDate, dicom.StudyTime, dicom.AccessionNumber, dicom.ModalitiesInStudy, dicom.StudyDescription,
	dicom.PatientName, dicom.PatientID, dicom.StudyInstanceUID, dicom.NumberOfStudyRelatedInstances}

// Find asks by C-FIND for the studies of instances drawn from the first stored ones of the source.
func Find(ctx context.Context, target Target, source *Source, stored int, s Search, load Load) (*Result, error) {
	lines := target.lines(load.Workers, []dul.ProposedContext{{ID: 1, AbstractSyntax: studyRootFind, TransferSyntaxes: []string{dicom.ExplicitVRLittleEndian, dicom.ImplicitVRLittleEndian}}})
	defer releaseAll(ctx, lines)
	return run(ctx, target, "C-FIND "+s.Name, load, func(ctx context.Context, worker, n int) (done, error) {
		client, err := lines[worker].open(ctx)
		if err != nil {
			return done{}, err
		}
		in, err := drawn(source, stored, n, s.fits)
		if err != nil {
			return done{}, err
		}
		keys := new(dicom.Dataset)
		keys.SetStrings(dicom.QueryRetrieveLevel, "STUDY")
		for _, tag := range asked {
			keys.SetStrings(tag)
		}
		for keyword, value := range s.Keys(in) {
			tag, _ := dicom.LookupKeyword(keyword)
			keys.SetStrings(tag, value)
		}
		found, matches := false, 0
		for match, err := range client.Find(ctx, dimse.QueryArgs{SOPClass: studyRootFind, Identifier: keys}) {
			if err != nil {
				lines[worker].close()
				return done{}, err
			}
			found = found || match.String(dicom.StudyInstanceUID) == in.StudyInstanceUID
			if matches++; matches == s.Limit {
				break
			}
		}
		return done{matches: int64(matches)}, s.judge(found)
	})
}

// FindWeb is Find by QIDO-RS (PS3.18 §10.6).
func FindWeb(ctx context.Context, target Target, source *Source, stored int, s Search, load Load) (*Result, error) {
	client := target.client(load.Workers)
	defer client.CloseIdleConnections()
	return run(ctx, target, "QIDO-RS "+s.Name, load, func(ctx context.Context, _, n int) (done, error) {
		in, err := drawn(source, stored, n, s.fits)
		if err != nil {
			return done{}, err
		}
		query := url.Values{}
		for keyword, value := range s.Keys(in) {
			query.Set(keyword, value)
		}
		if s.Limit > 0 {
			query.Set("limit", fmt.Sprint(s.Limit))
		}
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, target.Web+"/studies?"+query.Encode(), nil)
		if err != nil {
			return done{}, err
		}
		target.authorize(request)
		request.Header.Set("Accept", "application/dicom+json")
		response, err := client.Do(request)
		if err != nil {
			return done{}, err
		}
		defer response.Body.Close()
		var matches []map[string]struct{ Value []any }
		switch {
		case response.StatusCode == http.StatusNoContent: // an old way to say: none
		case response.StatusCode != http.StatusOK:
			return done{}, fmt.Errorf("GET answered %s", response.Status)
		default:
			if err := json.NewDecoder(response.Body).Decode(&matches); err != nil {
				return done{}, fmt.Errorf("read matches: %w", err)
			}
		}
		return done{matches: int64(len(matches))}, s.judge(slices.ContainsFunc(matches, func(m map[string]struct{ Value []any }) bool {
			uid := m["0020000D"].Value
			return len(uid) == 1 && uid[0] == in.StudyInstanceUID
		}))
	})
}

func (s Search) judge(found bool) error {
	if s.Finds && !found {
		return fmt.Errorf("query %s does not find a study that was stored", s.Name)
	}
	return nil
}

// fits reports whether an instance has all that is asked for: one of a file may lack it.
func (s Search) fits(in *Instance) bool {
	for _, value := range s.Keys(in) {
		if strings.Trim(value, "*-") == "" {
			return false
		}
	}
	return true
}

// drawn spreads the n-th operation over the instances stored, without a pattern that a cache could like, and returns the next one that fits.
func drawn(source *Source, stored, n int, fits func(*Instance) bool) (*Instance, error) {
	stored = max(stored, 1)
	first, different := spread(n, stored), 1
	if source.files != nil {
		different = min(stored, len(source.files.files))
	}
	for i := range different {
		if in := source.Instance((first + i) % stored); fits(in) {
			return in, nil
		}
	}
	return nil, errors.New("no instance that is stored has what is asked for")
}

// spread returns a number below total for the n-th operation.
func spread(n, total int) int { return int(uint64(n+1) * 0x9E3779B97F4A7C15 >> 1 % uint64(total)) }

// LookupSearch returns the search of that name.
func LookupSearch(name string) (Search, error) {
	names := map[string]bool{}
	for _, s := range Searches {
		if s.Name == name {
			return s, nil
		}
		names[s.Name] = true
	}
	return Search{}, fmt.Errorf("no query %q: want one of %s", name, strings.Join(slices.Sorted(maps.Keys(names)), ", "))
}
