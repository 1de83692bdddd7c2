package devring

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/node/config"
	"osteon/node/listen"
)

// Demo shows a ring that loses a site and still returns every image.
type Demo struct {
	Once bool   `help:"Stop after the last step. The exit code is 0 only if every digest was equal, and 5 if a DICOM file could not be stored."`
	From string `help:"Store the DICOM files in this directory and its subdirectories, whatever their names, instead of generated studies." placeholder:"DIR" type:"existingdir"`
}

var errDemoInterrupted = errors.New("the demo was interrupted before its last step")

// Run starts a ring, stores studies, kills a site and reads everything back.
func (c *Demo) Run(ctx context.Context, g Options) (err error) {
	if err := checkDemoDir(g.Dir); err != nil {
		return err
	}
	ctx, stop := demoSignals(ctx)
	defer stop()
	r := &devRing{
		g: g, cmd: &Dev{Sites: 3, Nodes: 2, Quiet: time.Minute, Grace: 10 * time.Minute, Level: "info"},
		held: map[string][]*heldPort{}, preferred: defaultPorts(), onWriteError: stop, openConsole: true,
	}
	var files sampleSet
	if c.From != "" {
		if files, err = r.findFiles(ctx, c.From); err != nil {
			return err
		}
	}
	if err := r.chooseDir("osteon-demo-"); err != nil {
		return err
	}
	result, err := r.perform(ctx, files)
	switch {
	case err != nil && ctx.Err() != nil:
		return errors.Join(errDemoInterrupted, r.tearDown())
	case err != nil:
		r.stopAll()
		return fmt.Errorf("%w; the nodes' logs and data stay in %s until you delete it", err, r.dir)
	}
	r.conclude(result)
	if !c.Once {
		r.suggest(result.example)
		go r.listen(ctx) // ends with standard input or the process
		<-ctx.Done()
		return r.tearDown()
	}
	if err := r.tearDown(); err != nil {
		return err
	}
	if failed := failedFiles(result.Skipped); len(failed) > 0 {
		return fmt.Errorf("%w: every stored instance came back unchanged, but not every file was stored: %s", term.ErrPartly, countSkipped(failed))
	}
	return nil
}

// checkDemoDir checks a directory that was given with --dir or OSTEON_DIR.
func checkDemoDir(dir string) error {
	if dir == "" {
		return nil
	}
	abs, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	if (&devNode{Dir: abs}).enrolled() {
		return fmt.Errorf("%w: %s holds a node, and the demo needs its own directory; run it without --dir and OSTEON_DIR", term.ErrUsage, abs)
	}
	if len(listen.AdminSocket(filepath.Join(abs, "a1"))) > socketPathMax {
		return fmt.Errorf("%w: %s is too long for the nodes' Unix sockets, whose paths have at most %d bytes; choose a shorter --dir", term.ErrUsage, abs, socketPathMax)
	}
	return nil
}

// demoSignals lets the demo clean up when its terminal or its output pipe is closed, and lets it run
// as a background job.
func demoSignals(ctx context.Context) (context.Context, context.CancelFunc) {
	signal.Ignore(syscall.SIGTTIN)                          // reading the terminal from the background fails
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // writing to a closed pipe fails
	if signal.Ignored(syscall.SIGHUP) {                     // as under nohup
		return context.WithCancel(ctx)
	}
	return signal.NotifyContext(ctx, syscall.SIGHUP)
}

// defaultPorts returns the port that each listener has in a configuration that names none.
func defaultPorts() map[string]int {
	var cfg config.Config
	cfg.Fill()
	port := func(address string) int { return int(netip.MustParseAddrPort(address).Port()) }
	return map[string]int{"DIMSE": port(cfg.DIMSE.Listen), "HTTP": port(cfg.HTTP.Listen), "link": port(cfg.Link.Listen)}
}

// perform starts the ring and runs the demo. It generates studies if it is given no files.
func (r *devRing) perform(ctx context.Context, files sampleSet) (result DemoResult, err error) {
	if len(files.Samples) == 0 {
		r.say("Generating studies of fictional patients: two head CTs, a report, an MR, a radiograph and an ultrasound loop.")
		if files, err = r.generate(ctx, filepath.Join(r.dir, "phantoms")); err != nil {
			return result, fmt.Errorf("generate the studies: %w", err)
		}
	}
	r.say("Starting three sites of two nodes in %s.", r.dir)
	if err := r.launch(ctx); err != nil {
		return result, err
	}
	first := r.Nodes[0]
	r.say("   Node %s listens on %s (DIMSE), %s (DICOMweb) and %s (link).", first.ID, first.DIMSE, strings.TrimPrefix(first.HTTP, "http://"), first.Link)
	return r.demo(ctx, files)
}

// tearDown stops the nodes and deletes the ring's directory, unless the user chose that directory.
func (r *devRing) tearDown() error {
	if r.g.Dir != "" {
		r.stopAll()
		r.say("Stopped the nodes. Their data stays in %s.", r.dir)
		return nil
	}
	for _, n := range r.Nodes {
		r.kill(n) // data that is about to be deleted needs no orderly shutdown
	}
	r.stopAll()
	if err := os.RemoveAll(r.dir); err != nil {
		return fmt.Errorf("delete the demo's directory: %w", err)
	}
	r.say("Stopped the nodes and deleted %s.", r.dir)
	return nil
}

// suggest prints the running nodes and commands that work on them.
func (r *devRing) suggest(example Sample) {
	first, last := r.Nodes[0], r.Nodes[len(r.Nodes)-1]
	program, dir := shellWord(r.programName()), shellWord(first.Dir)
	r.say("\nThe ring keeps running:")
	for _, n := range r.Nodes {
		r.say("  %s  DIMSE %-15s  DICOMweb %-33s  pid %d", n.ID, n.DIMSE, n.HTTP+"/dicom-web", r.pid(n))
	}
	r.say("\nTry these commands in another terminal (storescu is part of DCMTK):")
	r.say("  %s status --dir %s", program, dir)
	r.say("  %s study list --dir %s", program, dir)
	r.say("  curl %s/dicom-web/studies", first.HTTP)
	r.say("  storescu -aec %s %s %s", first.AET, strings.Replace(first.DIMSE, ":", " ", 1), shellWord(example.Path))
	r.say("Node %s accepts HL7 v2 messages from any sender at %s (MLLP).", first.ID, first.HL7)
	r.say("Open a thumbnail in a browser:")
	r.say("  %s/dicom-web/studies/%s/series/%s/instances/%s/thumbnail?viewport=512,512", first.HTTP,
		term.Quote(example.Study), term.Quote(example.Series), term.Quote(example.Instance))
	r.say("\nOpen the web console in a browser. It needs no sign-in:")
	r.say("  %s/", first.HTTP)
	r.say("\nTo lose a node, run `kill -9 %d`. To restart it, type `start %s` here.", r.pid(last), last.ID)
	if r.g.Dir == "" {
		r.say("Ctrl-C stops the ring and deletes everything that it has stored.")
	} else {
		r.say("Ctrl-C stops the ring.")
	}
}

// programName returns "osteon" if PATH leads to this program, and the program's full path otherwise.
func (r *devRing) programName() string {
	found, err := exec.LookPath("osteon")
	if err != nil {
		return r.binary
	}
	a, errA := os.Stat(found)
	b, errB := os.Stat(r.binary)
	if errA != nil || errB != nil || !os.SameFile(a, b) {
		return r.binary
	}
	return "osteon"
}

// shellWord quotes s, if necessary, so that it can be pasted into a shell as one argument.
func shellWord(s string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-+"
	if strings.Trim(s, plain) == "" {
		return s
	}
	return "'" + strings.ReplaceAll(term.Quote(s), "'", `'\''`) + "'"
}
