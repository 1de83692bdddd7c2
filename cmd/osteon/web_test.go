//go:build full

package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/dicomtest"
	"osteon/node/admin"
)

// webPage stores a file at one node and gives back the study as the other node has it.
const webPage = `<script>
(async () => {
  const [token, store, read, study] = %s, auth = {Authorization: 'Bearer ' + token};
  const call = async (...args) => { // QUIC gives up a handshake that a busy machine holds up
    for (let left = 5; ; left--)
      try { return await fetch(...args); } catch (e) { if (left === 0) throw e; }
  };
  try {
    const file = await (await fetch('/file')).blob();
    const stored = await call(store + '/studies', {method: 'POST', headers: {...auth, 'Content-Type': 'application/dicom'}, body: file});
    if (!stored.ok) throw 'STOW-RS: ' + stored.status;
    for (let found = []; found.length === 0; await new Promise(done => setTimeout(done, 50)))
      found = await (await call(read + '/studies?StudyInstanceUID=' + study, {headers: auth})).json();
    const got = await call(read + '/studies/' + study, {headers: {...auth, Accept: 'multipart/related; type="application/dicom"; transfer-syntax=*'}});
    await fetch('/', {method: 'POST', body: await got.blob()});
  } catch (e) {
    await fetch('/', {method: 'POST', body: 'the page: ' + e});
  }
})();
</script>`

// webSite serves the page to a browser, before the nodes that it calls are there.
type webSite struct {
	*httptest.Server
	page, file string
	said       chan []byte
}

func newWebSite(t *testing.T) *webSite {
	s := &webSite{said: make(chan []byte, 1)}
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodPost:
			body, _ := io.ReadAll(r.Body)
			s.said <- body
		case r.URL.Path == "/file":
			http.ServeFile(w, r, s.file)
		default:
			w.Header().Set("Content-Type", "text/html")
			io.WriteString(w, s.page)
		}
	}))
	t.Cleanup(s.Close)
	return s
}

// webVersions: what is stored at one node is found and retrieved at the other over each version of HTTP on the one port, with tokens: 1.1 and 2 by curl, 3 by a
// page of another origin in Chromium, which may use nothing else.
func webVersions(t *testing.T, r *testRing, keys authority, nodes [2]*served, site *webSite) {
	var token admin.NewHTTPToken
	must(t, &token, "token", "create", "--http", "--name", "web", "--role", "read,store", "--dir", nodes[0].Dir)
	roots := [2]string{"https://" + nodes[0].HTTP + "/dicom-web", "https://" + nodes[1].HTTP + "/dicom-web"}
	sample := func(name string) (path string, in instance) {
		path = dicomtest.File(t, name)
		in, err := fileInstance(path)
		if err != nil {
			t.Fatal(err)
		}
		return path, in
	}
	for version, name := range map[string]string{"1.1": "mr-implicit.dcm", "2": "sr-basic.dcm"} {
		curl := func(args ...string) []byte {
			t.Helper()
			cmd := exec.Command("curl", append([]string{"--http" + version, "-sS", "--fail-with-body", "--cacert", keys.file("hospital.pem"), "-H", "Authorization: Bearer " + token.Token,
				"-w", "%{stderr}%{http_version} %header{alt-svc}"}, args...)...)
			var told bytes.Buffer
			cmd.Stderr = &told
			out, err := cmd.Output()
			if err != nil || !strings.HasPrefix(told.String(), version+` h3=":`) {
				t.Fatalf("curl %v: %v\n%s\n%.1000s", args, err, told.String(), out)
			}
			return out
		}
		path, in := sample(name)
		curl("-H", "Content-Type: application/dicom", "--data-binary", "@"+path, roots[0]+"/studies")
		r.eventually("the other node finds the study", func() bool {
			return bytes.Contains(curl(roots[1]+"/studies?StudyInstanceUID="+in.study), []byte(in.study))
		})
		if got := curl("-H", `Accept: multipart/related; type="application/dicom"; transfer-syntax=*`, roots[1]+"/studies/"+in.study); !bytes.Contains(got, in.data) {
			t.Errorf("over HTTP/%s %d bytes came without the data set", version, len(got))
		}
	}

	path, in := sample("mr-epi-001.dcm")
	plan, _ := json.Marshal([]string{token.Token, roots[1], roots[0], in.study})
	site.file, site.page = path, fmt.Sprintf(webPage, plan)
	key := sha256.Sum256(keys.pair("osteon").Leaf.RawSubjectPublicKeyInfo)
	chromium(t, site.URL, "--disable-gpu", "--ignore-certificate-errors-spki-list="+base64.StdEncoding.EncodeToString(key[:]), "--origin-to-force-quic-on="+nodes[0].HTTP+","+nodes[1].HTTP)
	select {
	case got := <-site.said:
		if !bytes.Contains(got, in.data) {
			t.Errorf("over HTTP/3 %d bytes came without the data set: %.200q", len(got), got)
		}
	case <-time.After(ringPatience):
		t.Errorf("the page said nothing in %s", ringPatience)
	}
}

// chromium opens a page in headless Chromium until the end of the test and returns the browser's directory.
func chromium(t *testing.T, page string, options ...string) (dir string) {
	t.Helper()
	program, err := exec.LookPath("chromium")
	if err != nil {
		t.Fatalf("chromium is needed: run .ci/deps (apt-get install chromium): %v", err)
	}
	dir = t.TempDir()
	cmd := exec.Command(program, "--headless=new", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync", "--user-data-dir="+dir)
	if os.Geteuid() == 0 { // it does not start otherwise
		cmd.Args = append(cmd.Args, "--no-sandbox")
	}
	cmd.Args = append(append(cmd.Args, options...), page)
	cmd.WaitDelay = 5 * time.Second
	cmd.Env = append(os.Environ(), "TMPDIR="+dir) // it leaves files there when it is killed
	speaks(t, cmd)
	return dir
}
