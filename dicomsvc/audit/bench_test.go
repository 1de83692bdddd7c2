package audit

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

var benchRecords = flag.Int("records", 100_000, "entries in the store of BenchmarkStore")

// BenchmarkStore lists pages of 1000 records from an encrypted store on disk, and verifies it. The
// store has six logs over six years, with 500 users, 10 entries for each study and 4 studies for
// each patient. Every tenth entry adds counts to a burst.
func BenchmarkStore(b *testing.B) {
	const logs, span = 6, 6 * 365 * 24 * time.Hour
	n, dir := *benchRecords, b.TempDir()
	fs := newVault(b, vfs.Default, dir).FS()
	s := openAt(b, fs, dir+"/audit")
	random := rand.New(rand.NewPCG(1, 2))
	subject := func() Subject {
		study := random.IntN(n/10 + 1)
		return Subject{fmt.Sprint("1.2.826.0.1.3680043.8.498.20200101.", study), fmt.Sprint("P", study/4), "HOSPITAL"}
	}
	user := func() string { return fmt.Sprint("user", random.IntN(500), "@hospital") }

	began := time.Now()
	for log := range logs {
		must(b, s.Begin(fmt.Sprint("node", log)))
		var r Record
		size := (n + log) / logs
		for i := range size {
			if i%10 == 9 {
				r.AddsTo = new(r.Index)
			} else {
				r = Record{
					Time: epoch.Add(span / time.Duration(size) * time.Duration(i)), Node: s.Own(), Site: "north", Kind: "person",
					User: user(), Session: "0123456789abcdef", From: "192.0.2.10", Door: "dicomweb", Action: "read",
					Operation: "WADO-RS", Subjects: []Subject{subject()}, Outcome: "success", Requests: 1, Instances: 1, Bytes: 1 << 19,
				}
			}
			var err error
			if r, err = s.Append(r); err == nil && i%50_000 == 0 {
				err = s.Sync(b.Context())
			}
			must(b, err)
		}
	}
	must(b, s.Sync(b.Context()))
	filled, bytes := time.Since(began), s.db.Metrics().Total().TablesSize
	must(b, s.Close())
	began = time.Now()
	s = openAt(b, fs, dir+"/audit") // with an empty cache
	fmt.Printf("%d entries written in %v, %d MB of tables, opened in %v\n", n, filled, bytes/1e6, time.Since(began))

	for _, query := range []struct {
		name   string
		filter func() Filter
	}{
		{"study", func() Filter { return Filter{Study: subject().Study} }},
		{"patient", func() Filter { return Filter{Patient: subject().Patient} }},
		{"user", func() Filter { return Filter{User: user()} }},
		{"since", func() Filter { return Filter{Since: epoch.Add(span - 7*24*time.Hour)} }},
	} {
		b.Run(query.name, func(b *testing.B) {
			found, worst := 0, time.Duration(0)
			for b.Loop() {
				began := time.Now()
				page, err := s.List(b.Context(), query.filter(), "", 1000)
				must(b, err)
				found, worst = found+len(page.Records), max(worst, time.Since(began))
			}
			if found == 0 {
				b.Fatal("no list had a record")
			}
			b.ReportMetric(float64(found)/float64(b.N), "records/op")
			b.ReportMetric(worst.Seconds()*1000, "worst-ms")
		})
	}
	b.Run("verify", func(b *testing.B) {
		for b.Loop() {
			intact(b, s, int64(n))
		}
	})
}

// BenchmarkOpen measures what an empty store costs a simulated node.
func BenchmarkOpen(b *testing.B) {
	b.ReportAllocs()
	for b.Loop() {
		s := Open(Config{FS: vfs.NewMem(), Dir: "audit"})
		must(b, s.Begin("a"))
		must(b, s.Close())
	}
}
