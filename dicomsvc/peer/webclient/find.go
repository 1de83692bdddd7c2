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
	"osteon/dicomsvc/dimse"
)

const acceptJSON = "application/dicom+json, application/json;q=0.9"

// Ping asks for one study, to show that the server is reachable, takes the credentials and speaks
// QIDO-RS.
func (c *Client) Ping(ctx context.Context) error {
	_, err := c.page(ctx, "/studies?limit=1", func(*dicom.Dataset) bool { return false })
	return err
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
		if err == nil {
			err = c.pages(ctx, q, func(match *dicom.Dataset) bool { return yield(match, nil) })
		}
		if err != nil {
			yield(nil, err)
		}
	}
}

// A query is a QIDO-RS request without its paging.
type query struct {
	level, target string
	unique        dicom.Tag
	// single is set if the query names one record by its UID.
	single bool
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

// pages calls each for every match, until each returns false. A page begins with the last match of
// the page before. If it does not, matches have moved and some may have been skipped.
func (c *Client) pages(ctx context.Context, q query, each func(*dicom.Dataset) bool) error {
	seen := map[string]bool{}
	var last string
	var withheld, moved bool
	for number, offset := 0, 0; ; number++ {
		target := fmt.Sprintf("%s&limit=%d", q.target, pageSize)
		if offset > 0 {
			target += fmt.Sprintf("&offset=%d", offset)
		}
		before, count, fresh, stopped, joined := last, 0, 0, false, number == 0 || last == ""
		more, err := c.page(ctx, target, func(match *dicom.Dataset) bool {
			count, last = count+1, q.idOf(match)
			if seen[last] {
				joined = joined || last == before
				moved = moved || number > 0 && fresh > 0
				return true
			}
			seen[last], fresh, moved = true, fresh+1, moved || !joined
			stopped = !each(match)
			return !stopped
		})
		switch status := StatusOf(err); {
		case stopped:
			return nil
		case number == 0 && status == http.StatusNotFound && q.unique != dicom.StudyInstanceUID:
			return nil
		case number == 0 && (status == http.StatusBadRequest || status == http.StatusRequestEntityTooLarge):
			return fmt.Errorf("%w (%w)", err, &dimse.StatusError{Status: dimse.StatusCannotUnderstand})
		case number == 1 && slices.Contains(offsetRefusals, status): // as if it had ignored the offset
		case err != nil:
			return err
		}
		if fresh > 0 {
			withheld = more
		}
		isShort := !more && (q.single || count < c.longest[q.level])
		if c.longest[q.level] = max(c.longest[q.level], count); fresh == 0 || isShort {
			break
		}
		if offset += count - 1; count == 1 { // a page of one match leaves no room for an overlap
			offset, last = offset+1, ""
		}
	}
	if withheld || moved {
		return &dimse.StatusError{Status: dimse.StatusCancel}
	}
	return nil
}

// offsetRefusals are the answers of servers that do not take an offset, or none past the end.
var offsetRefusals = []int{
	http.StatusBadRequest, http.StatusNotFound, http.StatusRequestedRangeNotSatisfiable, http.StatusNotImplemented,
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
	if err == nil {
		flush()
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
		return fmt.Errorf("%w: it is no JSON array: check the base URL", ErrAnswer)
	}
	for decoder.More() {
		limited.N = matchBytesMax
		var raw json.RawMessage
		if decoder.Decode(&raw) != nil {
			return fmt.Errorf("%w: a match is broken off, is no JSON, or is longer than %d MiB", ErrAnswer, matchBytesMax>>20)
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
		return fmt.Errorf("%w: the list of matches is broken off", ErrAnswer)
	}
	return nil
}
