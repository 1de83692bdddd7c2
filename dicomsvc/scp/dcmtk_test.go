//go:build full

package scp

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/ingest"
)

// storescp starts DCMTK's receiver, which writes what it gets bit for bit.
func (s *service) storescp(args ...string) (dir string) {
	s.t.Helper()
	path, err := exec.LookPath("storescp")
	if err != nil {
		s.t.Fatalf("storescp is needed (make deps): %v", err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		s.t.Fatal(err)
	}
	addr := l.Addr().String()
	l.Close()
	_, port, _ := net.SplitHostPort(addr)
	dir = s.t.TempDir()
	cmd := exec.Command(path, append(args, "-B", "-od", dir, port)...)
	cmd.Env = append(os.Environ(), "TCP_NODELAY=1")
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	wait(s.t, "storescp to listen", func() bool {
		c, err := net.Dial("tcp", addr)
		if err == nil {
			c.Close()
		}
		return err == nil
	})
	s.destination("STORESCP", addr)
	return dir
}

// files reads what a DCMTK tool wrote, by SOP Instance UID.
func files(t testing.TB, dir string) map[string]sample {
	t.Helper()
	names, _ := filepath.Glob(filepath.Join(dir, "*"))
	out := map[string]sample{}
	for _, name := range names {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		x := sample{path: name}.from(t, b)
		out[x.instance] = x
	}
	return out
}

// trim drops the padding of texts.
func trim(d *dicom.Dataset) {
	for i := range d.Elements {
		el := &d.Elements[i]
		if el.VR.IsString() {
			el.Value = bytes.TrimRight(el.Value, " \x00")
		}
		for _, item := range el.Items {
			trim(item)
		}
	}
}

// meaning is what DCMTK keeps of a data set: it drops trailing padding and blanks and chooses the lengths of
// sequences anew.
func (x sample) meaning(t testing.TB) []byte {
	t.Helper()
	scanner := dicom.NewScanner(bytes.NewReader(x.data), x.syntax, dicom.Limits{})
	if err := scanner.Rest(); err != nil {
		t.Fatal(err)
	}
	d := scanner.Dataset()
	trim(d)
	pixel := d.Get(dicom.PixelData)
	if pixel == nil || dicom.SyntaxOf(x.syntax).Deflated {
		d.Remove(dicom.PixelData)
		return encode(t, d, explicit)
	}
	at, n := pixel.Bulk.Offset, pixel.Bulk.Length
	if pixel.Bulk.Encapsulated {
		n = int64(bytes.LastIndex(x.data, []byte{0xfe, 0xff, 0xdd, 0xe0, 0, 0, 0, 0})) - at
	}
	d.Remove(dicom.PixelData)
	return append(encode(t, d, explicit), x.data[at:at+n]...)
}

// TestBehaviour33And37DCMTKMove moves real objects of every syntax that storescp takes, and then those that it
// takes only rewritten.
// Behaviours 33, 37.
func TestBehaviour33And37DCMTKMove(t *testing.T) {
	useRealSamples(t)
	s := start(t)
	stored := map[string]sample{}
	for _, x := range samples(t, "ct-small.dcm", "mr-implicit.dcm", "mr-bigendian.dcm", "mr-rle.dcm", "ct-jpeg2000.dcm", "us-multiframe-jpeg.dcm", "sr-basic.dcm", "sc-deflated.dcm") {
		if s.putBytes(x.data, x.syntax).Outcome == ingest.OutcomeStored {
			stored[x.instance] = x
		}
	}
	dir := s.storescp("+xa")
	for _, x := range stored {
		out := s.tool("movescu", "-v", "-S", "-aec", "OSTEON", "-aem", "STORESCP", "-k", "QueryRetrieveLevel=STUDY", "-k", "StudyInstanceUID="+x.study)
		if !strings.Contains(out, "Success") {
			t.Errorf("%s: %s", x.path, out)
		}
	}
	got := files(t, dir)
	if len(got) < len(stored)-1 {
		t.Errorf("%d files, want about %d", len(got), len(stored))
	}
	for _, x := range got {
		if want := stored[x.instance]; want.instance == "" || x.syntax == want.syntax && !bytes.Equal(x.meaning(t), want.meaning(t)) {
			t.Errorf("%s arrived different", x.path)
		}
	}
	host, port := s.hostPort()
	out, _ := dcmtk(t, "movescu", "-v", "-S", "-aec", "OSTEON", "-aem", "NOBODY", "-k", "QueryRetrieveLevel=STUDY", "-k", "StudyInstanceUID=1.2.3", host, port)
	if !strings.Contains(out, "MoveDestinationUnknown") {
		t.Errorf("unknown destination: %s", out)
	}
	// Only Implicit VR Little Endian: native ones come, rewritten, and DCMTK can read them.
	dir = s.storescp("+xi")
	for _, x := range stored {
		dcmtk(t, "movescu", "-S", "-aec", "OSTEON", "-aem", "STORESCP", "-k", "QueryRetrieveLevel=STUDY", "-k", "StudyInstanceUID="+x.study, host, port)
	}
	native := 0
	for _, x := range files(t, dir) {
		native++
		if x.syntax != implicit {
			t.Errorf("%s came in %s", x.path, x.syntax)
		}
		if out, err := dcmtk(t, "dcmdump", "-q", x.path); err != nil {
			t.Errorf("%s: %v %s", x.path, err, out)
		}
	}
	if native < 4 {
		t.Errorf("%d objects came rewritten", native)
	}
}

// Behaviour 13.
func TestBehaviour13DCMTKGet(t *testing.T) {
	useRealSamples(t)
	s := start(t)
	stored := map[string]sample{}
	for _, x := range samples(t, "ct-small.dcm", "mr-epi-001.dcm", "mr-epi-002.dcm", "mr-epi-003.dcm") {
		s.putBytes(x.data, x.syntax)
		stored[x.instance] = x
	}
	for _, x := range stored {
		dir := t.TempDir()
		s.tool("getscu", "-S", "-B", "-od", dir, "-aec", "OSTEON", "-k", "QueryRetrieveLevel=STUDY", "-k", "StudyInstanceUID="+x.study)
		got, ok := files(t, dir)[x.instance]
		if !ok || got.syntax == x.syntax && !bytes.Equal(got.meaning(t), x.meaning(t)) {
			t.Errorf("%s did not come back the same", x.path)
		}
	}
}

// dcmtk runs a DCMTK program, which must be installed.
func dcmtk(t testing.TB, name string, args ...string) (string, error) {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		t.Fatalf("%s is needed (make deps): %v", name, err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 60*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Env = append(os.Environ(), "TCP_NODELAY=1")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// tool is dcmtk for a program that has to succeed against the service.
func (s *service) tool(name string, args ...string) string {
	s.t.Helper()
	host, port := s.hostPort()
	out, err := dcmtk(s.t, name, append(args, host, port)...)
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", name, err, out)
	}
	return out
}

func (s *service) hostPort() (host, port string) {
	host, port, _ = net.SplitHostPort(s.addr)
	return host, port
}

func TestDCMTKFind(t *testing.T) {
	s := start(t)
	people(s)
	out := s.tool("findscu", "-S", "-aec", "OSTEON", "-k", "QueryRetrieveLevel=STUDY", "-k", "PatientName=smith*", "-k", "StudyInstanceUID", "-k", "NumberOfStudyRelatedInstances")
	if !strings.Contains(out, "[1.2.3") || !strings.Contains(out, "[2 ]") || strings.Count(out, "StudyInstanceUID") != 1 {
		t.Errorf("got %s", out)
	}
	out = s.tool("findscu", "-v", "-P", "-xi", "-aec", "OSTEON", "-k", "QueryRetrieveLevel=SERIES", "-k", "SeriesInstanceUID")
	if !strings.Contains(out, "DoesNotMatchSOPClass") {
		t.Errorf("a query without unique keys: %s", out)
	}
	for _, syntax := range []string{"-xe", "-xb", "-xi", "-xd"} {
		out := s.tool("findscu", "-S", syntax, "-aec", "OSTEON", "-k", "QueryRetrieveLevel=PATIENT", "-k", "PatientID")
		_ = out
		out = s.tool("findscu", "-P", syntax, "-aec", "OSTEON", "-k", "QueryRetrieveLevel=PATIENT", "-k", "PatientID=P3", "-k", "PatientName")
		if !strings.Contains(out, "SMITH^JOHN") {
			t.Errorf("%s: got %s", syntax, out)
		}
	}
}

// TestBehaviour18And42DCMTKStore: DCMTK matches the echoed UIDs, and sends without file meta information.
// Behaviours 18, 42.
func TestBehaviour18And42DCMTKStore(t *testing.T) {
	useRealSamples(t)
	s := start(t)
	var names []string
	for _, x := range samples(t, "ct-small.dcm", "mr-implicit.dcm", "mr-epi-001.dcm", "sr-basic.dcm") {
		names = append(names, x.path)
	}
	host, port := s.hostPort()
	if out, err := dcmtk(t, "storescu", append([]string{"-v", "-aec", "OSTEON", host, port}, names...)...); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if n := s.Stats().Stores.Load(); n != 4 {
		t.Errorf("%d stores, want 4", n)
	}
	// In the syntax of the file, also the compressed ones.
	dir := t.TempDir()
	for i, arg := range map[string]string{"mr-rle.dcm": "-xr", "us-multiframe-jpeg.dcm": "-xy", "mr-bigendian.dcm": "-xb", "sc-deflated.dcm": "-xd"} {
		b, err := os.ReadFile(samples(t, i)[0].path)
		if err != nil {
			t.Fatal(err)
		}
		file := filepath.Join(dir, i)
		if err := os.WriteFile(file, b, 0o600); err != nil {
			t.Fatal(err)
		}
		if out, err := dcmtk(t, "storescu", "-v", arg, "-aec", "OSTEON", host, port, file); err != nil {
			t.Errorf("%s: %v\n%s", i, err, out)
		}
		x := samples(t, i)[0]
		if s.stored(x.instance) == nil {
			t.Errorf("%s is not served", i)
		}
	}
}

// wlmscpfs starts DCMTK's worklist server over the same items and returns its address.
func wlmscpfs(t *testing.T, items []*dicom.Dataset) string {
	t.Helper()
	path, err := exec.LookPath("wlmscpfs")
	if err != nil {
		t.Fatalf("wlmscpfs is needed (make deps): %v", err)
	}
	dir := t.TempDir()
	at := filepath.Join(dir, "OSTEON")
	if err := os.Mkdir(at, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(at, "lockfile"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for i, item := range items {
		b, err := item.Encode(dicom.AppendMeta(nil, "1.2.276.0.7230010.3.1.0.1", fmt.Sprintf("1.2.%d", i+1), explicit, "1.2.3", "TEST", ""), explicit)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(at, fmt.Sprintf("%d.wl", i)), b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := l.Addr().String()
	l.Close()
	_, port, _ := net.SplitHostPort(address)
	cmd := exec.Command(path, "-dfp", dir, port)
	cmd.Env = append(os.Environ(), "TCP_NODELAY=1")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	wait(t, "wlmscpfs to listen", func() bool {
		c, err := net.Dial("tcp", address)
		if err == nil {
			c.Close()
		}
		return err == nil
	})
	return address
}

// TestWorklistAnswersAsDCMTKDoes: behaviour 40. The same items, asked the same questions, here and at DCMTK's wlmscpfs.
//
// Behaviours 40.
func TestWorklistAnswersAsDCMTKDoes(t *testing.T) {
	items := []*dicom.Dataset{
		workItem(1, "Doe^Jane", "CT", "CT1", "20260301", "081500"), workItem(2, "Doe^John", "CT", "CT2", "20260301", "101500"),
		workItem(3, "Smith^Ann", "MR", "MR1", "20260302", "081500"), workItem(4, "Smithers^Lou", "CT", "CT1", "20260303", "235959"),
	}
	s := start(t)
	for _, item := range items {
		if _, _, err := s.archive.PutWorklistItem(t.Context(), dicomsvc.Principal{Kind: dicomsvc.PrincipalAE, Name: "RIS"}, item); err != nil {
			t.Fatal(err)
		}
	}
	other := &service{t: t, addr: wlmscpfs(t, items)}
	worklist := []string{dimse.ModalityWorklistFind, explicit}
	for _, test := range []struct {
		name string
		id   *dicom.Dataset
		want int
	}{
		{"everything", workQuery(), 4},
		{"station and day", workQuery(dicom.ScheduledStationAETitle, "CT1", dicom.ScheduledProcedureStepStartDate, "20260301"), 1},
		{"range of days", workQuery(dicom.ScheduledProcedureStepStartDate, "20260302-20260303"), 2},
		{"until a day", workQuery(dicom.ScheduledProcedureStepStartDate, "-20260301"), 2},
		{"day and hours", workQuery(dicom.ScheduledProcedureStepStartDate, "20260301", dicom.ScheduledProcedureStepStartTime, "0900-1200"), 1},
		{"modality", workQuery(dicom.Modality, "MR"), 1},
		{"name with a wild card", workQuery(dicom.PatientName, "Smith*"), 2},
		{"patient ID", workQuery(dicom.PatientID, "P2"), 1},
		{"accession number", workQuery(dicom.AccessionNumber, "A3"), 1},
		{"two keys that exclude each other", workQuery(dicom.Modality, "MR", dicom.ScheduledStationAETitle, "CT1"), 0},
	} {
		got, want := answersOf(t, s.client(worklist), test.id), answersOf(t, other.client(worklist), test.id)
		if len(got) != test.want {
			t.Errorf("%s: %d answers, want %d", test.name, len(got), test.want)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got\n%q\nwhere wlmscpfs answers\n%q", test.name, got, want)
		}
	}
}

// TestDCMTKTakesStaleAnswers: findscu takes an answer that may be incomplete as it takes any other.
func TestDCMTKTakesStaleAnswers(t *testing.T) {
	s := start(t)
	people(s)
	for _, tt := range []struct {
		behind time.Duration
		says   bool
	}{{cluster.StaleAfter - 1, false}, {cluster.StaleAfter, true}, {math.MaxInt64, true}} {
		s.lag.Store(int64(tt.behind))
		out := s.tool("findscu", "-d", "-S", "-aec", "OSTEON", "-k", "QueryRetrieveLevel=STUDY", "-k", "PatientName=smith*", "-k", "StudyInstanceUID")
		if !strings.Contains(out, "[1.2.3") || !strings.Contains(out, "0x0000: Success") || strings.Contains(out, "may be incomplete") != tt.says {
			t.Errorf("%v behind: findscu got %s", tt.behind, out)
		}
	}
}
