package dicomweb

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/status"
)

// The change feed is not of the standard: GET /changes?since=N&limit=&wait= says what happened to studies after number N, in
// the order and under the numbers that are the same at every node. It names studies and series by their UIDs and holds nothing
// else of a patient.

const mediaEvents = "text/event-stream"

// change is one entry as it is sent.
type change struct {
	Number    uint64    `json:"number"`
	Kind      string    `json:"kind"`
	Study     string    `json:"study"`
	Series    string    `json:"series,omitempty"`
	Instances int       `json:"instances"`
	At        time.Time `json:"at"`
}

// changeList is the answer to a request for JSON.
type changeList struct {
	// Next is the value of since for the next request.
	Next    uint64   `json:"next"`
	Changes []change `json:"changes"`
}

func asChange(c dicomsvc.ChangeEntry) change {
	return change{c.Number, c.Kind.String(), c.StudyInstanceUID, c.SeriesInstanceUID, c.Instances, c.At}
}

// position is what a request for changes asks for.
type position struct {
	since uint64
	now   bool // from where the feed is
	limit int
	wait  time.Duration
}

func (r *request) position() (position, *problem) {
	p := position{limit: changesDefault}
	for _, param := range r.params {
		number, err := strconv.ParseUint(param.value, 10, 63)
		switch param.name {
		case "since":
			if p.since, p.now = number, param.value == "now"; err != nil && !p.now {
				return p, badPosition("since", "give the value of next from the last response, 0 to start at the beginning, or now")
			}
		case "limit":
			if p.limit = int(min(number, changesMax)); err != nil || number == 0 {
				return p, badPosition("limit", "give a whole number of at least 1")
			}
		case "wait":
			if p.wait = time.Duration(min(number, changesWaitMax)) * time.Second; err != nil {
				return p, badPosition("wait", "give a number of seconds, up to "+strconv.Itoa(changesWaitMax))
			}
		}
	}
	if last := r.Header.Get("Last-Event-ID"); last != "" { // an event source that connects again
		number, err := strconv.ParseUint(last, 10, 63)
		if err != nil {
			return p, badPosition("Last-Event-ID", "send back the id of the last event")
		}
		p.since, p.now = number, false
	}
	return p, nil
}

func badPosition(name, remedy string) *problem {
	return newProblem(http.StatusBadRequest, "the parameter "+name+" cannot be read", remedy)
}

// changes answers with a list, or with a stream of events where the client asks for that.
func (s *Server) changes(w http.ResponseWriter, r *request) *problem {
	p, bad := r.position()
	if bad != nil {
		return bad
	}
	form, ok := r.accept.choose([]offer{{media: mediaJSON}, {media: mediaEvents}})
	if !ok {
		return newProblem(http.StatusNotAcceptable, "changes cannot be sent in the requested media types", "ask for application/json or "+mediaEvents)
	}
	if p.now {
		last, err := s.archive.LastChange(r.Context(), r.who)
		if err != nil {
			return failure(err)
		}
		p.since = last
	}
	if form.media == mediaEvents {
		return s.streamChanges(w, r, p)
	}
	list, bad := s.changesBehind(r, p)
	if bad != nil {
		return bad
	}
	body, err := json.Marshal(list)
	if err != nil {
		return failure(err)
	}
	w.Header().Set("Content-Type", mediaJSON)
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(http.StatusOK)
	if r.Method != http.MethodHead {
		w.Write(body)
	}
	return nil
}

// changesBehind waits for changes as the request says, at most until the server drains.
func (s *Server) changesBehind(r *request, p position) (changeList, *problem) {
	ctx, stop := s.untilDrained(r.Context())
	defer stop()
	found, last, err := s.archive.Changes(ctx, r.who, p.since, p.limit, p.wait)
	if err != nil && ctx.Err() != nil && r.Context().Err() == nil { // draining: the client goes on at another node
		found, last, err = nil, p.since, nil
	}
	if errors.Is(err, status.ErrGone) {
		return changeList{}, newProblem(http.StatusGone, "the change feed no longer goes back to this position",
			"list the studies again, then continue with since="+strconv.FormatUint(last, 10))
	}
	if err != nil {
		return changeList{}, failure(err)
	}
	list := changeList{Next: last, Changes: make([]change, 0, len(found))}
	for _, c := range found {
		list.Changes = append(list.Changes, asChange(c))
	}
	if len(found) == p.limit {
		list.Next = found[len(found)-1].Number
	}
	return list, nil
}

// streamChanges sends server-sent events until the client leaves or the server drains. The id of an event is the since to go on
// with; an event source does that by itself.
func (s *Server) streamChanges(w http.ResponseWriter, r *request, p position) *problem {
	p.wait = changesHeartbeat
	first := p
	first.wait = 0
	list, bad := s.changesBehind(r, first)
	if bad != nil {
		return bad
	}
	h := w.Header()
	h.Set("Content-Type", mediaEvents)
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no")
	w.WriteHeader(http.StatusOK)
	if r.Method == http.MethodHead {
		return nil
	}
	control := http.NewResponseController(w)
	for {
		if err := writeEvents(w, list); err != nil {
			return nil // the client is gone
		}
		if err := control.Flush(); err != nil {
			return nil
		}
		_ = control.SetWriteDeadline(time.Time{}) // the next event may be long in coming
		if r.Context().Err() != nil || s.isDraining() {
			return nil
		}
		p.since = list.Next
		if list, bad = s.changesBehind(r, p); bad != nil {
			return nil // the client connects again and is told
		}
	}
}

// writeEvents sends a list as events, or a comment that keeps the connection alive.
func writeEvents(w http.ResponseWriter, list changeList) error {
	if len(list.Changes) == 0 {
		_, err := fmt.Fprint(w, ":\n\n")
		return err
	}
	for _, c := range list.Changes {
		data, err := json.Marshal(c)
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(w, "id: %d\nevent: %s\ndata: %s\n\n", c.Number, c.Kind, data); err != nil {
			return err
		}
	}
	return nil
}
