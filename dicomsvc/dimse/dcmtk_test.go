//go:build full

package dimse

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dul"
)

func TestDCMTKEchoAndStore(t *testing.T) {
	a := &archive{}
	s := start(t, a)
	dcmtk(t, "1", "echoscu", s.target("-aec", "OSTEON")...)
	dir := t.TempDir()
	var want []string
	for i := range 3 {
		want = append(want, uidOf(i))
		part10(t, dir, uidOf(i), 64<<10)
	}
	dcmtk(t, "1", "storescu", append(s.target("-aec", "OSTEON", "+sd"), dir)...)
	dcmtk(t, "1", "dcmsend", append(s.target("-aec", "OSTEON", "+sd"), dir)...)
	dcmtk(t, "1", "storescu", append(s.target("-pdu", "4096", "+sd", "-xi"), dir)...)
	got := a.list()
	if len(got) != 9 {
		t.Fatalf("got %d objects", len(got))
	}
	for _, o := range got[:6] {
		if !strings.Contains(strings.Join(want, " "), o.uid) || o.class != ctStorage || !bytes.Equal(o.data, image(t, o.uid, 64<<10)) {
			t.Errorf("object %s differs", o.uid)
		}
	}
	released := &s.Stats().Released // counted once the peer has closed, which storescu does not wait for
	for late := time.Now().Add(10 * time.Second); released.Load() < 4 && time.Now().Before(late); {
		time.Sleep(time.Millisecond)
	}
	if n := released.Load(); n != 4 {
		t.Errorf("%d releases", n)
	}
}

func TestDCMTKQuery(t *testing.T) {
	a := &archive{}
	for i := range 5 {
		a.objects = append(a.objects, object{ctStorage, uidOf(i), ExplicitLittleEndian, image(t, uidOf(i), 32<<10), nil})
	}
	s := start(t, a)
	out := dcmtk(t, "1", "findscu", append([]string{"-v", "-S", "-aec", "OSTEON", "-k", "QueryRetrieveLevel=IMAGE", "-k", "SOPInstanceUID"}, s.target()...)...)
	if n := strings.Count(out, "Find Response"); n < 5 {
		t.Errorf("%d responses:\n%s", n, out)
	}
	out = dcmtk(t, "1", "findscu", append([]string{"-v", "-S", "--cancel", "2", "-k", "QueryRetrieveLevel=IMAGE"}, s.target()...)...)
	t.Logf("cancelled: %d bytes of output", len(out))
}

func TestDCMTKGet(t *testing.T) {
	a := &archive{}
	for i := range 5 {
		a.objects = append(a.objects, object{ctStorage, uidOf(i), ExplicitLittleEndian, image(t, uidOf(i), 512<<10), nil})
	}
	s := start(t, a)
	dir := t.TempDir()
	dcmtk(t, "1", "getscu", append([]string{"-S", "-B", "-od", dir, "-aec", "OSTEON", "-k", "QueryRetrieveLevel=STUDY", "-k", "StudyInstanceUID=" + studyUID}, s.target()...)...)
	files, _ := filepath.Glob(filepath.Join(dir, "*"))
	if len(files) != 5 {
		t.Fatalf("got %d files", len(files))
	}
	for _, name := range files {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		found := false
		for _, o := range a.objects {
			found = found || bytes.HasSuffix(b, o.data)
		}
		if !found {
			t.Errorf("%s does not end with a data set we sent", filepath.Base(name))
		}
	}
}

func TestDCMTKMove(t *testing.T) {
	path, err := exec.LookPath("storescp")
	if err != nil {
		t.Fatalf("storescp is needed (make deps): %v", err)
	}
	dir := t.TempDir()
	port := freePort(t)
	scp := exec.Command(path, "-B", "-od", dir, port)
	scp.Env = append(os.Environ(), "TCP_NODELAY=1")
	if err := scp.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { scp.Process.Kill(); scp.Wait() }()
	addr := net.JoinHostPort("127.0.0.1", port)
	wait(t, "storescp to listen", func() bool {
		c, err := net.Dial("tcp", addr)
		if err == nil {
			c.Close()
		}
		return err == nil
	})
	a := &archive{destination: func(ae string) (string, bool) { return addr, ae == "STORESCP" }}
	for i := range 5 {
		a.objects = append(a.objects, object{ctStorage, uidOf(i), ExplicitLittleEndian, image(t, uidOf(i), 512<<10), nil})
	}
	s := start(t, a)
	move := func(dest string) string {
		return dcmtk(t, "1", "movescu", append([]string{"-v", "-S", "-aec", "OSTEON", "-aem", dest, "-k", "QueryRetrieveLevel=STUDY", "-k", "StudyInstanceUID=" + studyUID}, s.target()...)...)
	}
	out := move("STORESCP")
	files, _ := filepath.Glob(filepath.Join(dir, "*"))
	if len(files) != 5 {
		t.Errorf("got %d files\n%s", len(files), out)
	}
	if _, err := exec.Command("movescu", append([]string{"-S", "-aem", "NOBODY", "-k", "QueryRetrieveLevel=STUDY"}, s.target()...)...).CombinedOutput(); err == nil {
		t.Log("movescu exits 0 for an unknown destination")
	}
}

func freePort(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	return port
}

// The client against DCMTK's storescp.
func TestDCMTKClientStores(t *testing.T) {
	path, err := exec.LookPath("storescp")
	if err != nil {
		t.Fatalf("storescp is needed (make deps): %v", err)
	}
	dir := t.TempDir()
	port := freePort(t)
	scp := exec.Command(path, "-B", "-od", dir, port)
	if err := scp.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { scp.Process.Kill(); scp.Wait() }()
	s := &service{addr: net.JoinHostPort("127.0.0.1", port)}
	wait(t, "storescp to listen", func() bool {
		c, err := net.Dial("tcp", s.addr)
		if err == nil {
			c.Close()
		}
		return err == nil
	})
	c := s.dial(t, s.dialConfig(VerificationClass, ctStorage))
	if err := c.Echo(t.Context()); err != nil {
		t.Fatal(err)
	}
	data := image(t, uidOf(1), 512<<10)
	res, err := c.Store(t.Context(), StoreArgs{SOPClass: ctStorage, SOPInstance: uidOf(1), Syntax: ExplicitLittleEndian, Data: bytes.NewReader(data)})
	if err != nil || res.Status != StatusSuccess {
		t.Fatalf("got %v, %v", res, err)
	}
	if err := c.Release(t.Context()); err != nil {
		t.Error(err)
	}
	files, _ := filepath.Glob(filepath.Join(dir, "*"))
	if len(files) != 1 {
		t.Fatalf("got %d files", len(files))
	}
	if b, err := os.ReadFile(files[0]); err != nil || !bytes.HasSuffix(b, data) {
		t.Errorf("the file does not end with our data set: %v", err)
	}
}

// BenchmarkDCMTKStore measures storescu into a discarding handler, with and
// without Nagle's algorithm at the sender.
func BenchmarkDCMTKStore(b *testing.B) {
	for _, env := range []string{"1", ""} {
		b.Run("TCP_NODELAY="+env, func(b *testing.B) {
			s := start(b, discard())
			dir := b.TempDir()
			for i := range 20 {
				part10(b, dir, uidOf(i), 512<<10)
			}
			const repeat = 20
			b.SetBytes(512 << 10 * 20 * repeat)
			for b.Loop() {
				began, before := time.Now(), s.Stats().Stores.Load()
				dcmtk(b, env, "storescu", append(s.target("--repeat", fmt.Sprint(repeat), "+sd"), dir)...)
				b.ReportMetric(float64(s.Stats().Stores.Load()-before)/time.Since(began).Seconds(), "inst/s")
			}
		})
	}
}

// part10 writes an image as a file.
func part10(t testing.TB, dir, uid string, n int) string {
	t.Helper()
	b := dicom.AppendMeta(nil, ctStorage, uid, ExplicitLittleEndian, dul.ImplementationClassUID, dul.ImplementationVersion, "TEST")
	name := filepath.Join(dir, uid+".dcm")
	if err := os.WriteFile(name, append(b, image(t, uid, n)...), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// dcmtk runs a DCMTK program, which must be installed.
func dcmtk(t testing.TB, env string, name string, args ...string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		t.Fatalf("%s is needed (make deps): %v", name, err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 60*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Env = append(os.Environ(), "TCP_NODELAY="+env)
	if env == "" {
		cmd.Env = nil
		for _, v := range os.Environ() {
			if !strings.HasPrefix(v, "TCP_NODELAY=") {
				cmd.Env = append(cmd.Env, v)
			}
		}
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
	return string(out)
}

func (s *service) target(args ...string) []string {
	host, port, _ := net.SplitHostPort(s.addr)
	return append(args, host, port)
}

// DCMTK asks for a positive response and goes on only when it gets one.
// Behaviour 15.
func TestBehaviour15DCMTK(t *testing.T) {
	a := &archive{}
	s := start(t, a, func(cfg *ServerConfig) {
		cfg.Verify = func(_ context.Context, r *dul.Request) ([]byte, error) {
			if string(r.User.Identity.Primary) != "someone" || string(r.User.Identity.Secondary) != "secret" {
				return nil, errors.New("not proven")
			}
			return nil, nil
		}
	})
	file := part10(t, t.TempDir(), uidOf(1), 1<<10)
	dcmtk(t, "1", "storescu", append(s.target("-usr", "someone", "-pwd", "secret", "-rsp"), file)...)
	if n := len(a.list()); n != 1 {
		t.Errorf("%d objects", n)
	}
	plain := start(t, a)
	dcmtk(t, "1", "storescu", append(plain.target("-usr", "someone", "-rsp"), file)...)
	if n := len(a.list()); n != 2 {
		t.Errorf("%d objects", n)
	}
}
