package main

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"osteon/cmd/internal/releasetest"
	"osteon/node/config"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
)

func TestKeepsReleasedRoutesAndMetrics(t *testing.T) {
	document, metrics := askNode(t)
	t.Run("openapi", func(t *testing.T) { surveyOpenAPI(t, document).Check(t, "openapi") })
	t.Run("metrics", func(t *testing.T) { surveyMetrics(metrics).Check(t, "metrics") })
	t.Run("complete", func(t *testing.T) {
		served := surveyMetrics(metrics)
		for _, name := range metricsInSource(t) {
			if served[name] == nil {
				t.Errorf("no record would hold %s: make the node of askNode serve it", name)
			}
		}
	})
}

// askNode returns the OpenAPI document and the metrics of a simulated node. The node has all that
// some metric depends on: a peer, both front ends, an off-ring copy and a codec program.
func askNode(t *testing.T) (document, metrics string) {
	codec := filepath.Join(t.TempDir(), "codec")
	if err := os.WriteFile(codec, []byte("#!/bin/sh\necho osteon-codec 1\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		ring := nodetest.New(t, nodetest.Config{Configure: func(_ string, cfg *config.Config) {
			cfg.DIMSE.Listen, cfg.HTTP.Listen = "127.0.0.1:11112", "127.0.0.1:8104" // simulated
			cfg.Codec.Path, cfg.Copy.To = codec, "/copy"
		}})
		defer ring.Close()
		n := ring.Found("a1", "a").Node()
		ring.Join("b1", "b")
		ring.AwaitReady()
		// A destination on hold gives the metrics of the queue a series.
		subscriber := catalog.PutAE{AE: catalog.AE{Title: "VNA", Addresses: []string{"vna.invalid:104"}, Notices: catalog.NoticeIAN}}
		if err := n.Member().Do(t.Context(), n.Member().System(), subscriber, catalog.PutSetting{Key: "queue/restored", Value: []byte("[]")}); err != nil {
			t.Fatal(err)
		}
		mux := http.NewServeMux()
		mux.Handle("/api/", n.Admin().API(nil, time.Now))
		n.Health().Routes(mux)
		get := func(path string) string {
			w := httptest.NewRecorder()
			mux.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
			if w.Code != http.StatusOK {
				t.Fatalf("GET %s: status %d: %s", path, w.Code, w.Body)
			}
			return w.Body.String()
		}
		time.Sleep(time.Minute) // virtual time, in which the node measures its disks
		document, metrics = get("/api/v1/openapi.json"), get("/metrics")
	})
	return document, metrics
}

var (
	metricType    = regexp.MustCompile(`(?m)^# TYPE (osteon_\w+) (\w+)$`)
	metricSample  = regexp.MustCompile(`(?m)^(osteon_\w+)\{(.*)\}`)
	metricLabel   = regexp.MustCompile(`(\w+)="([^"]*)"`)
	metricLiteral = regexp.MustCompile(`"(osteon_\w+)",\s+"`) // a name, followed by its help text
)

// fixedLabels have values that the program chooses, and that alert rules can therefore name.
var fixedLabels = []string{"check", "of", "setting", "survives"}

// surveyMetrics leaves out the metrics of the Go runtime and the process, which vary by system.
func surveyMetrics(text string) releasetest.Surface {
	s := releasetest.Surface{}
	for _, m := range metricType.FindAllStringSubmatch(text, -1) {
		s.Add(m[1], m[2])
	}
	for _, sample := range metricSample.FindAllStringSubmatch(text, -1) {
		for _, label := range metricLabel.FindAllStringSubmatch(sample[2], -1) {
			s.Add(sample[1], "label "+label[1])
			if slices.Contains(fixedLabels, label[1]) {
				s.Add(sample[1], label[1]+"="+label[2])
			}
		}
	}
	return s
}

// metricsInSource returns the metrics that the packages below node define.
func metricsInSource(t *testing.T) (names []string) {
	files, _ := filepath.Glob("../../node/*/*.go") // the pattern is valid
	for _, file := range files {
		if isTest, _ := filepath.Match("*_test.go", filepath.Base(file)); isTest {
			continue
		}
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range metricLiteral.FindAllSubmatch(source, -1) {
			names = append(names, string(m[1]))
		}
	}
	if len(names) < 100 {
		t.Errorf("the source defines only %d metrics: this test no longer sees them", len(names))
	}
	return names
}
