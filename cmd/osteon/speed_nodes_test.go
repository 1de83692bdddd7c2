//go:build full && long

package main

import (
	"bytes"
	"fmt"
	"sync"
	"testing"
	"time"

	"osteon/dicomsvc/dicomtest/corpus"
	"osteon/dicomsvc/dimse"
)

// A slicesOf makes the instance of a number for a sender.
type slicesOf func(sender, number int) instance

// realSlices repeats the real CT series under new UIDs, as one study for each speedStudy slices.
func realSlices(b testing.TB) slicesOf {
	var series [][]instance
	for _, path := range corpus.RealCT(b) {
		in, err := fileInstance(path)
		if err != nil {
			b.Fatal(err)
		}
		if len(series) == 0 || series[len(series)-1][0].series != in.series {
			series = append(series, nil)
		}
		series[len(series)-1] = append(series[len(series)-1], in)
	}
	return func(sender, number int) instance {
		study := number / speedStudy
		files := series[(sender+study)%len(series)]
		in := files[number%len(files)]
		in.data = bytes.Clone(in.data)
		for level, uid := range []*string{&in.uid, &in.series, &in.study} {
			fresh := fmt.Sprintf("2.25.%d%d%0*d", level+1, sender, len(*uid)-7, []int{number, study, study}[level])
			head := in.data[:min(len(in.data), 32<<10)]
			copy(head, bytes.ReplaceAll(head, []byte(*uid), []byte(fresh)))
			*uid = fresh
		}
		return in
	}
}

// send stores count instances over one association, and returns the time spent in the stores.
func (source slicesOf) send(b testing.TB, n *testNode, sender, count int) (took time.Duration) {
	client, err := connect(b.Context(), n, contextFor(source(sender, 0)))
	if err != nil {
		b.Error(err)
		return 0
	}
	defer client.Close()
	for i := range count {
		in := source(sender, i)
		began := time.Now()
		response, err := client.Store(b.Context(), dimse.StoreArgs{SOPClass: in.class, SOPInstance: in.uid, Syntax: in.syntax, Data: bytes.NewReader(in.data)})
		if err != nil || response.Status != dimse.StatusSuccess {
			b.Errorf("store: %+v, %v", response, err)
			return 0
		}
		took += time.Since(began)
	}
	if err := client.Release(b.Context()); err != nil {
		b.Error(err)
	}
	return took
}

// BenchmarkNodes stores 2,000 instances over four associations to one node of three sites. It
// reports the CPU time of all nodes until everything is sealed, less their idle use.
func BenchmarkNodes(b *testing.B) {
	oneImage := func(sender, number int) instance { return noiseInstance(sender*100_000+number, 1, 1, 49_000, 1) }
	for _, nodes := range []int{1, 3} {
		b.Run(fmt.Sprint("slice/", 3*nodes), func(b *testing.B) { benchmarkNodes(b, nodes, realSlices(b)) })
		b.Run(fmt.Sprint("study/", 3*nodes), func(b *testing.B) { benchmarkNodes(b, nodes, oneImage) })
	}
}

func benchmarkNodes(b *testing.B, nodes int, source slicesOf) {
	const senders, each, rest = 4, 500, 5 * time.Second
	r := startRing(b, 3, nodes, "--survive", "site", "--seal-quiet", "500ms")
	used := func() (seconds float64) {
		for _, c := range r.costs() {
			seconds += c.cpu
		}
		return seconds
	}
	source.send(b, r.nodes[0], senders, 20) // opens the connections
	time.Sleep(rest)
	before := used()
	time.Sleep(rest)
	began, start := time.Now(), used()
	defer r.profile("load", 20*time.Second)()
	var wg sync.WaitGroup
	for sender := range senders {
		wg.Go(func() { source.send(b, r.nodes[0], sender, each) })
	}
	wg.Wait()
	for r.unsealed() > 0 && time.Since(began) < 10*time.Minute {
		time.Sleep(2 * time.Second) // a scrape costs each node CPU time too
	}
	idle := (start - before) * time.Since(began).Seconds() / rest.Seconds()
	b.ReportMetric(1000*(used()-start-idle)/(senders*each), "cpu-ms/instance")
	r.drain(0)
}
