//go:build full

package bucket

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
)

// A server with object lock deletes nothing before its time, and a later lock holds longer.
func TestObjectLock(t *testing.T) {
	weed, err := exec.LookPath("weed")
	if err != nil {
		weed, err = exec.LookPath("../../build/tools/bin/weed") // .ci/deps puts it there
	}
	if err != nil {
		t.Fatal("needs SeaweedFS for object lock: run make deps where micromamba is installed, or put its program weed on the PATH")
	}
	dir, port := t.TempDir(), freePort(t)
	server := exec.Command(weed, "server", "-dir="+dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-volume.max=8", "-master.volumeSizeLimitMB=64", "-s3",
		fmt.Sprint("-s3.port=", port), fmt.Sprint("-master.port=", freePort(t)), fmt.Sprint("-volume.port=", freePort(t)), fmt.Sprint("-filer.port=", freePort(t)))
	for _, part := range []string{"s3", "master", "volume", "filer"} { // else each takes its port plus 10,000, free or not
		server.Args = append(server.Args, fmt.Sprintf("-%s.port.grpc=%d", part, freePort(t)))
	}
	server.Env = append(os.Environ(), "AWS_ACCESS_KEY_ID=osteon", "AWS_SECRET_ACCESS_KEY=not a secret")
	var log bytes.Buffer
	server.Stdout, server.Stderr = &log, &log
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = server.Process.Kill() // its directory goes with the test
		_ = server.Wait()
		if t.Failed() {
			t.Logf("server: %s", log.Bytes()[max(0, log.Len()-4000):])
		}
	}()
	b := openTest(t, fmt.Sprint("http://127.0.0.1:", port))
	client := b.store.(*s3).client
	for began := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		err := client.MakeBucket(t.Context(), "copies", minio.MakeBucketOptions{ObjectLocking: true})
		if err == nil {
			break
		}
		if time.Since(began) > time.Minute {
			t.Fatalf("the server makes no bucket: %v", err)
		}
	}
	conform(t, b)
	put := func(name string, until time.Time) {
		t.Helper()
		if err := b.Put(t.Context(), name, 6, strings.NewReader("locked"), until); err != nil {
			t.Fatal(err)
		}
	}
	put("shards/locked", time.Now().Add(time.Hour))
	if err := b.Retain(t.Context(), "shards/locked", time.Now().Add(time.Minute)); err != nil {
		t.Errorf("a lock for less time than there is: %v", err)
	}
	put("shards/free", time.Time{})
	if err := b.Retain(t.Context(), "shards/free", time.Now().Add(time.Hour)); err != nil {
		t.Errorf("lock later: %v", err)
	}
	for _, name := range []string{"shards/locked", "shards/free"} {
		if until, err := b.Locked(t.Context(), name); time.Until(until) < 50*time.Minute || time.Until(until) > time.Hour || err != nil {
			t.Errorf("%s is locked until %v, %v; want an hour", name, until, err)
		}
		if err := b.Remove(t.Context(), name); err == nil {
			t.Errorf("%s was deleted while it was locked", name)
		}
		if n, err := b.Size(t.Context(), name); n != 6 || err != nil {
			t.Errorf("%s after the attempt: %d bytes, %v", name, n, err)
		}
	}
	conformVersions(t, b)
	conformUploads(t, b)

	// A lock is renewed and reported by version, also behind a delete marker and an overwrite.
	ctx, hour := t.Context(), time.Now().Add(time.Hour)
	good, err := b.PutVersion(ctx, "shards/hidden", 6, strings.NewReader("locked"), hour)
	if err != nil {
		t.Fatal(err)
	}
	put("shards/hidden", time.Time{})
	deleteByName(t, b, "shards/hidden")
	good.Current = false
	for _, until := range []time.Time{hour.Add(time.Hour), hour} {
		if err := b.RetainVersion(ctx, good, until); err != nil {
			t.Errorf("lock the hidden version until %v: %v", until, err)
		}
	}
	if until, err := b.Locked(ctx, good.Name); until.Sub(hour).Round(time.Minute) != time.Hour || err != nil {
		t.Errorf("the hidden version is locked until %v, %v; want two hours", until, err)
	}
	next, err := b.RemoveUnlocked(ctx, good.Name, time.Now())
	left, lerr := b.Versions(ctx, good.Name)
	if next.Before(hour) || err != nil || lerr != nil || len(left) != 1 || !left[0].Is(good.ID, good.ETag) {
		t.Errorf("remove what is unlocked: next %v, %v; left %+v, %v; want only the locked version", next, err, left, lerr)
	}
}

func freePort(t *testing.T) int {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().(*net.TCPAddr).Port
}
