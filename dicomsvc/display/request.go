// Package display answers IHE Invoke Image Display (RAD-106), the link with which a health record
// opens a patient's images.
//
// [Redirect] checks a link and sends the browser to the console, which signs the user in. The
// console then calls [Finder.Find] through the admin API, so roles, limits and audit apply as they
// do to any search.
package display

import (
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/status"
)

// Path is where a node serves Redirect.
const Path = "/IHEInvokeImageDisplay"

// A Link is a request to display images.
type Link struct {
	// Query is the part of the link after the question mark.
	Query string `json:"query"`
}

// A request is a parsed Link. It has a patient, or study UIDs, or accession numbers.
type request struct {
	patient          hl7.Identifier
	uids, accessions []string

	from, to   time.Time // zero means open
	mostRecent int       // zero means all
	modalities []string
}

// Redirect answers a link with a redirection to the console, or with status 400 and the reason.
func Redirect(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Referrer-Policy", "no-referrer")
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, "open this link with GET", http.StatusMethodNotAllowed)
		return
	}
	if _, err := parse(r.URL.RawQuery, time.UTC); err != nil {
		http.Error(w, "This link to images cannot be used. Tell the administrator of the system that made it.\n"+err.Error(), http.StatusBadRequest)
		return
	}
	// The location is relative for the sake of a proxy's sub-path. Browsers never send a fragment, so
	// the patient's ID reaches neither an identity provider nor further logs.
	w.Header().Set("Location", "./#/display?"+url.Values{"link": {r.URL.RawQuery}}.Encode())
	w.WriteHeader(http.StatusFound)
}

// A linkError is status.ErrMalformed without its text, which speaks of a DICOM object.
type linkError string

func (e linkError) Error() string { return string(e) }
func (linkError) Unwrap() error   { return status.ErrMalformed }

func malformed(format string, args ...any) error {
	return linkError(fmt.Sprintf(format, args...))
}

// parse reads the query of a link. Times without an offset are in zone. It ignores parameters that
// only describe the viewer, such as viewerType. Its errors repeat no value, because they are logged.
func parse(query string, zone *time.Location) (request, error) {
	if len(query) > queryBytesMax {
		return request{}, malformed("the link is longer than %d bytes", queryBytesMax)
	}
	values, err := url.ParseQuery(query)
	if err != nil {
		return request{}, malformed("the link is not percent-encoded correctly")
	}
	params := map[string]string{}
	for name, list := range values {
		name = strings.ToLower(name)
		if _, twice := params[name]; twice || len(list) > 1 {
			return request{}, malformed("a parameter is given twice; separate several studies with commas")
		}
		params[name] = strings.TrimSpace(list[0])
	}
	switch strings.ToUpper(params["requesttype"]) {
	case "PATIENT":
		return parsePatient(params, zone)
	case "STUDY":
		return parseStudies(params)
	}
	return request{}, malformed("want requestType=PATIENT or requestType=STUDY")
}

func parseStudies(params map[string]string) (request, error) {
	r := request{uids: commaList(params["studyuid"]), accessions: commaList(params["accessionnumber"])}
	switch {
	case (len(r.uids) == 0) == (len(r.accessions) == 0):
		return r, malformed("requestType=STUDY needs either studyUID or accessionNumber")
	case len(r.uids)+len(r.accessions) > namedMax:
		return r, malformed("the link names more than %d studies", namedMax)
	case strings.ContainsAny(params["studyuid"]+params["accessionnumber"], wildcards):
		return r, malformed("studyUID and accessionNumber take no wildcard and no backslash")
	}
	return r, nil
}

// wildcards are the characters that would make a DICOM query match more than one value.
const wildcards = `*?\`

// cxEscapes undoes HL7's escapes of the delimiters.
var cxEscapes = strings.NewReplacer(`\F\`, "|", `\S\`, "^", `\T\`, "&", `\R\`, "~")

func parsePatient(params map[string]string, zone *time.Location) (r request, err error) {
	cx := strings.Split(params["patientid"]+"^^^", "^")
	authority := strings.Split(cx[3]+"&", "&")
	r.patient = hl7.Identifier{ID: cxEscapes.Replace(cx[0]), Namespace: cxEscapes.Replace(authority[0]), UniversalID: authority[1]}
	_, cutOff := params["iso"] // the end of ID^^^&OID&ISO, if its ampersands are not encoded
	switch {
	case r.patient.ID == "":
		return r, malformed("requestType=PATIENT wants patientID=ID^^^ISSUER")
	case strings.ContainsAny(r.patient.ID+r.patient.Namespace+r.patient.UniversalID, wildcards):
		return r, malformed("patientID takes no wildcard and no backslash")
	case cutOff && r.patient.Namespace == "":
		return r, malformed("the issuer in patientID is cut off; write each & in it as %%26")
	}
	if text := params["mostrecentresults"]; text != "" {
		if r.mostRecent, err = strconv.Atoi(text); err != nil || r.mostRecent < 0 {
			return r, malformed("mostRecentResults needs a number, or 0 for all")
		}
	}
	r.modalities = commaList(strings.ToUpper(params["modalitiesinstudy"]))
	var fromOK, toOK bool
	r.from, fromOK = parseTime(params["lowerdatetime"], "T00:00:00", zone)
	r.to, toOK = parseTime(params["upperdatetime"], "T23:59:59", zone)
	if !fromOK || !toOK {
		return r, malformed("lowerDateTime and upperDateTime need a time such as 2026-01-31T08:00:00")
	}
	return r, nil
}

// parseTime reads an XML dateTime. A date alone gets the time of day in clock.
func parseTime(text, clock string, zone *time.Location) (time.Time, bool) {
	if text == "" {
		return time.Time{}, true
	}
	if len(text) == len(time.DateOnly) {
		text += clock
	}
	// An offset's plus sign that was not encoded has become a space.
	if at, err := time.Parse(time.RFC3339, strings.ReplaceAll(text, " ", "+")); err == nil {
		return at.In(zone), true
	}
	at, err := time.ParseInLocation("2006-01-02T15:04:05", text, zone)
	return at, err == nil
}

func commaList(text string) (list []string) {
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			list = append(list, item)
		}
	}
	return list
}
