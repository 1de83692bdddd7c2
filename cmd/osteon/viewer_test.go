//go:build full

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"image"
	_ "image/png" // the screenshot
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"osteon/cmd/osteon/devring"
)

var viewerShot = flag.String("viewer.shot", "", "where TestForeignClients writes what its viewer shows")

// viewerConfig points the viewer at the DICOMweb service beside it.
const viewerConfig = `window.config = {
  routerBasename: null, showStudyList: true, extensions: [], modes: [], maxNumberOfWebWorkers: 2, defaultDataSourceName: 'ring',
  investigationalUseDialog: { option: 'never' }, disableTour: true,
  dataSources: [{
    namespace: '@ohif/extension-default.dataSourcesModule.dicomweb', sourceName: 'ring',
    configuration: {
      friendlyName: 'ring', name: 'ring', wadoUriRoot: '/dicom-web', qidoRoot: '/dicom-web', wadoRoot: '/dicom-web',
      qidoSupportsIncludeField: true, imageRendering: 'wadors', thumbnailRendering: 'wadors', enableStudyLazyLoad: true,
      supportsFuzzyMatching: true, supportsWildcard: true, bulkDataURI: { enabled: true },
    },
  }],
};`

// viewer opens a study in OHIF, in headless Chromium, where the node that received it is dead, and wants its slices on the screen. Each request goes to
// another of the nodes that are left.
func (f *foreign) viewer(samples []devring.Sample) {
	t := f.t
	receiver := f.next()
	study := ""
	for _, s := range samples {
		if strings.HasPrefix(filepath.Base(s.Path), "mr-epi-") {
			in, err := fileInstance(s.Path)
			if err != nil {
				t.Fatal(err)
			}
			f.mustStore(receiver, in)
			study = s.Study
		}
	}
	f.awaitApplied(f.nodes...)
	f.kill(receiver)

	var requests, frames atomic.Int64
	live := slices.DeleteFunc(slices.Clone(f.nodes), func(n *testNode) bool { return n == receiver })
	service := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: live[int(requests.Add(1))%len(live)].HTTP})
			r.Out.Host = r.In.Host
		},
		ModifyResponse: func(response *http.Response) error {
			if response.StatusCode >= 400 {
				t.Errorf("the viewer asked for %s and got %s", response.Request.URL, response.Status)
			}
			if strings.Contains(response.Request.URL.Path, "/frames/") {
				frames.Add(1)
			}
			return nil
		},
	}
	dist := filepath.Join(f.js, "viewer", "package", "dist")
	pages := http.FileServer(http.Dir(dist))
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		switch {
		case strings.HasPrefix(q.URL.Path, "/dicom-web/"):
			service.ServeHTTP(w, q)
		case q.URL.Path == "/app-config.js":
			w.Header().Set("Content-Type", "text/javascript")
			w.Write([]byte(viewerConfig))
		case filepath.Ext(q.URL.Path) == "": // every route of the application is its one page
			http.ServeFile(w, q, filepath.Join(dist, "index.html"))
		default:
			pages.ServeHTTP(w, q)
		}
	}))
	t.Cleanup(site.Close)

	look := f.browse(site.URL + "/viewer?StudyInstanceUIDs=" + study)
	var shot []byte
	defer func() {
		if *viewerShot != "" {
			if err := os.WriteFile(*viewerShot, shot, 0o600); err != nil {
				t.Error(err)
			}
		}
	}()
	f.eventually("slices are on the screen (make viewer shows it)", func() bool {
		shot = look()
		return frames.Load() >= 6 && grayShare(t, shot) > 0.05
	})
}

// browse opens a page in headless Chromium until the end of the test; look takes a picture of it.
func (f *foreign) browse(page string) (look func() []byte) {
	t := f.t
	dir := chromium(t, page, "--use-angle=swiftshader", "--enable-unsafe-swiftshader", "--ignore-gpu-blocklist",
		"--disable-quic", "--window-size=800,600", "--remote-debugging-port=0")
	var pages []struct{ Type, WebSocketDebuggerURL string }
	f.eventually("Chromium has the page", func() bool {
		port, _, _ := strings.Cut(readText(filepath.Join(dir, "DevToolsActivePort")), "\n")
		response, err := http.Get("http://127.0.0.1:" + port + "/json/list")
		if err != nil {
			return false
		}
		defer response.Body.Close()
		return json.NewDecoder(response.Body).Decode(&pages) == nil && len(pages) > 0 && pages[0].Type == "page"
	})
	ctx, cancel := context.WithTimeout(t.Context(), 2*ringPatience)
	t.Cleanup(cancel)
	conn, _, err := websocket.Dial(ctx, pages[0].WebSocketDebuggerURL, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.CloseNow() })
	conn.SetReadLimit(64 << 20)
	return func() []byte {
		var answer struct{ Result struct{ Data []byte } }
		err := wsjson.Write(ctx, conn, map[string]any{"id": 1, "method": "Page.captureScreenshot"})
		if err == nil {
			err = wsjson.Read(ctx, conn, &answer)
		}
		if err != nil {
			t.Fatalf("a picture of the page: %v", err)
		}
		return answer.Result.Data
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

func readText(path string) string {
	text, _ := os.ReadFile(path)
	return string(text)
}

// grayShare returns how much of a picture is neither black, nor white, nor coloured: what a slice consists of and the viewer's own page does not.
func grayShare(t *testing.T, picture []byte) float64 {
	t.Helper()
	shot, _, err := image.Decode(bytes.NewReader(picture))
	if err != nil {
		t.Fatal(err)
	}
	gray, all := 0, shot.Bounds()
	for y := all.Min.Y; y < all.Max.Y; y++ {
		for x := all.Min.X; x < all.Max.X; x++ {
			r, g, b, _ := shot.At(x, y).RGBA()
			if r == g && g == b && r > 0x1800 && r < 0xF000 {
				gray++
			}
		}
	}
	return float64(gray) / float64(all.Dx()*all.Dy())
}
