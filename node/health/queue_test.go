package health_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/dispatch"
	"osteon/node/health"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

func TestWhenADestinationNeedsAttention(t *testing.T) {
	now := time.Unix(1e9, 0)
	minute, hour := now.Add(-time.Minute), now.Add(-time.Hour)
	for b, want := range map[dispatch.Backlog]string{
		{Oldest: hour}:                      "",
		{Oldest: hour, Unreachable: minute}: "",
		{Refused: minute, Refusal: "full"}:  "",
		{Oldest: hour, Unreachable: hour}:   "unreachable",
		{Refused: hour, Refusal: "full"}:    "refuses",
		{Oldest: hour, Kind: "hl7"}:         "an entry has waited",
		{Oldest: now.AddDate(0, 0, -2)}:     "an entry has waited",
		{Failed: 1}:                         "failed",
		{OnHold: true, Unreachable: hour}:   "on hold",
	} {
		if got, remedy := health.JudgeBacklog(b, now); !strings.HasPrefix(got, want) || (remedy == "") != (want == "") {
			t.Errorf("%+v: got %q and %q, want %q", b, got, remedy, want)
		}
	}
}

// wantAnswer sends a request to a node's admin API or its metrics, and looks for words in the answer.
func wantAnswer(t *testing.T, n *nodetest.Node, request, body string, words ...string) {
	t.Helper()
	mux, answer := http.NewServeMux(), httptest.NewRecorder()
	n.Node().Admin().Mount(mux, func(*http.Request) catalog.Principal {
		return catalog.Principal{Kind: catalog.PrincipalPerson, Name: "officer"}
	})
	n.Node().Health().Routes(mux)
	method, path, _ := strings.Cut(request, " ")
	mux.ServeHTTP(answer, httptest.NewRequest(method, path, strings.NewReader(body)))
	for _, word := range words {
		if !strings.Contains(answer.Body.String(), word) {
			t.Errorf("%s %s lacks %q: %s", request, body, word, answer.Body)
		}
	}
}

func TestAFailingJobShowsOnAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := nodetest.New(t, nodetest.Config{})
		defer r.Close()
		first, second := r.Found("a1", "a"), r.Join("b1", "b")
		r.AwaitReady()
		a, b := first.Node(), second.Node()
		wantCalm := func(when string) {
			s, err := a.Health().Status(t.Context())
			if err != nil || slices.ContainsFunc(s.Concerns, func(f health.Finding) bool { return f.Check == "jobs" }) {
				t.Errorf("%s: %+v, %v", when, s.Concerns, err)
			}
		}
		b.Member().Jobs().Report(t.Context(), "polish", errors.New("no cloth"))
		wantCalm("at the first failure")
		time.Sleep(time.Minute)
		wantAnswer(t, first, "GET /v1/status", "", "polish", "failing on b1 since", "no cloth")
		wantAnswer(t, first, "POST /v1/doctor", "", "polish", "failing on b1 since", "no cloth")
		wantAnswer(t, first, "GET /v1/jobs/background", "", "polish", "failing_since", "no cloth")
		wantAnswer(t, second, "GET /metrics", "", `osteon_job_failing_since_seconds{name="polish"} 9.`, `osteon_job_last_success_seconds{name="polish"} 0`)
		b.Member().Jobs().Report(t.Context(), "polish", nil)
		wantCalm("after a success")
		second.Kill()
		wantAnswer(t, first, "POST /v1/doctor", "", "b1 did not report its jobs")
	})
}

func TestTheQueueSaysWhatItLacksBeforeEdition6(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := nodetest.New(t, nodetest.Config{})
		defer r.Close()
		n := r.Found("a1", "a")
		r.AwaitReady()
		if err := n.Node().Member().Do(t.Context(), n.Node().Member().System(), setting.Edition.Put(5)); err != nil {
			t.Fatal(err)
		}
		const next = "osteon upgrade finalize"
		wantAnswer(t, n, "GET /v1/queue", "", next)
		for _, verb := range []string{"list", "retry", "cancel"} {
			wantAnswer(t, n, "POST /v1/queue/"+verb, `{"to":"VNA"}`, `"notice"`, next)
			wantAnswer(t, n, "POST /v1/queue/"+verb, `{"kind":"hl7"}`, next)
		}
	})
}
