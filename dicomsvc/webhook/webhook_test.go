package webhook

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dispatch"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/ring"
	"osteon/raft/setting"
)

var (
	now = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	ann = catalog.Principal{Kind: catalog.PrincipalToken, Name: "ann"}
	key = []byte("0123456789abcdef0123456789abcdef")
)

type alone struct{ *catalog.Catalog }

func (a alone) Propose(_ context.Context, data []byte) (uint64, []byte, error) {
	index := a.Applied() + 1
	return index, a.Apply([]ring.Entry{{Index: index, Term: 1, Data: data}})[0], nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A fixture is a sink that can reach only the loopback listeners that its test has started.
type fixture struct {
	*testing.T
	cat    *catalog.Catalog
	hosts  *Hosts
	sink   *Sink
	job    dispatch.Job
	behind error // what catching up returns

	mu       sync.Mutex
	listens  map[string]bool
	requests []request
}

type request struct {
	host   string
	header http.Header
	body   string
}

func newFixture(t *testing.T) *fixture {
	mac := func(purpose string, parts ...[]byte) [32]byte { return sha256.Sum256(fmt.Append(nil, purpose, parts)) }
	cat, err := catalog.Open(catalog.Config{FS: vfs.NewMem(), Dir: "catalog", MAC: mac, Now: time.Now})
	must(t, err)
	t.Cleanup(func() { cat.Close() })
	cat.SetProposer(alone{cat})
	f := &fixture{T: t, cat: cat, listens: map[string]bool{}}
	f.job = dispatch.Job{
		ID: "job-1", Queued: now, Item: dispatch.Item{Study: "1.2", To: "ai", Route: "ai"},
		Study:     catalog.Study{PatientKey: catalog.PatientKey{ID: "P7"}, Modalities: []string{"CT"}},
		Instances: []*retrieve.Instance{{SeriesInstanceUID: "1.2.3"}, {SeriesInstanceUID: "1.2.3"}},
	}
	clock := func() time.Time { return now }
	f.hosts = NewHosts(HostsConfig{Catalog: cat, Now: clock, Rand: bytes.NewReader(bytes.Repeat(key, 100)), CatchUp: func(context.Context) error { return f.behind }})
	f.sink = NewSink(Config{
		Hosts: f.hosts, Now: clock,
		MapUIDs: func(context.Context, string, string) (func(string) string, error) {
			return func(uid string) string { return fmt.Sprint("9.", len(uid)) }, nil
		},
		Header: func(context.Context, string) (*dicom.Dataset, error) {
			return dicom.ItemWith(dicom.PatientName, "Doe^Jo", dicom.AccessionNumber, "A1"), nil
		},
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			if !f.listens[address] {
				t.Errorf("dialled %s, which this test has not started", address)
				return nil, errors.New("not a listener of this test")
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		},
	})
	return f
}

// listen returns a server that is not started yet, and that records its requests.
func (f *fixture) listen(answer http.HandlerFunc) *httptest.Server {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		f.mu.Lock()
		f.requests = append(f.requests, request{r.Host, r.Header, string(body)})
		f.mu.Unlock()
		if answer != nil {
			answer(w, r)
		}
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	f.listens[server.Listener.Addr().String()] = true
	f.Cleanup(server.Close)
	return server
}

// allowed starts a server, allows it and sends the job there.
func (f *fixture) allowed(answer http.HandlerFunc) *httptest.Server {
	server := f.listen(answer)
	server.Start()
	_, err := f.hosts.Allow(f.Context(), ann, AllowRequest{Host: server.URL})
	must(f.T, err)
	f.job.Item.To = server.URL + "/hook?token=hush"
	return server
}

// deliver returns the requests that one delivery caused.
func (f *fixture) deliver() ([]request, error) {
	err := f.sink.Deliver(f.Context(), f.job)
	if err != nil && strings.Contains(err.Error(), "hush") {
		f.Errorf("the error quotes the URL or the answer: %v", err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	got := f.requests
	f.requests = nil
	return got, err
}

func TestEventsAreSignedAndHaveNamesOnlyIfAsked(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.allowed(nil)
	const plain = `"study_instance_uid":"1.2","series_instance_uids":["1.2.3"],"modalities":["CT"],"instances":2`
	for _, c := range []struct {
		names         bool
		profile, want string
	}{
		{false, "", plain},
		{true, "", plain + `,"accession_number":"A1","patient":{"id":"P7","name":"Doe^Jo"}`},
		{true, "basic", `"deidentified_by":"basic","study_instance_uid":"9.3","series_instance_uids":["9.5"],"modalities":["CT"],"instances":2`},
	} {
		_, err := f.hosts.Allow(t.Context(), ann, AllowRequest{Host: f.job.Item.To, Names: c.names})
		must(t, err)
		f.job.Item.Profile = c.profile
		got, err := f.deliver()
		must(t, err)
		want := `{"type":"study.stable","timestamp":"2026-01-02T03:04:05Z","data":{"route":"ai",` + c.want + "}}"
		if len(got) != 1 || got[0].body != want {
			t.Fatalf("got %v, want %s", got, want)
		}
		h, mac := got[0].header, hmac.New(sha256.New, key)
		fmt.Fprintf(mac, "job-1.%d.%s", now.Unix(), want)
		if h.Get("webhook-id") != "job-1" || h.Get("webhook-timestamp") != fmt.Sprint(now.Unix()) ||
			h.Get("webhook-signature") != "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)) {
			t.Errorf("the signature is wrong: %v", h)
		}
	}
}

func TestOnlyAllowedHostsAreCalled(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	good, other := f.allowed(nil), f.listen(nil)
	other.Start()
	refused := func(url string) {
		t.Helper()
		f.job.Item.To = url
		if err := f.sink.Check(t.Context(), f.job.Item.To); !errors.Is(err, status.ErrMalformed) {
			t.Errorf("%s passes the check: %v", url, err)
		}
		if got, err := f.deliver(); len(got) != 0 || !errors.Is(err, dispatch.ErrRefused) {
			t.Errorf("%s: %d requests, %v", url, len(got), err)
		}
	}
	goodAt, otherAt := good.Listener.Addr().String(), other.Listener.Addr().String()
	for _, url := range []string{
		other.URL, "https://" + goodAt, "ftp://" + goodAt, goodAt, "", "http://" + goodAt + "@" + otherAt,
		"http://u:hush@" + goodAt, other.URL + "#" + goodAt, other.URL + "/" + good.URL, good.URL + "/" + strings.Repeat("x", urlBytesMax),
	} {
		refused(url)
	}
	f.job.Item.To, f.behind = good.URL, errors.New("no quorum")
	if got, err := f.deliver(); len(got) != 0 || err == nil || errors.Is(err, dispatch.ErrRefused) {
		t.Errorf("a node without a quorum must wait: %d requests, %v", len(got), err)
	}
	f.behind = nil
	must(t, f.sink.Check(t.Context(), f.job.Item.To))
	must(t, f.hosts.Remove(t.Context(), ann, goodAt))
	refused(good.URL)
	if err := f.hosts.Remove(t.Context(), ann, goodAt); !errors.Is(err, status.ErrNotFound) {
		t.Errorf("a second removal: %v", err)
	}
}

func TestAProxyIsAskedOnlyForAllowedHosts(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	good, other, proxy := f.allowed(http.NotFound), f.listen(nil), f.listen(nil)
	other.Start()
	proxy.Start()
	f.sink.cfg.Proxy = func(*http.Request) (*url.URL, error) { return url.Parse(proxy.URL) }
	if got, err := f.deliver(); err != nil || len(got) != 1 || "http://"+got[0].host != good.URL {
		t.Errorf("an allowed host: %v, %v", got, err)
	}
	for _, f.job.Item.To = range []string{other.URL, proxy.URL} {
		if got, err := f.deliver(); err == nil || len(got) > 0 {
			t.Errorf("%s is not allowed: %v, %v", f.job.Item.To, got, err)
		}
	}
}

func TestAnswers(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	elsewhere := f.allowed(nil)
	for code, refused := range map[int]bool{301: true, 302: true, 303: true, 307: true, 308: true, 401: true, 500: true, 429: false, 503: false} {
		f.allowed(func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, elsewhere.URL+"/hush", code) })
		if got, err := f.deliver(); len(got) != 1 || err == nil || errors.Is(err, dispatch.ErrRefused) != refused {
			t.Errorf("%d: %d requests, %v", code, len(got), err)
		}
	}
	f.allowed(func(w http.ResponseWriter, r *http.Request) {
		for r.Context().Err() == nil {
			w.Write(make([]byte, 1<<16))
		}
	})
	if _, err := f.deliver(); err != nil {
		t.Errorf("an endless body: %v", err)
	}
	for name, answer := range map[string]string{"no HTTP": "hush hush\r\n\r\n", "a long header": "HTTP/1.1 200 OK\r\nX: " + strings.Repeat("x", 2*answerHeaderBytesMax) + "\r\n\r\n"} {
		f.allowed(func(w http.ResponseWriter, _ *http.Request) {
			conn, _, _ := http.NewResponseController(w).Hijack()
			io.WriteString(conn, answer)
			conn.Close()
		})
		if _, err := f.deliver(); err == nil {
			t.Errorf("%s counts as delivered", name)
		}
	}
}

func TestTheCertificateIsChecked(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	server := f.listen(nil)
	server.StartTLS()
	f.job.Item.To = server.URL
	for _, ca := range []string{"", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))} {
		_, err := f.hosts.Allow(t.Context(), ann, AllowRequest{Host: server.Listener.Addr().String(), CA: ca})
		must(t, err)
		if got, err := f.deliver(); (err == nil) != (ca != "") || (len(got) == 1) != (ca != "") {
			t.Errorf("with %d bytes of CA: %d requests, %v", len(ca), len(got), err)
		}
	}
}

func TestAHostIsStoredAsTheGolden(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	golden, err := os.ReadFile("testdata/host-1.json")
	must(t, err)
	host, err := f.hosts.Allow(t.Context(), ann, AllowRequest{Host: " HTTPS://127.0.0.1:08443/hook "})
	must(t, err)
	stored, err := f.cat.Setting(setting.WebhookHost.Key("127.0.0.1:8443").Name())
	if err != nil || !bytes.Equal(stored, bytes.TrimSpace(golden)) {
		t.Errorf("stored as %s, %v", stored, err)
	}
	for _, req := range []AllowRequest{{}, {Host: "*"}, {Host: "127.0.0.1:0"}, {Host: "127.0.0.1:70000"}, {Host: "127.0.0.1", CA: "text"}} {
		if _, err := f.hosts.Allow(t.Context(), ann, req); !errors.Is(err, status.ErrMalformed) {
			t.Errorf("%+v: %v", req, err)
		}
	}
	if list, err := f.hosts.List(t.Context()); err != nil || len(list) != 1 || list[0] != host.Host {
		t.Errorf("the list is %v, %v", list, err)
	}
	if host.Secret != "whsec_"+base64.StdEncoding.EncodeToString(key) {
		t.Errorf("the secret is %q", host.Secret)
	}
	f.hosts.cfg.Rand = rand.Reader
	for _, renew := range []bool{false, true} {
		again, err := f.hosts.Allow(t.Context(), ann, AllowRequest{Host: host.Host.Host, NewSecret: renew})
		now, _ := f.cat.Setting(setting.WebhookHost.Key("127.0.0.1:8443").Name())
		if err != nil || (again.Secret != "") != renew || bytes.Equal(now, stored) == renew {
			t.Errorf("allowed again with NewSecret %t: %+v, %v", renew, again, err)
		}
	}
}

// FuzzHost only parses. An accepted host must have one spelling.
func FuzzHost(f *testing.F) {
	f.Add("127.0.0.1:8443")
	f.Add("http://[::1]/hook")
	f.Fuzz(func(t *testing.T, text string) {
		if o, err := parseHost(text); err == nil {
			if again, err := parseHost(o.String()); err != nil || again != o {
				t.Errorf("%q is %v, and then %v, %v", text, o, again, err)
			}
		}
	})
}
