package save

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/csv"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/export"
	"osteon/dicomsvc/ingest"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
)

var officer = catalog.Principal{Kind: catalog.PrincipalPerson, Name: "admin socket"}

// A world is a simulated ring and a real folder. It is also the Source, as the admin API would be.
type world struct {
	*testing.T
	ring    *nodetest.Ring
	archive *dicomsvc.Archive
	exports *export.Service
	dir     string
	request export.Request

	life      string
	downloads []string
	revisions int
	// beforeDownload, if not nil, may fail a download.
	beforeDownload func(study string) error
	problems       string
}

func inWorld(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, dir: filepath.Join(t.TempDir(), "out"), request: export.Request{Format: export.Files}, life: "first"}
		w.found(1)
		defer func() { w.ring.Close() }()
		test(w)
	})
}

func (w *world) found(seed uint64) {
	w.ring = nodetest.New(w.T, nodetest.Config{Seed: seed})
	w.ring.Found("a1", "a")
	w.ring.AwaitReady()
	w.use("a1")
}

// use makes a node the one that stores and exports.
func (w *world) use(node string) {
	w.archive = w.ring.Node(node).Node().Archive()
	alone := func(_ context.Context, p catalog.PatientKey) ([]catalog.PatientKey, error) {
		return []catalog.PatientKey{p}, nil
	}
	w.exports = export.New(export.Config{Query: w.archive.Queries(), Retrieve: w.archive.Retrieval(), Linked: alone, Now: time.Now})
}

func (w *world) twoSites() {
	w.ring.Join("b1", "b")
	w.ring.Join("b2", "b")
	w.ring.Join("a2", "a")
	w.ring.Join("a3", "a")
	w.ring.AwaitReady()
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// store stores the image STUDY.1.NUMBER. who is "ID NAME BIRTHDATE", and may end with the sender's issuer.
func (w *world) store(study string, number int, who string) {
	w.Helper()
	w.put(study, number, who)
	w.must(w.archive.Backlog().AwaitStudy(w.Context(), study))
}

// put is store without the wait for the catalog.
func (w *world) put(study string, number int, who string) {
	w.Helper()
	p := append(strings.Fields(who), "")
	data, err := dicom.ItemWith(dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.2", dicom.SOPInstanceUID, fmt.Sprint(study, ".1.", number),
		dicom.PatientID, p[0], dicom.PatientName, p[1], dicom.PatientBirthDate, p[2], dicom.InstanceNumber, fmt.Sprint(number),
		dicom.StudyInstanceUID, study, dicom.SeriesInstanceUID, study+".1").Encode(nil, dicom.ExplicitVRLittleEndian)
	w.must(err)
	_, err = w.archive.Put(w.Context(), ingest.PutRequest{Principal: officer, Issuer: p[3], TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(data)})
	w.must(err)
}

func (w *world) move(study, id, name string) {
	w.Helper()
	d := curate.Decision{Kind: catalog.MoveStudy, Study: study, To: catalog.PatientKey{ID: id}, Why: "test", New: true, Values: map[string]string{"PatientName": name}}
	_, err := w.archive.Curation().Correct(w.Context(), officer, d)
	w.must(err)
}

func (w *world) reject(study string, instances ...string) {
	w.Helper()
	w.must(w.archive.Curation().Reject(w.Context(), officer, curate.Removal{Study: study, Instances: instances}, "113037"))
}

func (w *world) delete(study string) {
	w.Helper()
	w.must(w.archive.Curation().Delete(w.Context(), officer, curate.Removal{Study: study}, "test", true))
}

func (w *world) Download(ctx context.Context, r export.Request) (io.ReadCloser, error) {
	if w.beforeDownload != nil {
		if err := w.beforeDownload(r.Study); err != nil {
			return nil, err
		}
	}
	w.downloads = append(w.downloads, r.Study)
	var out bytes.Buffer
	return io.NopCloser(&out), w.exports.Write(ctx, officer, r, &out, nil)
}

func (w *world) Revision(ctx context.Context, r export.Request) (export.Revision, error) {
	w.revisions++
	return w.exports.Revision(ctx, officer, r)
}

func (w *world) ExportPosition(ctx context.Context) (export.Position, error) {
	at, err := w.archive.Queries().Position(ctx, officer)
	return export.Position{Position: at, Life: w.life}, err
}

func (w *world) ExportList(ctx context.Context, profile, after string, since uint64) ([]export.Listed, error) {
	return w.exports.List(ctx, profile, after, 2, since)
}

func (w *world) try() (Report, error) {
	w.downloads, w.revisions, w.problems = nil, 0, ""
	return All(w.Context(), w, w.request, w.dir, func(study, problem string) { w.problems += study + ": " + problem + "\n" })
}

// export wants a run to have a number of flaws, and to download these studies alone.
func (w *world) export(flaws int, downloads ...string) Report {
	w.Helper()
	r, err := w.try()
	w.must(err)
	if len(r.Flaws()) != flaws || !slices.Equal(w.downloads, downloads) {
		w.Fatalf("the export fetched %q and has the flaws %q; want %q and %d\n%s", w.downloads, r.Flaws(), downloads, flaws, w.problems)
	}
	for _, row := range w.rows()[1:] {
		if content := w.read(row[0]); row[3] != fmt.Sprint(len(content)) || row[4] != fmt.Sprintf("%x", sha256.Sum256([]byte(content))) {
			w.Errorf("the manifest does not describe its file: %q", row)
		}
	}
	return r
}

func (w *world) rows() [][]string {
	w.Helper()
	rows, err := csv.NewReader(strings.NewReader(w.read(manifestName))).ReadAll()
	w.must(err)
	return rows
}

func (w *world) read(name string) string {
	w.Helper()
	content, err := os.ReadFile(filepath.Join(w.dir, name))
	w.must(err)
	return string(content)
}

func (w *world) write(name, content string) {
	w.Helper()
	w.must(os.MkdirAll(filepath.Dir(filepath.Join(w.dir, name)), 0o700))
	w.must(os.WriteFile(filepath.Join(w.dir, name), []byte(content), 0o600))
}

// wantFiles wants these files in the folder, apart from the manifest and the state, and no empty directory.
func (w *world) wantFiles(want string) {
	w.Helper()
	var got []string
	w.must(fs.WalkDir(os.DirFS(w.dir), ".", func(name string, d fs.DirEntry, err error) error {
		if below, _ := os.ReadDir(filepath.Join(w.dir, name)); err == nil && name != manifestName && name != stateName && (!d.IsDir() || len(below) == 0) {
			got = append(got, strings.Replace(name, "0000000", "", 1))
		}
		return err
	}))
	if !slices.Equal(got, strings.Fields(want)) {
		w.Fatalf("the folder has %q, want %s", got, want)
	}
}
