package node

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/ingest"
	"osteon/node/admin"
	"osteon/node/config"
)

// TestIssuerOfTheSite: a patient ID that comes without an issuer, over DIMSE or HTTP, is the site's, unless its AE has an issuer of its own.
func TestIssuerOfTheSite(t *testing.T) {
	t.Parallel()
	n, _ := registryNode(t, func(c *config.Config) { c.Issuer, c.AEs = "HOSPITAL", []config.AE{{Title: "LAB1", Issuer: "LAB"}} })
	encoded := func(study string) []byte {
		d := object(1)
		d.SetStrings(dicom.StudyInstanceUID, study)
		d.SetStrings(dicom.SeriesInstanceUID, study+".1")
		d.SetStrings(dicom.SOPInstanceUID, study+".1.1")
		data, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	class := object(1).String(dicom.SOPClassUID)
	send := func(title, study string) {
		t.Helper()
		conn, err := net.Dial("tcp", n.servers.DIMSEAddress())
		if err != nil {
			t.Fatal(err)
		}
		client, err := dimse.Dial(t.Context(), conn, dimse.ClientConfig{Association: dul.RequestorConfig{
			CallingAE: title, CalledAE: "OSTEON",
			Contexts: []dul.ProposedContext{{ID: 1, AbstractSyntax: class, TransferSyntaxes: []string{dicom.ExplicitVRLittleEndian}}},
		}})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		r, err := client.Store(t.Context(), dimse.StoreArgs{
			SOPClass: class, SOPInstance: study + ".1.1", Syntax: dicom.ExplicitVRLittleEndian, Data: bytes.NewReader(encoded(study)),
		})
		if err != nil || r.Status != dimse.StatusSuccess {
			t.Fatalf("store by %s: %04X, %v", title, r.Status, err)
		}
	}
	post := func(kind string, body []byte) {
		t.Helper()
		r, err := http.Post("http://"+n.servers.HTTPAddress()+"/dicom-web/studies", kind, bytes.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		if r.StatusCode != http.StatusOK {
			t.Fatalf("store as %s: %s", kind, r.Status)
		}
	}
	send("CT1", "2.25.11")
	send("LAB1", "2.25.12")
	post("application/dicom", append(dicom.AppendMeta(nil, class, "2.25.13.1.1", dicom.ExplicitVRLittleEndian, "2.25.9", "TEST", ""), encoded("2.25.13")...))
	post("application/dicom+json", fmt.Appendf(nil, `[{"00080016":{"vr":"UI","Value":[%q]},"00080018":{"vr":"UI","Value":["2.25.14.1.1"]},`+
		`"00100020":{"vr":"LO","Value":["P"]},"0020000D":{"vr":"UI","Value":["2.25.14"]},"0020000E":{"vr":"UI","Value":["2.25.14.1"]}}]`, class))
	for study, want := range map[string]string{"2.25.11": "HOSPITAL", "2.25.12": "LAB", "2.25.13": "HOSPITAL", "2.25.14": "HOSPITAL"} {
		if got, err := n.Archive().Backlog().Study(t.Context(), backlog.AboutStudy(study)); err != nil || got.PatientKey.Issuer != want {
			t.Errorf("study %s: issuer %q, %v; want %q", study, got.PatientKey.Issuer, err, want)
		}
	}
}

// TestTimezoneOfTheSite: times that were sent without an offset from UTC are those of the site, unless the node has a time zone of its own.
func TestTimezoneOfTheSite(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(*config.Config) {})
	d := object(1)
	d.SetStrings(dicom.StudyDate, "20260102")
	d.SetStrings(dicom.StudyTime, "120000")
	data, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := n.Archive().Put(t.Context(), ingest.PutRequest{TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(data)}); err != nil {
		t.Fatal(err)
	}
	want := func(what, hour string) {
		t.Helper()
		r, err := http.Get("http://" + n.servers.HTTPAddress() + "/dicom-web/studies?StudyInstanceUID=2.25.1&TimezoneOffsetFromUTC=%2B0000")
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		var found []map[string]struct{ Value []any }
		if err := json.NewDecoder(r.Body).Decode(&found); err != nil || len(found) != 1 || fmt.Sprint(found[0]["00080030"].Value) != "["+hour+"0000]" {
			t.Errorf("%s: got %v, %v, want %s o'clock", what, found, err, hour)
		}
	}
	want("no time zone", "12")
	if s, err := client.SetSiteTimezone(t.Context(), n.member.Self().Site, "Europe/Berlin"); err != nil || s.Timezone != "Europe/Berlin" || s.Site != n.member.Self().Site {
		t.Fatalf("got %+v, %v", s, err)
	}
	want("that of the site", "11")
	n.cfg.Search.Timezone = "Asia/Tokyo"
	want("its own", "03")
	n.cfg.Search.Timezone = ""
	if _, err := client.SetSiteTimezone(t.Context(), n.member.Self().Site, "Berlin"); !errors.Is(err, config.ErrUsage) {
		t.Errorf("a city for a time zone: %v", err)
	}
	if _, err := client.SetSiteTimezone(t.Context(), "nowhere", "Europe/Berlin"); !errors.Is(err, config.ErrNotFound) {
		t.Errorf("a site that is not there: %v", err)
	}
	if _, err := client.SetSiteTimezone(t.Context(), n.member.Self().Site, ""); err != nil {
		t.Fatal(err)
	}
	want("taken away", "12")
}

// TestAnswersOfANodeThatLags: a search at a node that does not know what the ring decided says so.
func TestAnswersOfANodeThatLags(t *testing.T) {
	t.Parallel()
	n, other := startPair(t)
	warned := func() bool {
		r, err := http.Get("http://" + n.servers.HTTPAddress() + "/dicom-web/studies")
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		if r.StatusCode != http.StatusOK {
			t.Fatal(r.Status)
		}
		return strings.HasPrefix(r.Header.Get("Warning"), "299 ")
	}
	if warned() {
		t.Error("a warning from a node that is ready and misses nothing")
	}
	other.end(t)
	n.end(t)
	n = startNode(t, other.cfg) // without the ring's only voter
	defer n.end(t)
	if !warned() {
		t.Error("the node has not caught up, and its answer does not say so")
	}
}

// registered finds the patterns by which handlers are registered.
var registered = regexp.MustCompile(`"(GET|POST|PUT|DELETE) (/[^"]*)"|mux\.Handle(?:Func)?\("()(/[^"]*)"`)

// TestB01EveryRouteAsksForAToken: whatever the node serves of patients is closed to who shows no token, or one of another role. The list is what the
// DICOMweb service says of itself, and for the rest every pattern in the sources of this package.
func TestB01EveryRouteAsksForAToken(t *testing.T) {
	t.Parallel()
	yes := true
	n, client := registryNode(t, func(c *config.Config) { c.HTTP.Auth = &yes })
	tokens := map[string]string{}
	for _, role := range []string{"read", "store", "admin"} {
		made, err := client.CreateHTTPToken(t.Context(), admin.HTTPTokenRequest{Name: role, Roles: []string{role}})
		if err != nil {
			t.Fatal(err)
		}
		tokens[role] = "Bearer " + made.Token
	}
	ask := func(method, path string, header ...string) *http.Response {
		t.Helper()
		request, err := http.NewRequest(method, "http://"+n.servers.HTTPAddress()+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		for i := 0; i < len(header); i += 2 {
			request.Header.Set(header[i], header[i+1])
		}
		r, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { r.Body.Close() })
		return r
	}
	answer := func(method, path string, header ...string) int {
		r := ask(method, path, header...)
		io.Copy(io.Discard, r.Body) // the connection is used again
		return r.StatusCode
	}
	var service struct {
		Application struct {
			Resources struct {
				Resource []struct {
					Path   string
					Method []struct{ Name string }
				}
			}
		}
	}
	if err := json.NewDecoder(ask("OPTIONS", "/dicom-web/", "Accept", "application/json").Body).Decode(&service); err != nil {
		t.Fatal(err)
	}
	routes := map[string][]string{"/dicom-web/nothing": {"GET"}, "/admin/": {"GET"}}
	named := regexp.MustCompile(`\{\w+\}`)
	for _, resource := range service.Application.Resources.Resource {
		for _, method := range resource.Method {
			path := "/dicom-web/" + named.ReplaceAllString(strings.Replace(resource.Path, "/bulkdata/{path}", "/bulkdata/7FE00010", 1), "1")
			routes[path] = append(routes[path], method.Name)
		}
	}
	sources, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	open := map[string]int{"/": 200, "/healthz": 200, "/readyz": 200, "/metrics": 200} // they name no patient
	for _, file := range sources {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, m := range registered.FindAllStringSubmatch(string(text), -1) {
			path := named.ReplaceAllString(m[2]+m[4], "1")
			if strings.HasPrefix(path, "/v1/") {
				path = "/admin" + path
			}
			if strings.HasPrefix(path, "/debug/") {
				open[path] = 404 // at the admin socket only
			}
			routes[path] = append(routes[path], cmp.Or(m[1], "GET"))
		}
	}
	for _, route := range n.api.Routes() {
		path := "/admin" + named.ReplaceAllString(route.Path, "1")
		routes[path] = append(routes[path], route.Method)
	}
	if len(routes) < 100 {
		t.Errorf("only %d routes", len(routes))
	}
	for path, methods := range routes {
		for _, method := range methods {
			if status := answer(method, path); status != cmp.Or(open[path], http.StatusUnauthorized) {
				t.Errorf("%s %s without a token: %d", method, path, status)
			}
			if open[path] != 0 || path == "/dicom-web/nothing" {
				continue
			}
			role := "read" // that the route takes
			switch {
			case strings.HasPrefix(path, "/admin/"), strings.HasSuffix(path, "/reject/1"), method == "DELETE" && strings.HasPrefix(path, "/dicom-web/studies/"):
				role = "admin"
			case method != "GET", path == "/dicom-web/subscribers/1":
				role = "store"
			}
			for _, has := range []string{"read", "store", "admin"} {
				status := answer(method, path, "Authorization", tokens[has])
				if refused := status == http.StatusForbidden; refused != (has != role && has != "admin") || status == http.StatusUnauthorized {
					t.Errorf("%s %s with the role %s: %d; it takes %s", method, path, has, status, role)
				}
			}
		}
	}
}

// TestLongPollIsAnswered: a request for changes waits where there are none, and has the next one when it comes.
func TestLongPollIsAnswered(t *testing.T) {
	t.Parallel()
	n, _ := registryNode(t, func(*config.Config) {})
	waits := make(chan struct{})
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{WroteRequest: func(httptrace.WroteRequestInfo) { close(waits) }})
	request, err := http.NewRequestWithContext(ctx, "GET", "http://"+n.servers.HTTPAddress()+"/changes?since=0&wait=60", nil)
	if err != nil {
		t.Fatal(err)
	}
	stored := make(chan error, 1)
	go func() { // ends with the request
		<-waits
		stored <- put(n.Node, 1)
	}()
	r, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	if err := <-stored; err != nil {
		t.Fatal(err)
	}
	var list struct {
		Changes []struct{ Kind, Study string }
	}
	if err := json.NewDecoder(r.Body).Decode(&list); err != nil || len(list.Changes) != 1 || list.Changes[0].Kind != "stored" || list.Changes[0].Study != "2.25.1" {
		t.Errorf("%s: %+v, %v; want the study that came while the request waited", r.Status, list, err)
	}
}
