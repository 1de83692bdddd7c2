package dicomweb

import (
	"cmp"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/query"
)

// searchQuery is a search request (PS3.18 §8.3.4, §10.6.1) in the words of the archive.
type searchQuery struct {
	query dicomsvc.Query
	// limit is how many results the client wants, negative when it did not say.
	limit int
	// impossible tells that the path and the query exclude each other.
	impossible bool
	// all and include say which attributes it wants beyond the required ones.
	all     bool
	include map[dicom.Tag]bool
	// fuzzy asks for fuzzy matching of person names.
	fuzzy bool
	// unknown are the names of parameters that were ignored, unnamed those in includefield that are no attributes.
	unknown, unnamed []string
	// warnings are the texts of the Warning fields to answer with.
	warnings []string
}

// levelOf is the query level of a search resource.
func levelOf(t target) dicomsvc.Level {
	switch t.resource {
	case resStudies:
		return dicomsvc.LevelStudy
	case resSeries:
		return dicomsvc.LevelSeries
	}
	return dicomsvc.LevelImage
}

// parseSearch reads the query string of a search. Whatever is not a parameter of the standard and not an
// attribute is ignored (PS3.18 §8.3.1), which a warning tells: a misspelt filter may have listed the whole archive.
func parseSearch(t target, params []parameter) (*searchQuery, *problem) {
	q := &searchQuery{limit: -1, include: make(map[dicom.Tag]bool)}
	q.query.Level = levelOf(t)
	q.query.Relational = true
	values := 0
	for _, p := range params { // before the keys, whose values they part and give a meaning
		var bad *problem
		switch p.name {
		case "multiplevaluematching":
			bad = readSwitch(&q.query.Extended.Multiple, p)
		case "emptyvaluematching":
			bad = readSwitch(&q.query.Extended.Empty, p)
		}
		if bad != nil {
			return nil, bad
		}
	}
	for _, p := range params {
		var bad *problem
		switch p.name {
		case "limit":
			bad = readCount(&q.limit, p)
		case "offset":
			bad = readCount(&q.query.Offset, p)
		case "includefield":
			q.readInclude(p.value)
		case "fuzzymatching":
			bad = readSwitch(&q.fuzzy, p)
		case "accept", "multiplevaluematching", "emptyvaluematching":
		case "charset":
			bad = readCharset(p.value)
		case "TimezoneOffsetFromUTC", "00080201":
			bad = q.readZone(p)
		default:
			bad = q.readKey(p, &values)
		}
		if bad != nil {
			return nil, bad
		}
	}
	for _, key := range []struct {
		tag dicom.Tag
		uid string
	}{{dicom.StudyInstanceUID, t.study}, {dicom.SeriesInstanceUID, t.series}} {
		if key.uid != "" {
			q.within(key.tag, key.uid)
		}
	}
	q.wantHeaders()
	q.warnUnknown("Unknown parameters were ignored: ", q.unknown)
	q.warnUnknown("Unknown attributes in includefield were ignored: ", q.unnamed)
	return q, nil
}

// wantHeaders makes keys of the attributes to include that a search returns only for a key: the counts
// of a patient, and what only the headers of instances have.
func (q *searchQuery) wantHeaders() {
	isOfImages := q.query.Level == dicomsvc.LevelImage
	if q.all && isOfImages { // the catalog has some of these only until the study is sealed
		for _, tag := range dicom.IndexedAttributes(int(dicomsvc.LevelImage)) {
			q.include[tag] = true
		}
	}
	for tag := range q.include {
		needsKey := isOfImages && query.InHeaders(tag) || strings.HasPrefix(tag.Keyword(), "NumberOfPatientRelated")
		if needsKey && !slices.ContainsFunc(q.query.Keys, func(k dicomsvc.Key) bool { return k.Tag == tag }) {
			q.query.Keys = append(q.query.Keys, dicomsvc.Key{Tag: tag, VR: dicom.VROf(tag)})
		}
	}
}

// warnUnknown says what was ignored: names, never the values of keys.
func (q *searchQuery) warnUnknown(what string, names []string) {
	if len(names) == 0 {
		return
	}
	more := ""
	if n := len(names) - warningNamesMax; n > 0 {
		names, more = names[:warningNamesMax], " and "+strconv.Itoa(n)+" more"
	}
	var list []string
	for _, name := range names {
		list = append(list, strings.Map(func(c rune) rune {
			if c == '"' || c == '\\' || c > '~' { // none of these may be in the text of a Warning
				return -1
			}
			return c
		}, quote(name)))
	}
	q.warnings = append(q.warnings, what+strings.Join(list, ", ")+more+".")
}

// readCount reads limit or offset.
func readCount(to *int, p parameter) *problem {
	n, err := strconv.Atoi(p.value)
	if err != nil || n < 0 {
		return newProblem(http.StatusBadRequest, "parameter "+p.name+" is not a number", "give a whole number of at least 0")
	}
	*to = n
	return nil
}

// readZone reads the offset from UTC in which the dates and times of the query are, and of the results shall be (PS3.4 §C.2.2.2).
func (q *searchQuery) readZone(p parameter) *problem {
	zone := strings.Replace(strings.TrimSpace(p.value), " ", "+", 1)
	if len(zone) == 4 {
		zone = "+" + zone // a plus sign that was not encoded has come as a space
	}
	if p.value != "" && !query.ValidZone(zone) {
		return newProblem(http.StatusBadRequest, "parameter "+p.name+" is not an offset from UTC", "give an offset such as %2B0100 or -0500")
	}
	if p.value != "" {
		q.query.Extended.Zone = zone
	}
	q.include[dicom.TimezoneOffsetFromUTC] = true
	return nil
}

// match gives the query the fuzzy matching that the server offers.
func (q *searchQuery) match(names dicomsvc.NameMatching) {
	if q.fuzzy && names == 0 {
		q.warnings = append(q.warnings, "The fuzzymatching parameter is not supported. Only literal matching has been performed.")
	}
	if q.fuzzy {
		q.query.Extended.Names = names
	}
}

// warnIgnored names the keys with a value that restricted nothing. described tells that headers were read.
func (q *searchQuery) warnIgnored(described bool) {
	var ignored []string
	for _, key := range q.query.Keys {
		matched, _ := query.Supports(key.Tag, q.query.Level)
		if matched = matched || described && query.InHeaders(key.Tag); !matched && len(key.Values)+len(key.Item) > 0 {
			ignored = append(ignored, cmp.Or(key.Tag.Keyword(), key.Tag.Hex()))
		}
	}
	if len(ignored) > 0 {
		q.warnings = append(q.warnings, "These keys cannot be matched at this level and were ignored: "+strings.Join(ignored, ", ")+".")
	}
}

// unreturned names the attributes that were asked for, and that no match at this level can have.
func (q *searchQuery) unreturned() (names []string) {
	for tag := range q.include {
		_, isReturned := query.Supports(tag, q.query.Level)
		isInHeaders := q.query.Level == dicomsvc.LevelImage && query.InHeaders(tag) // the verdict says if they were not read
		if !isReturned && !isInHeaders && !slices.Contains(alwaysAnswered, tag) {
			names = append(names, cmp.Or(tag.Keyword(), tag.Hex()))
		}
	}
	slices.Sort(names)
	return names
}

// alwaysAnswered are the attributes that a search adds to what the catalog keeps.
var alwaysAnswered = []dicom.Tag{dicom.SpecificCharacterSet, dicom.TimezoneOffsetFromUTC, dicom.InstanceAvailability, dicom.RetrieveURL}

// warn adds a remark to the answer; an empty one is none.
func (r *request) warn(h http.Header, text string) {
	if text != "" {
		h.Add("Warning", "299 "+r.root+` "`+text+`"`)
	}
}

// readSwitch reads a parameter that is true or false.
func readSwitch(to *bool, p parameter) *problem {
	switch strings.ToLower(p.value) {
	case "true":
		*to = true
	case "false", "":
		*to = false
	default:
		return newProblem(http.StatusBadRequest, "parameter "+p.name+" is neither true nor false", "give true or false, or leave it out")
	}
	return nil
}

// readCharset checks that the client takes UTF-8, in which everything is sent.
func readCharset(list string) *problem {
	for name := range strings.SplitSeq(list, ",") {
		name, _, _ = strings.Cut(unquote(strings.TrimSpace(name)), ";")
		if strings.EqualFold(name, "utf-8") || strings.EqualFold(name, "utf8") || name == "*" || name == "" {
			return nil
		}
	}
	return newProblem(http.StatusNotAcceptable, "results are available only in UTF-8", "leave the parameter charset out, or set it to utf-8")
}

// readInclude reads one includefield: "all", or a list of attributes. What is neither is ignored (PS3.18 §8.3.1), as an attribute is that this archive does not have.
func (q *searchQuery) readInclude(list string) {
	for name := range strings.SplitSeq(list, ",") {
		name = strings.TrimSpace(name)
		if strings.EqualFold(name, "all") {
			q.all = true
			continue
		}
		if name == "" {
			continue
		}
		path, ok := parseAttribute(name)
		if !ok {
			q.unnamed = append(q.unnamed, name)
			continue
		}
		if len(q.include) < queryParametersMax {
			q.include[path[0]] = true
		}
	}
}

// parseAttribute reads keyword or tag, or a path through sequences.
func parseAttribute(name string) ([]dicom.Tag, bool) {
	var path []dicom.Tag
	for step := range strings.SplitSeq(name, ".") {
		tag, ok := parseHexTag(step)
		if !ok {
			tag, ok = dicom.LookupKeyword(step)
		}
		if !ok || len(path) == queryDepthMax {
			return nil, false
		}
		path = append(path, tag)
	}
	for _, tag := range path[:len(path)-1] {
		if vr := dicom.VROf(tag); vr != dicom.SQ && vr != dicom.UN {
			return nil, false
		}
	}
	return path, true
}

// readKey reads a matching key. values counts those in all lists.
func (q *searchQuery) readKey(p parameter, values *int) *problem {
	path, ok := parseAttribute(p.name)
	if !ok {
		first, _, _ := strings.Cut(p.name, ".")
		if _, ok := parseAttribute(first); !ok {
			q.unknown = append(q.unknown, p.name)
			return nil
		}
		return newProblem(http.StatusBadRequest, "parameter "+quote(p.name)+" is not a valid attribute path",
			"join sequences and the attribute in their items by dots, at most "+strconv.Itoa(queryDepthMax)+" in all")
	}
	last := path[len(path)-1]
	vr := dicom.VROf(last)
	list, bad := splitValues(p.value, vr, p.name, q.query.Extended.Multiple)
	if bad != nil {
		return bad
	}
	if *values += len(list); *values > queryValuesMax {
		return newProblem(http.StatusBadRequest, "too many values in one query", "ask for at most "+strconv.Itoa(queryValuesMax)+" UIDs at a time")
	}
	if slices.ContainsFunc(list, func(v string) bool { return !q.canMatch(vr, v) }) {
		return newProblem(http.StatusBadRequest, "the value of parameter "+quote(p.name)+" is not valid for its VR, "+vr.String(),
			"write dates as 20260131, times as 235959, ranges with a hyphen, and numbers in decimal")
	}
	q.include[path[0]] = true
	return q.add(&q.query.Keys, path, vr, list, p.name)
}

// spans are what keys for dates and times look like: a value or a range, open on either side or not (PS3.4 §C.2.2.2.5). Points and colons are those of
// ACR-NEMA; wild cards, which the standard does not have here, are matched all the same.
var spans = map[dicom.VR]*regexp.Regexp{
	dicom.DA: spanOf(`\d{4}(\.?(0[1-9]|1[0-2])(\.?(0[1-9]|[12]\d|3[01]))?)?`),
	dicom.TM: spanOf(`([01]\d|2[0-3])(:?[0-5]\d(:?([0-5]\d|60)(\.\d{1,6})?)?)?`),
	dicom.DT: spanOf(`\d{4}(\d\d){0,5}(\.\d{1,6})?([+-]\d{4})?`),
}

func spanOf(value string) *regexp.Regexp {
	return regexp.MustCompile(`^((` + value + `)?(-(` + value + `)?)?|[\d.:]*[*?][\d.:*?]*)$`)
}

// canMatch tells whether a value of a key is one that attributes of the VR can match.
func (q *searchQuery) canMatch(vr dicom.VR, value string) bool {
	value = strings.Trim(value, " \x00")
	if strings.Trim(value, "*") == "" || q.query.Extended.Empty && value == `""` {
		return true
	}
	if span := spans[vr]; span != nil {
		return span.MatchString(value)
	}
	switch vr {
	case dicom.IS, dicom.DS, dicom.US, dicom.SS, dicom.UL, dicom.SL, dicom.UV, dicom.SV, dicom.FL, dicom.FD:
		_, err := strconv.ParseFloat(value, 64)
		return err == nil
	}
	return true
}

// splitValues splits a list of UIDs or of codes at commas or backslashes, which neither can hold. Other values stay whole, for a comma
// may be part of a name (PS3.18 §8.3.4.1), unless several values are asked for, which backslashes separate (PS3.4 §C.2.2.2.8).
func splitValues(value string, vr dicom.VR, name string, several bool) ([]string, *problem) {
	if value == "" {
		return nil, nil
	}
	if vr == dicom.CS {
		return strings.FieldsFunc(value, func(c rune) bool { return c == ',' || c == '\\' }), nil
	}
	if several && vr != dicom.UI && vr != dicom.LT && vr != dicom.ST && vr != dicom.UT && vr != dicom.UR {
		return strings.Split(value, `\`), nil
	}
	if vr != dicom.UI {
		return []string{value}, nil
	}
	var list []string
	for uid := range strings.FieldsFuncSeq(value, func(c rune) bool { return c == ',' || c == '\\' }) {
		if uid = strings.TrimSpace(uid); uid == "*" {
			return nil, nil
		}
		if !isUID(uid) {
			return nil, newProblem(http.StatusBadRequest, "parameter "+quote(name)+" holds something that is not a UID",
				"give UIDs of at most 128 characters, separated by commas; UIDs take no wildcards")
		}
		list = append(list, uid)
	}
	return list, nil
}

// add puts a key into keys; the tags before the last one are sequences whose item it belongs to.
func (q *searchQuery) add(keys *[]dicomsvc.Key, path []dicom.Tag, vr dicom.VR, values []string, name string) *problem {
	i := slices.IndexFunc(*keys, func(k dicomsvc.Key) bool { return k.Tag == path[0] })
	if len(path) > 1 {
		if i < 0 {
			*keys = append(*keys, dicomsvc.Key{Tag: path[0], VR: dicom.SQ})
			i = len(*keys) - 1
		}
		return q.add(&(*keys)[i].Item, path[1:], vr, values, name)
	}
	switch {
	case i < 0:
		*keys = append(*keys, dicomsvc.Key{Tag: path[0], VR: vr, Values: values})
	case vr == dicom.UI:
		(*keys)[i].Values = append((*keys)[i].Values, values...)
	default:
		return newProblem(http.StatusBadRequest, "attribute "+quote(name)+" is given twice", "give each attribute once")
	}
	return nil
}

// within constrains a unique key to the UID that the path names. A list in the query that does not hold
// it leaves nothing to match.
func (q *searchQuery) within(tag dicom.Tag, uid string) {
	for i := range q.query.Keys {
		key := &q.query.Keys[i]
		if key.Tag != tag {
			continue
		}
		if len(key.Values) > 0 && !slices.Contains(key.Values, uid) {
			q.limit, q.impossible = 0, true
		}
		key.Values = []string{uid}
		return
	}
	q.query.Keys = append(q.query.Keys, dicomsvc.Key{Tag: tag, VR: dicom.UI, Values: []string{uid}})
}

// isUID tells whether s can name something stored here, in a path or in a query.
func isUID(s string) bool { return dicom.UsableUID(s) }
