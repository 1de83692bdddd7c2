package dicomweb

import (
	"bufio"
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/access"
)

// TestChanges asks a feed of five changes, of which the first two are forgotten.
func TestChanges(t *testing.T) {
	s := newService(t, nil)
	s.archive.changes = []dicomsvc.ChangeEntry{
		{Number: 3, Kind: 1, StudyInstanceUID: "1.2", SeriesInstanceUID: "1.2.1", Instances: 4, At: time.Unix(5, 0).UTC()},
		{Number: 5, Kind: 2, StudyInstanceUID: "1.2", Instances: 4, At: time.Unix(9, 0).UTC()},
	}
	s.archive.forgotten = 2
	list := func(query string) (l changeList) {
		t.Helper()
		r := s.get(t, "/changes"+query).want(t, 200)
		if err := json.Unmarshal(r.body, &l); err != nil {
			t.Fatalf("%s: %v: %s", query, err, r.body)
		}
		return l
	}
	if l := list("?since=2"); len(l.Changes) != 2 || l.Next != 5 || l.Changes[0].Series != "1.2.1" || l.Changes[1].Kind != "stable" {
		t.Errorf("got %+v", l)
	}
	if l := list("?since=2&limit=1"); len(l.Changes) != 1 || l.Next != 3 {
		t.Errorf("with a limit: got %+v", l)
	}
	if l := list("?since=now"); len(l.Changes) != 0 || l.Next != 5 {
		t.Errorf("from now on: got %+v", l)
	}
	if r := s.get(t, "/changes?since=0").want(t, 410); !strings.Contains(string(r.body), "since=5") {
		t.Errorf("what is forgotten: %s", r.body)
	}
	for _, query := range []string{"?since=x", "?since=-1", "?limit=0", "?wait=long"} {
		s.get(t, "/changes"+query).want(t, 400)
	}
	s.get(t, "/changes", "Accept", "image/png").want(t, 406)
	s.archive.deny = func(_ dicomsvc.Principal, act access.Action) bool { return act == access.Query }
	s.get(t, "/changes").want(t, 403)
}

// TestChangeEvents reads a stream of events, resumed behind the last one seen, until the server drains.
func TestChangeEvents(t *testing.T) {
	s := newService(t, nil)
	server := s.Config.Handler.(*Server)
	s.archive.changes = []dicomsvc.ChangeEntry{{Number: 1, Kind: 1, StudyInstanceUID: "1.2"}, {Number: 2, Kind: 3, StudyInstanceUID: "1.2"}}
	request, err := http.NewRequest("GET", s.root+"/changes?since=0", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Accept", "text/event-stream")
	request.Header.Set("Last-Event-ID", "1")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	var got []string
	for lines.Scan() && lines.Text() != "" {
		got = append(got, lines.Text())
	}
	if len(got) != 3 || got[0] != "id: 2" || got[1] != "event: sealed" || !strings.HasPrefix(got[2], `data: {"number":2,`) {
		t.Errorf("got %q", got)
	}
	server.Drain()
	for lines.Scan() {
	}
	if err := lines.Err(); err != nil {
		t.Errorf("the stream does not end in order: %v", err)
	}
}
