package share_test

import (
	"archive/zip"
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/deid/project"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomtest"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/share"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
)

var sender = catalog.Principal{Kind: catalog.PrincipalPerson, Name: "sender"}

// A door is the links of one simulated node.
type door struct {
	// by and device are who stores, unless a person imports.
	by     catalog.Principal
	device string
	*testing.T
	machine  *nodetest.Node
	projects *project.Service
	links    *share.Service
	handler  http.Handler
	issuer   string // of the objects that are stored next
}

// inRing runs a test with a ring that has one node at each site.
func inRing(t *testing.T, sites int, test func(*nodetest.Ring, []*door)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ring := nodetest.New(t, nodetest.Config{Seed: 27, LogLevel: slog.LevelDebug})
		defer ring.Close()
		ring.Found("a1", "a")
		if sites == 3 {
			ring.Join("b1", "b")
			ring.Join("c1", "c")
		}
		ring.AwaitReady()
		var doors []*door
		for _, machine := range ring.Nodes() {
			n, d := machine.Node(), &door{T: t, machine: machine}
			a := n.Archive()
			d.projects = project.New(project.Config{
				Catalog: n.Catalog(), Ring: a.Ring(), Guard: a.Guard(), Rand: rand.Reader, Codecs: func() pixel.Codecs { return pixel.Codecs{} },
			})
			d.links = share.New(share.Config{
				Archive: a, Catalog: n.Catalog(), Projects: d.projects, Now: time.Now, Rand: rand.Reader, Log: machine.Env().Log,
			})
			var err error
			d.handler, err = d.links.Handler(share.HandlerConfig{Page: http.NotFoundHandler()})
			d.must(err)
			doors = append(doors, d)
		}
		test(ring, doors)
	})
}

func (d *door) must(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}

// store stores a generated object as series and instance n of a study of one patient.
func (d *door) store(name, syntax, study, n, patient string, edits ...func(*dicom.Dataset)) (instancePath string) {
	d.Helper()
	file := dicomtest.Variant(d.T, name, syntax, func(set *dicom.Dataset) {
		set.SetStrings(dicom.StudyInstanceUID, study)
		set.SetStrings(dicom.SeriesInstanceUID, study+"."+n)
		set.SetStrings(dicom.SOPInstanceUID, study+"."+n+".1")
		set.SetStrings(dicom.PatientID, patient)
		set.SetStrings(dicom.StationName, "STATION")
		set.SetStrings(dicom.PatientName, patient+"^X")
		for _, edit := range edits {
			edit(set)
		}
	})
	const groupLength = 128 + 4 + 8
	body := file[groupLength+4+int(binary.LittleEndian.Uint32(file[groupLength:])):]
	a := d.machine.Node().Archive()
	_, err := a.Put(d.Context(), ingest.PutRequest{Principal: cmp.Or(d.by, sender), CallingAE: d.device, Issuer: d.issuer, TransferSyntaxUID: syntax, Body: bytes.NewReader(body)})
	d.must(err)
	d.must(a.Backlog().AwaitStudy(d.Context(), study))
	return "dicom-web/studies/" + study + "/series/" + study + "." + n + "/instances/" + study + "." + n + ".1"
}

func (d *door) storeCT(study, patient string) string {
	return d.store("ct-small.dcm", dicom.ExplicitVRLittleEndian, study, "1", patient)
}

// A browser holds one link.
type browser struct {
	share.NewLink
	secret  string
	accept  string // the default is */*
	has     string // sent as If-None-Match
	cookies []*http.Cookie
}

func (d *door) create(q share.Request) *browser {
	d.Helper()
	l, err := d.links.Create(d.Context(), sender, "https://images.test", q)
	d.must(err)
	_, secret, _ := strings.Cut(l.URL, "#")
	return &browser{NewLink: l, secret: secret}
}

func (d *door) ask(b *browser, method, path, body string) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(d.Context(), method, "https://images.test"+share.Path+b.ID+"/"+path, strings.NewReader(body))
	r.Header.Set("Accept", cmp.Or(b.accept, "*/*"))
	r.Header.Set("If-None-Match", b.has)
	for _, c := range b.cookies {
		r.AddCookie(c)
	}
	w := httptest.NewRecorder()
	d.handler.ServeHTTP(w, r)
	return w
}

// An answer is the JSON of open and link, or of a refusal.
type answer struct {
	Code         string
	AttemptsLeft int `json:"attempts_left"`
	Studies      []string
	HeldBack     int `json:"held_back"`
}

func (d *door) open(b *browser, pin string) (a answer) {
	w := d.ask(b, "POST", "open", `{"secret":"`+b.secret+`","pin":"`+pin+`"}`)
	if w.Code == http.StatusOK {
		b.cookies = w.Result().Cookies()
	}
	if err := json.Unmarshal(w.Body.Bytes(), &a); err != nil {
		d.Errorf("open: %v: %s", err, w.Body)
	}
	return a
}

func (d *door) get(b *browser, path string, want int) string {
	d.Helper()
	w := d.ask(b, "GET", path, "")
	if w.Code != want || w.Header().Get("Cache-Control") != "no-store" {
		d.Fatalf("GET %s: got %d, Cache-Control %q, %.300q; want %d and no-store", path, w.Code, w.Header().Get("Cache-Control"), w.Body, want)
	}
	return w.Body.String()
}

func (d *door) wantRefusal(b *browser, status int, code string) {
	d.Helper()
	if body := d.get(b, "dicom-web/studies", status); !strings.Contains(body, `"code":"`+code+`"`) {
		d.Errorf("got %s; want the code %s", body, code)
	}
}

func (d *door) unzip(body string) map[string][]byte {
	d.Helper()
	z, err := zip.NewReader(strings.NewReader(body), int64(len(body)))
	d.must(err)
	files := map[string][]byte{}
	for _, f := range z.File {
		r, err := f.Open()
		d.must(err)
		files[f.Name], err = io.ReadAll(r)
		d.must(err)
	}
	return files
}
