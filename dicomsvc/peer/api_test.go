package peer_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/peer/webclient"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// pipes is a listener without a network.
type pipes chan net.Conn

func (pipes) Addr() net.Addr { return &net.UnixAddr{Name: "pipe"} }
func (p pipes) Close() error { close(p); return nil }
func (p pipes) Accept() (net.Conn, error) {
	if conn, ok := <-p; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (p pipes) dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	p <- far
	return near, nil
}

// An api is the admin API of a node.
type api struct {
	*testing.T
	machine *nodetest.Node
	mux     *http.ServeMux
	dial    webclient.Dialer
}

// withServer runs a test in virtual time, on a node that knows a DICOMweb server as OLD.
func withServer(t *testing.T, handle http.HandlerFunc, test func(api)) {
	synctest.Test(t, func(t *testing.T) {
		listener, server := make(pipes), &http.Server{Handler: handle}
		go server.Serve(listener)
		defer server.Close()
		ring := nodetest.New(t, nodetest.Config{Dial: listener.dial})
		defer ring.Close()
		machine := ring.Found("a", "north")
		a := api{t, machine, http.NewServeMux(), listener.dial}
		ring.AwaitReady()
		a.machine.Node().Admin().Mount(a.mux, func(*http.Request) catalog.Principal { return catalog.Principal{} })
		a.expect("/ae", `{"title":"OLD","dicomweb":{"url":"http://old.invalid"}}`, "200 ")
		test(a)
	})
}

// expect posts a request, and looks for want in the status and the body, which it returns.
func (a api) expect(route, body, want string) string {
	a.Helper()
	w := httptest.NewRecorder()
	a.mux.ServeHTTP(w, httptest.NewRequestWithContext(a.Context(), "POST", "/v1"+route, strings.NewReader(body)))
	got := fmt.Sprint(w.Code, " ", w.Body)
	if !strings.Contains(got, want) {
		a.Errorf("%s %s: got %.500s, want %s", route, body, got, want)
	}
	return got
}

func TestRenewedTokensAndOverlappingSecretsWaitForTheEdition(t *testing.T) {
	withServer(t, http.NotFound, func(a api) {
		const web = `{"title":"OLD","replace":true,"dicomweb":{"url":"http://old.invalid",%s}}`
		const oauth = `"token_url":"https://old.invalid","client_id":"c","client_secret":"s"`
		a.expect("/webhook-hosts", `{"host":"old.invalid"}`, "200 ")
		for i, want := range []string{"409 ", "200 "} {
			m, edition := a.machine.Node().Member(), catalog.EditionRecords-1+i
			if err := m.Do(a.Context(), m.System(), setting.Edition.Put(edition)); err != nil {
				a.Fatal(err)
			}
			a.expect("/ae", fmt.Sprintf(web, `"token":"t"`), "200 ")
			a.expect("/ae", fmt.Sprintf(web, `"token_command":"cloud"`), want)
			a.expect("/ae", fmt.Sprintf(web, oauth), want)
			got := a.expect("/webhook-hosts", `{"host":"old.invalid","new_secret":true}`, "200 ")
			if strings.Contains(got, "old_secret_until") != (edition == catalog.EditionRecords) {
				a.Errorf("edition %d: %s", edition, got)
			}
		}
	})
}

func TestASearchUnderstandsAnIDWithItsIssuer(t *testing.T) {
	const match = `{"0020000D":{"vr":"UI","Value":["1.%d"]},` +
		`"00100020":{"vr":"LO","Value":[%q]},"00100021":{"vr":"LO","Value":[%q]}}`
	withServer(t, func(w http.ResponseWriter, r *http.Request) {
		var matches []string
		for i, p := range [][2]string{{"N1", "NORTH"}, {"N1", "SOUTH"}, {"N2^^^NORTH", ""}, {"N3", ""}} {
			if id := r.FormValue("00100020"); id == "" || id == p[0] {
				matches = append(matches, fmt.Sprintf(match, i, p[0], p[1]))
			}
		}
		fmt.Fprintf(w, "[%s]", strings.Join(matches, ","))
	}, func(a api) {
		find := func(patient, want string, studies int) {
			got := a.expect("/ae/OLD/find", `{"keys":["PatientID=`+patient+`"]}`, want)
			if strings.Count(got, `"study"`) != studies {
				a.Errorf("%s: got %s, want %d studies", patient, got, studies)
			}
		}
		find("N1^^^NORTH", `"1.0"`, 1)
		find("N1^^^SOUTH&1.2.3&ISO^MR", `"1.1"`, 1)
		find("N1^^^^MR", "200 ", 2)
		find("N1^^^WEST", "200 ", 0)
		find("N2^^^NORTH", `"1.2"`, 1)
		find("N3^^^NORTH", "does not tell the issuer", 0)
		a.expect("/ae", `{"title":"OLD","replace":true,"issuer":"NORTH","dicomweb":{"url":"http://old.invalid"}}`, "200 ")
		find("N3^^^NORTH", `"1.3"`, 1)
		find("N3^^^SOUTH", "200 ", 0)
	})
}

// The server lists four series of two instances. Its gateway times out on every retrieval.
func TestSlowFailuresEndAnAttemptButHideNoInstance(t *testing.T) {
	study, _, _ := uids(0, 0)
	var timeouts, singles atomic.Int32
	withServer(t, func(w http.ResponseWriter, r *http.Request) {
		match := func(tag string, n int) string {
			_, _, uid := uids(0, n)
			return fmt.Sprintf(`{%q:{"vr":"UI","Value":[%q]}}`, tag, uid)
		}
		number := func(target string) int { return int(target[len(target)-1] - '1') }
		switch parent, last := path.Dir(r.URL.Path), path.Base(r.URL.Path); {
		case last == "studies":
			fmt.Fprintf(w, `[{"0020000D":{"vr":"UI","Value":[%q]},"00201208":{"vr":"IS","Value":[8]}}]`, study)
		case last == "series":
			const tag = "0020000E"
			fmt.Fprintf(w, "[%s,%s,%s,%s]", match(tag, 0), match(tag, 2), match(tag, 4), match(tag, 6))
		case last == "instances":
			fmt.Fprintf(w, "[%s,%s]", match("00080018", number(parent)), match("00080018", number(parent)+1))
		default:
			if timeouts.Add(1); path.Base(parent) == "instances" {
				singles.Add(1)
			}
			w.WriteHeader(http.StatusGatewayTimeout)
		}
	}, func(a api) {
		archive := a.machine.Node().Archive()
		source := exchange.NewFetcher(exchange.FetcherConfig{
			Guard: archive.Guard(), Catalog: a.machine.Node().Catalog(), Backlog: archive.Backlog(),
			Now: func() time.Time { return time.Unix(60*int64(timeouts.Load()), 0) }, // each takes a minute
		}).Connect(catalog.Principal{}, "OLD", webclient.New(setting.WebPeer{URL: "http://old.invalid"}, a.dial))
		defer source.Close(a.Context())
		request := exchange.FetchRequest{StudyInstanceUID: study}
		got, err := source.Fetch(a.Context(), request, nil, nil)
		if err != nil || len(got.Failed) != 8 || !strings.Contains(got.Failed[0].Why, "504") || timeouts.Load() > 7 {
			a.Errorf("after %d timeouts: %+v, %v", timeouts.Load(), got, err)
		}
		if singles.Load() == 0 {
			a.Error("the failed series kept the attempt from single instances")
		}
	})
}
