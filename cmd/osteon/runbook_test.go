package main

import (
	"bytes"
	"cmp"
	"context"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"osteon/node/health"
)

// A rehearsal runs the commands of the runbook on a ring of three sites.
type rehearsal struct {
	*testRing
	// words holds the values of the runbook's placeholders.
	words map[string]string
}

func newRehearsal(t testing.TB) rehearsal {
	return rehearseOn(startRing(t, 3, 1, "--survive", "site"))
}

func rehearseOn(ring *testRing) rehearsal {
	r := rehearsal{ring, map[string]string{"RECOVERY-KEY": filepath.Join(ring.t.TempDir(), "recovery.key")}}
	must(r.t, nil, "key", "escrow", "--save-recovery-key", r.words["RECOVERY-KEY"], "--dir", r.nodes[0].Dir)
	return r
}

var (
	runbookCommand = regexp.MustCompile(`(?m)^ *(?:sudo )?((?:osteon|systemctl) .*?) +# on (.+)$`)
	runbookValues  = map[string]*regexp.Regexp{"TOKEN": regexp.MustCompile(`(osteon-join-1\.\S+)`), "EPOCH": regexp.MustCompile(`--follow (\d+)`)}
)

// follow runs the commands of one section, each on the nodes that its comment names.
func (r rehearsal) follow(heading string) {
	r.t.Helper()
	page, err := os.ReadFile("../../docs/guide/runbook.md")
	_, section, _ := strings.Cut(string(page), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	commands := runbookCommand.FindAllStringSubmatch(section, -1)
	if len(commands) == 0 {
		r.t.Fatalf("the runbook has no commands under %q: %v", heading, err)
	}
	began := time.Now()
	for _, m := range commands {
		for name := range strings.SplitSeq(m[2], " and ") {
			r.run(r.node(name), m[1])
		}
	}
	r.t.Logf("%s: %s", heading, time.Since(began).Round(100*time.Millisecond))
}

func (r rehearsal) run(n *testNode, command string) {
	r.t.Helper()
	switch command {
	case "systemctl start osteon":
		fmt.Fprintf(r.stdin, "start %s\n", n.ID)
		n.PID = r.awaitEvent("up", n.ID).PID
		r.awaitStatus(n, "it has a leader", func(s health.Status) bool { return s.Ready || s.Leader == n.ID && s.NotStoring != "" })
		return
	case "systemctl stop osteon":
		if err := syscall.Kill(n.PID, syscall.SIGTERM); err != nil {
			r.t.Fatal(err)
		}
		r.awaitEvent("down", n.ID)
		return
	}
	args := strings.Fields(command)[1:]
	for i, word := range args {
		args[i] = cmp.Or(r.words[word], word)
	}
	var got ran
	r.eventually(command, func() bool { // an admin repeats what is not complete, or meets a slow node
		got = osteonEnv(r.t, []string{"OSTEON_CONFIG=" + n.Dir + ".yaml"}, args...)
		if got.code != exitOK {
			r.t.Logf("%s on %s: %+v", command, n.ID, got)
			time.Sleep(time.Second)
		}
		return !slices.Contains([]int{exitRing, exitPartly, exitFailed}, got.code)
	})
	if _, test := r.t.(*testing.T); got.code != exitOK {
		r.t.Fatalf("%s on %s: exit code %d\n%s%s", command, n.ID, got.code, got.out, got.err)
	} else if test {
		r.t.Logf("%s on %s\n%s%s", command, n.ID, got.out, got.err)
	}
	for word, pattern := range runbookValues {
		if m := pattern.FindStringSubmatch(got.out); m != nil {
			r.words[word] = m[1]
		}
	}
}

// ransack overwrites all files of the stopped nodes, except shards and backups.
func (r rehearsal) ransack() {
	for _, n := range r.nodes {
		err := filepath.WalkDir(n.Dir, func(path string, d fs.DirEntry, err error) error {
			if err == nil && slices.Contains([]string{"shards", "backup"}, d.Name()) {
				return fs.SkipDir
			}
			if err == nil && d.Type().IsRegular() {
				err = os.WriteFile(path, []byte(strings.Repeat("pay ", 2000)), 0o600)
			}
			return err
		})
		if err != nil {
			r.t.Fatal(err)
		}
	}
}

const totalLoss = "Every node is lost"

func TestRunbook(t *testing.T) {
	t.Parallel()
	r := newRehearsal(t)
	var stored []instance
	use := func() {
		in := noiseInstance(3900+len(stored), 1, 1, 700_000, 39)
		r.awaitSeen(r.nodes[:2]...)
		r.mustStore(r.nodes[1], in)
		r.run(r.nodes[1], "osteon study seal "+in.study)
		stored = append(stored, in)
		for _, in := range stored {
			r.checkReadable(r.nodes[0], in)
		}
	}
	use()
	r.follow("Prove it")
	use()
	r.kill(r.nodes...)
	r.ransack()
	r.follow(totalLoss)
	use()
	r.follow("Prove it")
	r.words["TIME"] = time.Now().Format(time.RFC3339Nano)
	use()
	r.follow("The catalog is poisoned")
	use()
	r.follow("The majority of voters is lost for good")
	use()
}

func TestRunbookAfterATheft(t *testing.T) {
	t.Parallel()
	r, in := newRehearsal(t), noiseInstance(3900, 1, 1, 2000, 39)
	r.follow("Prove it")
	r.kill(r.nodes[2])
	r.nodes = r.nodes[:2]
	r.follow("A machine is encrypted or stolen")
	r.mustStore(r.nodes[1], in)
	r.run(r.nodes[1], "osteon study seal "+in.study)
	for _, n := range r.nodes { // the rotation may still be running
		r.run(n, "systemctl stop osteon")
	}
	r.ransack()
	r.follow(totalLoss)
	r.checkReadable(r.nodes[0], in)
}

var (
	restoreStudies = flag.Int("restore.studies", 20_000, "how many studies BenchmarkRestore seals")
	restoreBytes   = flag.Int("restore.bytes", 2_000, "the size of their images")
)

// BenchmarkRestore measures from the first command of the runbook until its last, and until a client has
// read every study.
func BenchmarkRestore(b *testing.B) {
	r := newRehearsal(b)
	each := func(do func(context.Context, *testNode, instance) error) {
		all, ctx := errgroup.WithContext(b.Context())
		all.SetLimit(16)
		for i := 0; i < *restoreStudies && ctx.Err() == nil; i++ {
			all.Go(func() error { return do(ctx, r.nodes[i%2], noiseInstance(i+1, 1, 1, *restoreBytes, 39)) })
		}
		if err := all.Wait(); err != nil {
			b.Fatal(err)
		}
	}
	client := r.nodes[0].admin()
	each(func(ctx context.Context, n *testNode, in instance) (err error) {
		if _, err = store(ctx, n, in); err == nil {
			err = client.Seal(ctx, in.study)
		}
		return err
	})
	r.follow("Prove it")
	r.kill(r.nodes...)
	r.ransack()
	began := time.Now()
	r.follow(totalLoss)
	b.ReportMetric(time.Since(began).Seconds(), "s-until-finish")
	each(func(ctx context.Context, n *testNode, in instance) error {
		got, err := get(ctx, n, in)
		if err == nil && !bytes.Equal(got, in.data) {
			err = fmt.Errorf("study %s differs", in.study)
		}
		return err
	})
	b.ReportMetric(time.Since(began).Seconds(), "s-until-all-read")
}
