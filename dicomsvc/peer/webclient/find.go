package webclient

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/verdict"
)

const acceptJSON = "application/dicom+json, application/json;q=0.9"

// Ping shows that the server is reachable, takes the credentials and speaks QIDO-RS. It asks for
// one study, and then searches as Find does, for a day that costs the server little.
func (c *Client) Ping(ctx context.Context) error {
	c.isProbing = true
	defer func() { c.isProbing = false }()
	if _, err := c.page(ctx, "/studies?limit=1", noMore); err != nil {
		return err
	}
	q, err := queryOf(dicom.ItemWith(dicom.QueryRetrieveLevel, "STUDY", dicom.StudyDate, "19700102",
		dicom.PatientID, "", dicom.NumberOfStudyRelatedInstances, ""))
	if err != nil {
		return err
	}
	return c.pages(ctx, q, noMore)
}

// Find implements remote.Finder by QIDO-RS. keys are those of a C-FIND at the Study Root.
//
// Find asks for page after page, since a server may cap a page without a warning. It ends with a
// *dimse.StatusError if the server refuses the query, withholds matches, or changes their order
// between pages. Package remote then splits the query. It also detects a server that caps the whole
// answer silently or ignores the offset.
func (c *Client) Find(ctx context.Context, keys *dicom.Dataset) iter.Seq2[*dicom.Dataset, error] {
	return func(yield func(*dicom.Dataset, error) bool) {
		q, err := queryOf(keys)
		list := c.pages
		if q.unique == dicom.SeriesInstanceUID {
			list = c.seriesPages
		}
		if err == nil {
			err = list(ctx, q, func(match *dicom.Dataset) bool { return yield(match, nil) })
		}
		if err != nil {
			yield(nil, err)
		}
	}
}

// A query is a QIDO-RS request without its offset.
type query struct {
	level, target string
	unique        dicom.Tag
	// single is set if the query names one record by its UID.
	single bool
	// size is how many matches a page asks for.
	size int
}

func queryOf(keys *dicom.Dataset) (query, error) {
	q := query{level: keys.String(dicom.QueryRetrieveLevel)}
	study, series := keys.String(dicom.StudyInstanceUID), keys.String(dicom.SeriesInstanceUID)
	omitted := []dicom.Tag{dicom.QueryRetrieveLevel, dicom.SpecificCharacterSet}
	var err error
	switch q.level {
	case "SERIES":
		q.target, err = pathOf(study)
		q.target, q.unique, omitted = q.target+"/series", dicom.SeriesInstanceUID, append(omitted, dicom.StudyInstanceUID)
	case "IMAGE":
		q.target, err = pathOf(study, series)
		q.target, q.unique = q.target+"/instances", dicom.SOPInstanceUID
		omitted = append(omitted, dicom.StudyInstanceUID, dicom.SeriesInstanceUID)
	default:
		q.target, q.unique = "/studies", dicom.StudyInstanceUID
	}
	q.single = len(keys.Strings(q.unique)) == 1 && dicom.UsableUID(keys.String(q.unique))
	parameters := url.Values{}
	included := []string{fmt.Sprintf("%08X", uint32(q.unique))}
	for _, key := range keys.Elements {
		if slices.Contains(omitted, key.Tag) {
			continue
		}
		name := fmt.Sprintf("%08X", uint32(key.Tag))
		if key.Tag != q.unique {
			included = append(included, name)
		}
		if value := strings.Join(keys.Strings(key.Tag), ","); strings.Trim(value, "*") != "" {
			parameters.Set(name, value)
		}
	}
	parameters.Set("includefield", strings.Join(included, ","))
	q.target += "?" + plainDelimiters.Replace(parameters.Encode())
	return q, err
}

// plainDelimiters leaves unescaped what RFC 3986 allows in a query. Orthanc matches nothing for an
// escaped wildcard.
var plainDelimiters = strings.NewReplacer("+", "%20", "%2A", "*", "%2C", ",", "%3F", "?")

// pathOf returns the path of a study, a series or an instance.
func pathOf(uids ...string) (path string, err error) {
	for i, uid := range uids {
		if !dicom.UsableUID(uid) {
			return "", errors.New("the study, series or instance is not named by a UID")
		}
		path += [...]string{"/studies/", "/series/", "/instances/"}[i] + uid
	}
	return path, nil
}

// idOf tells matches apart. An archive may list a study once for each patient that it is under.
func (q query) idOf(match *dicom.Dataset) string {
	return match.String(q.unique) + "\x00" + match.String(dicom.PatientID)
}

// page sends one request. more is true if the server warns that it has more matches (PS3.18 8.3.4.4).
func (c *Client) page(ctx context.Context, target string, each func(*dicom.Dataset) bool) (more bool, err error) {
	response, err := c.get(ctx, target, acceptJSON)
	if err != nil {
		return false, err
	}
	defer response.Body.Close()
	for _, warning := range response.Header.Values("Warning") {
		warning = strings.ToLower(warning)
		more = more || strings.Contains(warning, "additional results") || strings.Contains(warning, "exceeded the maximum")
	}
	if response.StatusCode == http.StatusNoContent {
		return more, nil
	}
	// The page is read before it is passed on, since a server drops a client that reads slowly.
	var matches []*dicom.Dataset
	stopped := false
	flush := func() bool {
		stopped = stopped || slices.ContainsFunc(matches, func(match *dicom.Dataset) bool { return !each(match) })
		matches = matches[:0]
		return !stopped
	}
	held := 0
	err = readMatches(response.Body, func(match *dicom.Dataset, size int) bool {
		if matches, held = append(matches, match), held+size; held < matchBytesMax {
			return true
		}
		held = 0
		return flush()
	})
	if err == nil && flush() && strings.HasPrefix(target, "/studies/") && verdict.OfHeader(response.Header).IsPart() {
		err = errors.New("it says that it has only a part of the study")
	}
	return more, err
}

// readMatches reads a JSON array of data sets, and calls each with every one and its size in bytes.
// An empty body has no matches.
func readMatches(body io.Reader, each func(match *dicom.Dataset, size int) bool) error {
	limited := &io.LimitedReader{R: body, N: matchBytesMax}
	decoder := json.NewDecoder(limited)
	first, err := decoder.Token()
	if err == io.EOF && limited.N > 0 {
		return nil
	}
	if first != json.Delim('[') {
		return fmt.Errorf("%w: it is not a JSON array: check the base URL", ErrAnswer)
	}
	for decoder.More() {
		limited.N = matchBytesMax
		var raw json.RawMessage
		if decoder.Decode(&raw) != nil {
			return fmt.Errorf("%w: a match is truncated, is not JSON, or is longer than %d MiB", ErrAnswer, matchBytesMax>>20)
		}
		match, err := dicom.ParseJSON(raw, dicom.Limits{})
		if err != nil {
			return fmt.Errorf("%w: %v", ErrAnswer, err)
		}
		if !each(match, len(raw)) {
			return nil
		}
	}
	if end, _ := decoder.Token(); end != json.Delim(']') {
		return fmt.Errorf("%w: the list of matches is truncated", ErrAnswer)
	}
	return nil
}
