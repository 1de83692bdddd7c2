package dicomweb

import (
	"net/http"
	"slices"
	"strings"
)

// wadoURI answers the URI service (PS3.18 §9): one instance, named by query parameters. It becomes the request for the resource that
// RESTful clients name by path: an instance, or what is rendered of it.
func (s *Server) wadoURI(w http.ResponseWriter, r *request) *problem {
	q := map[string]string{}
	for _, p := range r.params {
		if _, have := q[p.name]; !have {
			q[p.name] = p.value
		}
	}
	if q["requestType"] != "WADO" {
		return newProblem(http.StatusBadRequest, "the parameter requestType is not WADO", "give requestType=WADO, studyUID, seriesUID and objectUID")
	}
	for _, uid := range []struct {
		to   *string
		name string
	}{{&r.study, "studyUID"}, {&r.series, "seriesUID"}, {&r.instance, "objectUID"}} {
		if *uid.to = q[uid.name]; !isUID(*uid.to) {
			return newProblem(http.StatusBadRequest, "the parameter "+uid.name+" is missing or not a UID", "give studyUID, seriesUID and objectUID, each once")
		}
	}
	if q["anonymize"] != "" && q["anonymize"] != "no" {
		return newProblem(http.StatusBadRequest, "WADO-URI does not de-identify instances", "leave out the parameter anonymize; for a de-identified copy, use osteon export --deidentify")
	}
	if q["charset"] != "" {
		if bad := readCharset(q["charset"]); bad != nil {
			return bad
		}
	}
	kind := q["contentType"]
	if kind == "" {
		return s.wadoDefault(w, r, q)
	}
	if media := parseMediaRanges(kind); len(media) > 0 && isRendered(media[0].kind) {
		bad := s.wadoRendered(w, r, q, kind)
		takesDICOM := slices.ContainsFunc(media, func(m mediaRange) bool { return m.kind == mediaDICOM })
		if bad == nil || bad.status != http.StatusNotAcceptable || !takesDICOM {
			return bad
		}
	}
	return s.wadoInstance(w, r, q, kind)
}

// isRendered tells the media types in which instances are rendered from those in which they are retrieved (PS3.18 Table 8.7.4-1).
func isRendered(media string) bool {
	main, _, _ := strings.Cut(media, "/")
	return main == "image" || main == "video" || main == "text" || main == "model" || media == mediaPDF
}

// wadoDefault answers without contentType: an image as JPEG, a document as such, what is neither as it is (PS3.18 §9.1.2.2.1).
func (s *Server) wadoDefault(w http.ResponseWriter, r *request, q map[string]string) *problem {
	if q["transferSyntax"] == "" {
		bad := s.wadoRendered(w, r, q, mediaJPEG+", text/*, model/*, "+mediaPDF)
		if bad == nil || bad.status != http.StatusNotAcceptable {
			return bad
		}
	}
	return s.wadoInstance(w, r, q, mediaDICOM)
}

// wadoInstance answers with the instance. Without transferSyntax it is sent in Explicit VR Little Endian when that can be done, else as it is stored: clients
// of this service do not say that they take any.
func (s *Server) wadoInstance(w http.ResponseWriter, r *request, q map[string]string, kinds string) *problem {
	r.resource, r.list = resInstance, ""
	ranges := parseMediaRanges(kinds)
	for i := range ranges {
		syntax := "*"
		if q["transferSyntax"] != "" {
			syntax = q["transferSyntax"]
		}
		if ranges[i].params == nil {
			ranges[i].params = map[string]string{}
		}
		if ranges[i].params["transfer-syntax"] == "" {
			ranges[i].params["transfer-syntax"] = syntax
		}
	}
	explicit := []mediaRange{{kind: mediaDICOM, quality: 1000}}
	r.accept.tiers = [][]mediaRange{ranges}
	if q["transferSyntax"] == "" && len(ranges) > 0 && ranges[0].kind == mediaDICOM {
		r.accept.tiers = [][]mediaRange{explicit, ranges}
	}
	return s.retrieve(w, r)
}

// wadoRendered answers with a rendered image or document, in the words of the rendered resource (PS3.18 §9.1.2.2.2).
func (s *Server) wadoRendered(w http.ResponseWriter, r *request, q map[string]string, kinds string) *problem {
	r.resource, r.list = resRendered, q["frameNumber"]
	if strings.Contains(r.list, ",") {
		return newProblem(http.StatusBadRequest, "the parameter frameNumber is not one number", "give one frame number from 1")
	}
	r.params = nil
	add := func(name, value string) { r.params = append(r.params, parameter{name, value}) }
	if q["windowCenter"] != "" || q["windowWidth"] != "" {
		add("window", q["windowCenter"]+","+q["windowWidth"]+",linear")
	}
	if columns, rows := q["columns"], q["rows"]; columns != "" || rows != "" {
		if columns == "" {
			columns = rows
		}
		if rows == "" {
			rows = columns
		}
		add("viewport", columns+","+rows)
	}
	ask := &rendering{server: s}
	var bad *problem
	if q["region"] != "" {
		if ask.region, bad = parseRegion(q["region"]); bad != nil {
			return bad
		}
	}
	if ask.state, bad = s.presentationOf(r, q); bad != nil {
		return bad
	}
	for from, to := range map[string]string{"imageQuality": "quality", "annotation": "annotation"} {
		if q[from] != "" {
			add(to, q[from])
		}
	}
	r.accept.tiers = [][]mediaRange{parseMediaRanges(kinds)}
	if ask.look, bad = parseLook(r.params, false); bad != nil {
		return bad
	}
	return ask.send(w, r)
}
