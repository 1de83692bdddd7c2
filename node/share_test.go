package node

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"osteon/dicomsvc/share"
	"osteon/node/admin"
	"osteon/node/config"
)

// TestALinkReachesNothingButItsStudy tries every route of the API and of DICOMweb against another
// study, with the link's cookie and its secret, on both ports.
func TestALinkReachesNothingButItsStudy(t *testing.T) {
	t.Parallel()
	yes := true
	n, client := registryNode(t, func(c *config.Config) { c.HTTP.Auth, c.Share.Listen = &yes, "127.0.0.1:0" })
	northStudy.arrive(t, n)
	southStudy.arrive(t, n)
	north := roleToken(t, client, admin.HTTPTokenRequest{Name: "north", Roles: []string{"clinician"}, Issuers: []string{"NORTH"}})
	if code, text := askWith(t, n, north, "POST", "/api/v1/shares", `{"studies":["`+southStudy.uid+`"]}`); code != http.StatusNotFound {
		t.Errorf("a link beyond its creator's limits: %d %s", code, text)
	}
	var link share.NewLink
	_, text := askWith(t, n, north, "POST", "/api/v1/shares", `{"studies":["`+northStudy.uid+`"],"download":true}`)
	if err := json.Unmarshal([]byte(text), &link); err != nil || link.URL == "" {
		t.Fatalf("create a link: %v: %s", err, text)
	}
	colleague := roleToken(t, client, admin.HTTPTokenRequest{Name: "colleague", Roles: []string{"clinician"}})
	if _, text := askWith(t, n, colleague, "GET", "/api/v1/shares", ""); strings.Contains(text, link.ID) {
		t.Errorf("a colleague lists the link: %s", text)
	}
	if code, text := askWith(t, n, colleague, "DELETE", "/api/v1/shares/"+link.ID, ""); code != http.StatusNotFound {
		t.Errorf("a colleague revokes the link: %d %s", code, text)
	}

	at, _ := url.Parse(link.URL)
	ownPort, httpPort, prefix := "http://"+at.Host, "http://"+n.servers.HTTPAddress(), strings.TrimSuffix(at.Path, "/")
	var cookies []*http.Cookie
	ask := func(method, url, body string) (int, string) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		r.Header = http.Header{"Accept": {"*/*"}, "Content-Type": {"application/json"}, "Authorization": {"Bearer " + at.Fragment}}
		for _, c := range cookies {
			r.AddCookie(c)
		}
		answer, err := http.DefaultTransport.RoundTrip(r)
		if err != nil {
			t.Fatalf("%s %s: %v", method, url, err)
		}
		defer answer.Body.Close()
		cookies = append(cookies, answer.Cookies()...)
		text, _ := io.ReadAll(answer.Body)
		return answer.StatusCode, string(text)
	}
	ask("POST", ownPort+prefix+"/open", `{"secret":"`+at.Fragment+`"}`)
	for _, port := range []string{ownPort, httpPort} {
		if code, text := ask("GET", port+prefix+"/dicom-web/studies", ""); !northStudy.namedIn(text) || southStudy.namedIn(text) {
			t.Fatalf("search at %s: %d %s", port, code, text)
		}
		if code, text := ask("GET", port+prefix+"/", ""); code != http.StatusOK || !strings.Contains(text, "<script") {
			t.Errorf("the page at %s: %d %s", port, code, text)
		}
	}

	refused := func(method, path string, bases ...string) {
		t.Helper()
		for _, base := range bases {
			if code, text := ask(method, base+path, "{}"); code != 401 && code != 403 && code != 404 || southStudy.namedIn(text) {
				t.Errorf("%s %s: %d %.200s", method, base+path, code, text)
			}
		}
	}
	for _, route := range n.api.Routes() {
		path := pathParameter.ReplaceAllString(route.Path, southStudy.uid)
		if refused(route.Method, "/api"+path, ownPort, ownPort+prefix); route.Action != admin.Anyone {
			refused(route.Method, "/api"+path, httpPort)
		}
	}
	study := "/dicom-web/studies/" + southStudy.uid
	series := study + "/series/" + southStudy.uid + ".1"
	instance := series + "/instances/" + southStudy.uid + ".1.1"
	paths := []string{
		study + "/series", study + "/instances", study + "/series/count", series + "/instances",
		instance + "/frames/1", instance + "/frames/1/rendered", instance + "/bulkdata/7FE00010", instance + "/original",
		"/dicom-web/wado?requestType=WADO&studyUID=" + southStudy.uid, "/dicom-web/changes", "/dicom-web/workitems", "/dicom-web/mwlitems",
		"/dicom-web/modality-scheduled-procedure-steps", "/dicom-web/subscribers/WS1", "/fhir/ImagingStudy",
	}
	for _, level := range []string{study, series, instance} {
		for _, below := range []string{"", "/metadata", "/rendered", "/thumbnail", "/bulkdata", "/pixeldata", "/reject/113001%5EDCM"} {
			paths = append(paths, level+below)
		}
	}
	for _, path := range paths {
		refused("GET", path, ownPort, ownPort+prefix, httpPort, httpPort+prefix)
		for _, method := range []string{"POST", "PUT", "DELETE"} {
			refused(method, strings.ReplaceAll(path, southStudy.uid, northStudy.uid), ownPort, ownPort+prefix)
		}
	}
	for _, path := range []string{"/", "/metrics", "/readyz", "/console/app.js", "/api/v1/openapi.json", "/admin/v1/status", "/changes"} {
		refused("GET", path, ownPort)
	}

	if _, err := client.RevokeShare(t.Context(), link.ID); err != nil {
		t.Fatal(err)
	}
	if code, text := ask("GET", ownPort+prefix+"/zip", ""); code != http.StatusGone {
		t.Errorf("after the revocation: %d %.200s", code, text)
	}
}
