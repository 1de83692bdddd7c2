package group_test

import (
	"errors"
	"flag"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"osteon/bench/internal/group"
	"osteon/dicomsvc/deid/project"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7/adt"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/share"
	"osteon/node"
	"osteon/node/config"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
)

func TestNodesServeAFilledRing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := nodetest.New(t, nodetest.Config{})
		defer r.Close()
		r.Found("a1", "a")
		r.Join("b1", "b")
		r.AwaitReady()
		a := group.New(300, time.Now())
		fill := func() error {
			cfg := group.Config{Archive: a}
			for _, n := range r.Nodes() {
				n.Stop()
				cfg.Nodes = append(cfg.Nodes, group.Node{Dir: n.Config().Dir, Env: n.Env()})
			}
			return group.Fill(t.Context(), cfg)
		}
		if err := fill(); err != nil {
			t.Fatal(err)
		}
		for _, n := range r.Nodes() {
			n.Start()
		}
		r.AwaitReady()
		scrubber := r.Node("a1").Node().Archive().Scrubber()
		scrubber.ScrubNow()
		time.Sleep(20 * time.Second)
		if s, err := scrubber.Status(); err != nil || s.Percent != 100 || s.Bad+s.Checked > 0 || s.Waiting > 0 {
			t.Errorf("scrub: %+v, %v; want a whole round without a shard", s, err)
		}
		for _, n := range r.Nodes() {
			checkServed(t, n.Node(), a)
		}
		for i := range 20 {
			if _, err := r.Node("a1").Node().Archive().Warmer().Warm(t.Context(), a.Study(i).UID); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(10 * time.Second)
		var log strings.Builder
		if err := r.WriteLog(&log); err != nil {
			t.Fatal(err)
		} else if n := strings.Count(log.String(), "study only partly cached"); n < 1 || n > len(r.Nodes()) {
			t.Errorf("the log has %d warnings about studies without shards, want at most one of each node", n)
		}
		if err := fill(); !errors.Is(err, catalog.ErrNotEmpty) {
			t.Errorf("a second fill: got %v, want ErrNotEmpty", err)
		}
	})
}

func checkServed(t *testing.T, n *node.Node, a group.Archive) {
	ctx, c, archive, by := t.Context(), n.Catalog(), n.Archive(), n.Member().System()
	count := func(what string, got, want int, err error) {
		t.Helper()
		if got != want || err != nil {
			t.Errorf("%s: got %d, %v; want %d", what, got, err, want)
		}
	}
	for i := range a.Patients {
		p, found := a.Patient(i), 0
		q := &catalog.Query{Level: catalog.LevelStudy, Keys: []catalog.Key{
			{Tag: dicom.PatientID, VR: dicom.VROf(dicom.PatientID), Values: []string{p.ID}},
		}}
		for m, err := range archive.Queries().Search(ctx, by, q) {
			if err == nil && m.Attributes.String(dicom.PatientName) == p.Name {
				found++
			}
		}
		count("studies of "+p.Name, found, p.Studies, nil)
	}
	counters, err := c.Counters(ctx, "", "")
	count("counted studies", int(counters.Groups[catalog.Group{}].Studies), a.Studies, err)

	packs, err := c.PacksAfter(ctx, [16]byte{}, 2*a.Studies)
	count("packs", len(packs), a.Studies, err)
	for _, p := range packs {
		if _, err := retrieve.PackKey(n.Member().Vault(), n.Member().Self().Ring, p); err != nil {
			t.Fatal(err)
		}
	}
	for i := range a.Pairs {
		one, other := a.Pair(i)
		if got, err := archive.Identities().Linked(ctx, one.Key()); !slices.Contains(got, other.Key()) {
			t.Errorf("pair %d: got %v, %v; want %v", i, got, err, other.Key())
		}
	}
	ordered := map[string]string{}
	for entry, err := range archive.Workflow().Worklist(ctx, by, nil, catalog.Extended{}) {
		if err != nil {
			t.Fatal(err)
		}
		ordered[entry.String(dicom.AccessionNumber)] = entry.String(dicom.StudyInstanceUID)
	}
	count("worklist entries", len(ordered), a.Orders, nil)
	for i := range a.Orders {
		if o := a.Order(i); ordered[o.Accession] != o.UID {
			t.Errorf("order %d: got study %q, want %s", i, ordered[o.Accession], o.UID)
		}
	}
	for state, want := range map[inbox.State]int{inbox.Applied: a.Messages - 1, inbox.Failed: 1} {
		entries, _, err := n.Hospital().Inbox().Log(ctx, by, inbox.Filter{State: state, Limit: inbox.PageMax})
		count("messages that are "+string(state), len(entries), want, err)
	}
	for i := range a.Messages {
		if m := a.Message(i); m.Type == "ADT^A08" && !m.Failed {
			got, _, err := adt.Namesakes(ctx, archive.Ring(), catalog.FoldedNames(m.Patient.Name)[0], a.Patients)
			if !slices.Contains(got, m.Patient.Key()) {
				t.Errorf("message %d: the registry has %v, %v; want %v", i, got, err, m.Patient.Key())
			}
		}
	}
	shares := share.New(share.Config{Archive: archive, Catalog: c, Projects: &project.Service{}, Now: time.Now})
	for i := range a.Links {
		if got, err := shares.List(ctx, by, a.Link(i).Study.UID); len(got) != 1 || got[0].State != share.Active {
			t.Errorf("link %d: got %+v, %v; want an active one", i, got, err)
		}
	}
	for i := range a.Remotes {
		pending, err := ledger.At(c.Reader).Pending(ctx, a.Remote(i).UID)
		count("entries of a remote study", len(pending), 1, err)
	}
}

var benchStudies = flag.Int("studies", 20_000, "size of the archive in BenchmarkFill")

// BenchmarkFill fills one node on the real disk. Run it with -benchtime 1x.
func BenchmarkFill(b *testing.B) {
	for b.Loop() {
		cfg := config.Config{Dir: b.TempDir()}
		cfg.Link.Listen, cfg.Link.Bulk = "127.0.0.1:0", "quic"
		_, err := node.Init(b.Context(), cfg, config.Env{}, node.InitRequest{RingName: "group", NodeName: "a1", Site: "a"})
		if err != nil {
			b.Fatal(err)
		}
		var before, after syscall.Rusage
		var bytes int64
		err = errors.Join(
			syscall.Getrusage(syscall.RUSAGE_SELF, &before),
			group.Fill(b.Context(), group.Config{Archive: group.New(*benchStudies, time.Now()), Nodes: []group.Node{{Dir: cfg.Dir}}}),
			syscall.Getrusage(syscall.RUSAGE_SELF, &after),
			filepath.Walk(filepath.Join(cfg.Dir, "catalog"), func(_ string, info fs.FileInfo, err error) error {
				if err == nil {
					bytes += info.Size()
				}
				return err
			}))
		if err != nil {
			b.Fatal(err)
		}
		cpu := after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano()
		b.ReportMetric(float64(cpu)/1e3/float64(*benchStudies), "cpu-µs/study")
		b.ReportMetric(float64(bytes)/float64(*benchStudies), "B/study")
		b.ReportMetric(float64(after.Maxrss), "maxrss")
	}
}
