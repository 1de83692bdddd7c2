package dicomweb

import (
	"fmt"
	"math"
	"net/http"
	"strconv"

	"osteon/dicomsvc"
	"osteon/dicomsvc/access"
	"osteon/dicomsvc/verdict"
)

// count answers how many results a search has in all, whatever limit and offset say: {"count":n}. The standard has no such
// resource; other archives do, under the same path, and lists with pages need it.
func (s *Server) count(w http.ResponseWriter, r *request) *problem {
	of := r.target
	of.resource = r.counted
	q, bad := parseSearch(of, r.params)
	if bad != nil {
		return bad
	}
	if _, ok := r.accept.choose([]offer{{media: mediaJSON}, {media: mediaDICOMJSON}}); !ok {
		return newProblem(http.StatusNotAcceptable, "a count is available only as JSON", "ask for "+mediaJSON)
	}
	q.match(s.cfg.Names)
	var stats dicomsvc.QueryStats
	if !q.impossible {
		search := q.query
		search.Offset, search.Limit, search.Stats = math.MaxInt, 0, &stats // every match is passed over
		for _, err := range verdict.Into(&r.verdict, s.archive.Search(access.Undisclosed(r.Context()), r.who, &search)) {
			if err != nil {
				return searchFailure(err)
			}
		}
	}
	q.warnIgnored(stats.Described)
	body := fmt.Sprintf("{\"count\":%d}\n", stats.Matched)
	for _, text := range q.warnings {
		w.Header().Add("Warning", "299 "+r.root+` "`+text+`"`)
	}
	w.Header().Set("Content-Type", mediaJSON)
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(http.StatusOK)
	if r.Method != http.MethodHead {
		_, _ = toClient{w}.Write([]byte(body))
	}
	return nil
}
