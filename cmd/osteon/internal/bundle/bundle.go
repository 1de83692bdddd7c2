// Package bundle writes the ZIP file of osteon doctor --bundle. Its door is [Write].
//
// A bundle is made of reports, and never of a node's files. Each report leaves out the fields that
// may name a patient. All text then passes one filter, which removes UIDs, the credentials and paths
// of URLs, and the secrets of the configuration.
package bundle

import (
	"archive/zip"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/node/config"
	"osteon/node/health"
)

// Sources are the input of Write.
type Sources struct {
	Now     time.Time
	Version any
	// Node is nil if the node did not answer.
	Node *health.Support
	// Config is nil for a remote node. FS, ConfigFaults and Log are not used then.
	Config       *config.Config
	ConfigFaults []string
	FS           vfs.FS
	Log          string
	// Missing says which parts could not be collected, and why.
	Missing []string
}

// Write writes the bundle, and returns the names of its files.
func Write(to io.Writer, s Sources) (files []string, err error) {
	w := writer{zip: zip.NewWriter(to), now: s.Now, filter: newFilter(s.Config)}
	w.addJSON("bundle.json", map[string]any{"format": 1, "created": s.Now, "version": s.Version, "missing": s.Missing})
	if n := s.Node; n != nil {
		w.addJSON("status.json", n.Status)
		w.addJSON("doctor.json", n.Checkup)
		w.addJSON("jobs.json", map[string]any{"long": n.Jobs, "background": n.Background})
		w.add("metrics.txt", w.filter.text(n.Metrics))
		w.add("goroutines.txt", w.filter.text(n.Goroutines))
	}
	if s.Config != nil {
		w.addJSON("config.json", describeConfig(*s.Config, s.ConfigFaults))
		w.addJSON("machine.json", describeMachine(s.FS, s.Config))
		if s.Log != "" {
			w.add("log.txt", w.filter.log(s.Log))
		}
	}
	return w.files, cmp.Or(w.err, w.zip.Close())
}

// A writer keeps its first error.
type writer struct {
	zip    *zip.Writer
	now    time.Time
	filter filter
	files  []string
	err    error
}

func (w *writer) add(name, filtered string) {
	f, err := w.zip.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: w.now})
	if err == nil {
		_, err = io.WriteString(f, filtered)
	}
	w.files, w.err = append(w.files, name), cmp.Or(w.err, err)
}

func (w *writer) addJSON(name string, value any) {
	var text strings.Builder
	e := json.NewEncoder(&text)
	e.SetIndent("", "  ")
	if err := e.Encode(value); err != nil {
		w.err = cmp.Or(w.err, fmt.Errorf("%s: %w", name, err))
	}
	w.add(name, w.filter.json(text.String()))
}
