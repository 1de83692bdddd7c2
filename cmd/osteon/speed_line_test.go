//go:build full && long && linux

package main

import (
	"bytes"
	"compress/gzip"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"osteon/node/config"
)

// A frameServer is an archive with 100 real CT slices, at the far end of a line.
type frameServer struct {
	name, root string
	pid        int
}

const lineToken = "a-token-for-the-benchmark-of-lines-0123456789"

// BenchmarkFramesOnALine fetches the frames of a study, five at a time, from one node and from Orthanc.
// The slow lines have a round trip of 25 ms.
func BenchmarkFramesOnALine(b *testing.B) {
	for _, mbit := range []int{20, 100, 1000, 10_000} {
		b.Run(fmt.Sprint(mbit), func(b *testing.B) { benchmarkFrames(b, mbit) })
	}
}

func benchmarkFrames(b *testing.B, mbit int) {
	plan, source := seats(1, 1), realSlices(b)
	plan[0].configure = func(c *config.Config, h *host) {
		c.HTTP.Listen, c.HTTP.TLSCert, c.HTTP.Tokens = h.address+":8104", config.RingCertificate, []string{lineToken}
	}
	f := startFleet(b, plan)
	far, near, device := f.hosts(f.nodes...)[0], f.lan.attach(), "eth0"
	var slices []instance
	for sender := range 3 { // one sender for each series
		count := (100 + sender) / 3
		source.send(b, f.nodes[0], sender, count)
		for i := range count {
			slices = append(slices, source(sender, i))
		}
	}
	servers := []frameServer{{"osteon", "https://" + far.address + ":8104", f.nodes[0].PID}, startFarOrthanc(b, far, slices)}
	if mbit < 1000 {
		delayPackets(b, []*host{far, near}, 25*time.Millisecond/2)
		device = "far0"
	}
	far.must(b, "", "tc", "qdisc", "add", "dev", device, "root", "tbf", "rate", fmt.Sprint(mbit, "mbit"),
		"burst", fmt.Sprint(max(16, mbit/4), "kb"), "latency", "50ms")
	for _, row := range []struct {
		server         frameServer
		name, accepted string
	}{
		{servers[0], "plain", "identity"}, {servers[0], "browser", "gzip, deflate, br, zstd"}, {servers[0], "gzip", "gzip"},
		{servers[1], "browser", "gzip, deflate, br, zstd"},
	} {
		b.Run(row.server.name+"/"+row.name, func(b *testing.B) {
			cpu := func() float64 { return (&testRing{nodes: []*testNode{{PID: row.server.pid}}}).costs()[0].cpu }
			before, began := cpu(), time.Now()
			sent := fetchFrames(b, near, row.server.root, row.accepted, slices)
			b.ReportMetric(time.Since(began).Seconds(), "s")
			b.ReportMetric(float64(sent)/1e6, "MB")
			b.ReportMetric(cpu()-before, "CPU-s")
		})
	}
}

// fetchFrames decodes each answer, compares it with the slice, and returns the bytes of all bodies.
func fetchFrames(b *testing.B, from *host, root, accepted string, slices []instance) int64 {
	transport := &http.Transport{DialContext: from.dial, MaxIdleConnsPerHost: 5, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	defer transport.CloseIdleConnections()
	unpacker, _ := zstd.NewReader(nil)
	defer unpacker.Close()
	var next, sent atomic.Int64
	fetch := func(in instance) error {
		url := fmt.Sprintf("%s/dicom-web/studies/%s/series/%s/instances/%s/frames/1", root, in.study, in.series, in.uid)
		req, _ := http.NewRequestWithContext(b.Context(), http.MethodGet, url, nil)
		req.Header = http.Header{
			"Accept":          {`multipart/related; type="application/octet-stream"; transfer-syntax=*`},
			"Accept-Encoding": {accepted}, "Authorization": {"Bearer " + lineToken},
		}
		resp, err := transport.RoundTrip(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		sent.Add(int64(len(body)))
		switch resp.Header.Get("Content-Encoding") {
		case "zstd":
			body, err = unpacker.DecodeAll(body, nil)
		case "gzip":
			var z io.Reader
			if z, err = gzip.NewReader(bytes.NewReader(body)); err == nil {
				body, err = io.ReadAll(z)
			}
		}
		_, frame, _ := bytes.Cut(body, []byte("\r\n\r\n"))
		if err != nil || !bytes.HasPrefix(frame, in.data[len(in.data)-512*512*2:]) {
			return fmt.Errorf("%s with %d bytes, which are not the frame: %v", resp.Status, len(body), err)
		}
		return nil
	}
	var all sync.WaitGroup
	for range 5 {
		all.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(slices)); i = next.Add(1) - 1 {
				if err := fetch(slices[i]); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
	return sent.Load()
}

func startFarOrthanc(b *testing.B, h *host, slices []instance) frameServer {
	dir := b.TempDir()
	settings, _ := json.Marshal(map[string]any{
		"StorageDirectory": dir, "IndexDirectory": dir, "Plugins": []string{orthancWeb}, "DicomServerEnabled": false,
		"RemoteAccessAllowed": true, "AuthenticationEnabled": false, "HttpCompressionEnabled": true,
	})
	file, cmd := filepath.Join(dir, "orthanc.json"), exec.Command("Orthanc")
	cmd.Args = append(cmd.Args, file)
	if err := os.WriteFile(file, settings, 0o600); err != nil {
		b.Fatal(err)
	}
	if err := h.within(cmd.Start); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	client := h.client()
	defer client.CloseIdleConnections()
	for patience, left := newPatience(ringPatience), slices; len(left) > 0; {
		resp, err := client.Post("http://127.0.0.1:8042/instances", "application/dicom", bytes.NewReader(part10Of(left[0])))
		if err != nil && !patience.over() {
			time.Sleep(50 * time.Millisecond)
			continue
		}
		if err != nil || resp.Body.Close() != nil || resp.StatusCode != http.StatusOK {
			b.Fatalf("store in Orthanc: %v, %v", resp, err)
		}
		left = left[1:]
	}
	return frameServer{"orthanc", "http://" + h.address + ":8042", cmd.Process.Pid}
}
