package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/dispatch"
	"osteon/node"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/health"
	"osteon/node/keys"
)

// A queueNode is a ring of one node, on which studies become stable quickly.
type queueNode struct {
	*testRing
	*served
}

func newQueueNode(t *testing.T, id string) queueNode {
	dir := t.TempDir()
	n := queueNode{&testRing{t: t, dir: dir}, newServed(t, dir, id, "a")}
	writeDevConfig(t, dir, id, func(c *config.Config) { c.Seal.Quiet = config.Duration(time.Second) })
	n.config = n.Dir + ".yaml"
	return n
}

// says runs a command, and wants an exit code and some words.
func (n queueNode) says(line string, code int, words ...string) string {
	n.t.Helper()
	got := osteon(n.t, append(strings.Fields(line), "--dir", n.Dir)...)
	if n.t.Logf("osteon %s\n%s%s", line, got.out, got.err); got.code != code {
		n.t.Fatalf("exit code %d, want %d", got.code, code)
	}
	for _, word := range words {
		if !strings.Contains(got.out+got.err, word) {
			n.t.Errorf("osteon %s does not say %q", line, word)
		}
	}
	return got.out
}

// awaitDestinations returns the destinations once there are so many, and all meet a condition.
func (n queueNode) awaitDestinations(count int, ok func(health.Destination) bool) []health.Destination {
	n.t.Helper()
	var s admin.QueueSummary
	n.eventually("the queue has its destinations", func() bool {
		s, _ = n.admin().QueueSummary(n.t.Context())
		return len(s.Destinations) == count && !slices.ContainsFunc(s.Destinations, func(d health.Destination) bool { return !ok(d) })
	})
	return s.Destinations
}

func TestTheQueueThroughFailuresAndARestore(t *testing.T) {
	t.Parallel()
	gone := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusGone) }))
	defer gone.Close()
	a, in := newQueueNode(t, "a1"), noiseInstance(1, 1, 1, 1024, 1)
	var made node.InitResult
	must(t, &made, append([]string{"init", "--name", "a1", "--site", "a"}, a.flags()...)...)
	a.serve(t)
	a.awaitReady(&a.testNode)
	a.says("ae add VNA --notify studies,ian --address "+freeAddress(t), exitOK)
	a.says("route host allow "+gone.URL, exitOK)
	a.says("route add hook --when true --webhook "+gone.URL+"/s3cret?token=s3cret", exitOK)
	a.eventually("the subscriptions to studies, rejections and IAN have begun", func() bool {
		return strings.Count(osteon(t, "job", "list", "--background", "--dir", a.Dir).out, ": VNA") == 3
	})
	a.mustStore(&a.testNode, in)
	a.says("study send --no-wait --to VNA "+in.study, exitOK)
	hook := a.awaitDestinations(4, func(d health.Destination) bool { return d.Error != "" || d.Failed > 0 })[3].To

	a.says("queue list", exitOK, "forward VNA", "ian VNA", "410 Gone", "Storage Commitment reports")
	answer, err := a.httpGet("/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	metrics, err := io.ReadAll(answer.Body)
	if want := `osteon_queue_needs_attention{destination="` + hook + `",kind="webhook"} 1`; !strings.Contains(string(metrics), want) {
		t.Errorf("the metrics lack %s: %v", want, err)
	}
	if strings.Contains(string(metrics)+a.says("status", exitOK, hook)+a.says("queue list --summary", exitOK, hook), "s3cret") {
		t.Error("the webhook's secret is shown")
	}
	a.says("queue cancel", exitUsage, "--all")
	a.says("queue cancel --kind fax", exitUsage, "forward")
	a.says("queue cancel --to "+hook, exitOK, "Cancelled 1 entry")
	a.says("queue cancel --kind ian", exitOK, "Cancelled 1 entry")

	var escrow keys.Escrow
	backup := filepath.Join(t.TempDir(), "backup")
	must(t, &escrow, "key", "escrow", "--dir", a.Dir)
	a.says("backup "+backup+" --to "+escrow.Recipients[0], exitOK)
	b := newQueueNode(t, "new")
	b.says("restore "+backup+" --identity "+savedAs(t, made.RecoveryKeyText)+" "+strings.Join(b.flags(), " "), exitOK, "queue is on hold")
	b.serve(t)
	b.awaitReady(&b.testNode)
	b.awaitDestinations(4, func(d health.Destination) bool { return d.OnHold })
	b.says("status", exitOK, "VNA (ian): 0 waiting, 0 failed; on hold")
	b.says("queue retry --kind ian", exitOK, "no entry to retry", "Released 1 destination")
	b.says("queue retry --study "+in.study, exitOK, "Queued 2 entries", "2 destinations are still on hold")
	b.mustStore(&b.testNode, in)
	b.says("study send --to VNA "+in.study, exitPartly, "on hold since the ring was restored")
	b.says("queue retry --to VNA", exitOK, "Released 3 destinations")
}

func TestADestinationsReasonStaysText(t *testing.T) {
	var out strings.Builder
	printListing(&out, dispatch.Listing{Entries: []dispatch.Listed{{Reason: "no\x1b[2J\nsuch order"}}}, false)
	if got := out.String(); strings.Contains(got, "\x1b") || strings.Count(got, "\n") != 2 || !strings.Contains(got, "such order") {
		t.Errorf("printed %q", got)
	}
}
