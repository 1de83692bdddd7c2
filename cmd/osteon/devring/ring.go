package devring

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"go.yaml.in/yaml/v3"

	"osteon/cmd/osteon/term"
	"osteon/erasure/place"
	"osteon/node"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/health"
	"osteon/node/listen"
	"osteon/node/member"
)

const (
	devReadyTimeout = 120 * time.Second
	devStopTimeout  = 30 * time.Second
	devPoll         = 50 * time.Millisecond
	socketPathMax   = len(syscall.RawSockaddrUnix{}.Path) - 1
)

// Options are what the command line gives to every run.
type Options struct {
	Dir  string    // the ring's directory; empty: a new temporary one
	JSON bool      // print only lines of JSON
	Out  io.Writer // standard output
	// ReadConfig reads the configuration file that an earlier run left for a node.
	ReadConfig func(path string, into *config.Config) error
}

// TrialVariable is set for each node. It marks the ring as a trial, not one in production.
const TrialVariable = "OSTEON_TRIAL"

// DemoVariable is set for each node of the demo. It opens the web console to anonymous callers.
const DemoVariable = "OSTEON_TRIAL_DEMO"

// Dev runs a ring of real child processes in the foreground.
type Dev struct {
	Sites   int           `help:"Number of sites." default:"3"`
	Nodes   int           `help:"Number of nodes at each site." default:"2"`
	Restart bool          `help:"Restart a node as soon as its process ends."`
	AE      []string      `name:"ae" help:"Add a C-MOVE destination. Repeat the flag to add more." placeholder:"TITLE=HOST:PORT"`
	Survive string        `help:"The loss that newly sealed studies must survive: node, site, site+node or two-sites."`
	Quiet   time.Duration `name:"seal-quiet" help:"Seal a study after it has received no instance for this long." default:"60s"`
	Grace   time.Duration `name:"repair-grace" help:"Rebuild a node's shards on other nodes after it has been down for this long." default:"10m"`
	Level   string        `name:"log-level" help:"Log level of the nodes." default:"info"`
	Demo    string        `help:"Store the DICOM files in this directory, kill a site, read them back and restart the site." placeholder:"DIR" type:"existingdir"`
}

// devNode is one child process and what it is started with.
type devNode struct {
	ID    string `json:"id"`
	Site  string `json:"site"`
	PID   int    `json:"pid"`
	AET   string `json:"aet"`
	DIMSE string `json:"dimse"`
	HTTP  string `json:"http"`
	HL7   string `json:"hl7"`
	Link  string `json:"link"`
	Dir   string `json:"dir"`

	process *exec.Cmd
	exited  chan struct{} // closed when process ended; nil while none was started
	wanted  bool          // it is to be running
}

type devRing struct {
	Ring  place.RingID `json:"ring"`
	Nodes []*devNode   `json:"nodes"`

	g       Options
	cmd     *Dev
	dir     string
	binary  string
	out     sync.Mutex // serialises lines on stdout
	mu      sync.Mutex // guards PID, process, exited and wanted of all nodes
	closing bool
	wait    sync.WaitGroup
	held    map[string][]*heldPort // by directory: ports that the configuration names and that are not taken yet

	preferred    map[string]int // by listener: the port that the first node takes if it is free
	openConsole  bool           // set DemoVariable for the nodes
	reportsKills bool           // print a down event for a node that the demo killed
	onWriteError func()         // if set, it is called when standard output is closed
}

// Run starts the ring, prints its addresses and stops it when ctx ends.
func (c *Dev) Run(ctx context.Context, g Options) error {
	if c.Sites < 1 || c.Sites > 26 || c.Nodes < 1 || c.Nodes > 20 {
		return fmt.Errorf("%w: want 1 to 26 sites and 1 to 20 nodes a site", term.ErrUsage)
	}
	r := &devRing{g: g, cmd: c, held: map[string][]*heldPort{}, reportsKills: true}
	var files sampleSet
	if c.Demo != "" {
		var err error
		if files, err = r.findFiles(ctx, c.Demo); err != nil {
			return err
		}
	}
	if err := r.chooseDir("osteon-dev-"); err != nil {
		return err
	}
	defer r.stopAll()
	r.say("The ring's directory is %s. It stays until you delete it.", r.dir)
	if err := r.launch(ctx); err != nil {
		return err
	}
	r.announce()
	go r.listen(ctx) // ends with standard input or the process
	if c.Demo != "" {
		result, err := r.demo(ctx, files)
		if err != nil {
			return err
		}
		r.conclude(result)
		r.endpoints()
		r.say("The ring keeps running until you press Ctrl-C. You can kill a node by its pid, and type `start %s` here to restart it.", r.Nodes[len(r.Nodes)-1].ID)
	}
	<-ctx.Done()
	return nil
}

// chooseDir sets the ring's directory: the one given with --dir, or a new temporary one.
func (r *devRing) chooseDir(prefix string) (err error) {
	parent, err := filepath.Abs(cmp.Or(r.g.Dir, os.TempDir()))
	if err != nil {
		return err
	}
	if r.g.Dir != "" {
		r.dir = parent
		return nil
	}
	// The path of a Unix socket is short. MkdirTemp adds up to ten digits, and z20 is the longest node name.
	if longest := listen.AdminSocket(filepath.Join(parent, prefix+"0123456789", "z20")); len(longest) > socketPathMax {
		r.say("TMPDIR is too long for the nodes' Unix sockets, so the ring uses /tmp.")
		parent = "/tmp"
	}
	if r.dir, err = os.MkdirTemp(parent, prefix); err != nil {
		return fmt.Errorf("create the ring's directory: %w; set TMPDIR or --dir to a directory that you can write to", err)
	}
	return nil
}

// launch configures and starts all nodes, and waits until the ring can lose a site.
func (r *devRing) launch(ctx context.Context) (err error) {
	if r.binary, err = os.Executable(); err != nil {
		return err
	}
	if err := r.configure(); err != nil {
		return err
	}
	if err := r.enrol(ctx); err != nil {
		return err
	}
	return r.startAll(ctx)
}

// say prints a plain line; with --json nothing but the specified lines is printed.
func (r *devRing) say(format string, args ...any) {
	if r.g.JSON {
		return
	}
	r.out.Lock()
	defer r.out.Unlock()
	if _, err := fmt.Fprintf(r.g.Out, format+"\n", args...); err != nil && r.onWriteError != nil {
		r.onWriteError()
	}
}

func (r *devRing) announce() {
	if !r.g.JSON {
		r.endpoints()
		return
	}
	r.mu.Lock()
	line, err := json.Marshal(r)
	r.mu.Unlock()
	if err != nil {
		return
	}
	r.out.Lock()
	defer r.out.Unlock()
	fmt.Fprintf(r.g.Out, "%s\n", line)
}

func (r *devRing) endpoints() {
	for _, n := range r.Nodes {
		r.say("  %-4s site %-2s  DIMSE %s@%s  DICOMweb http://%s/dicom-web  HL7 %s  pid %d  %s",
			n.ID, n.Site, n.AET, n.DIMSE, strings.TrimPrefix(n.HTTP, "http://"), n.HL7, r.pid(n), n.Dir)
	}
	r.say("The web console is at %s/ and at every other node.", r.Nodes[0].HTTP)
}

func (r *devRing) event(kind string, n *devNode, pid int) {
	if !r.g.JSON {
		r.say("node %s is %s (pid %d)", n.ID, kind, pid)
		return
	}
	r.out.Lock()
	defer r.out.Unlock()
	json.NewEncoder(r.g.Out).Encode(map[string]any{"event": kind, "id": n.ID, "pid": pid})
}

// configure writes a configuration for every node. What its file has already stays, save for what the flags say; ports that it lacks are
// free now.
func (r *devRing) configure() error {
	for s := range r.cmd.Sites {
		for i := range r.cmd.Nodes {
			site := string(rune('a' + s))
			id := fmt.Sprintf("%s%d", site, i+1)
			dir := filepath.Join(r.dir, id)
			cfg, err := r.config(id, dir)
			if err != nil {
				return err
			}
			r.Nodes = append(r.Nodes, &devNode{
				ID: id, Site: site, AET: cfg.DIMSE.AET, DIMSE: cfg.DIMSE.Listen,
				HTTP: "http://" + cfg.HTTP.Listen, HL7: cfg.HL7.Listen, Link: cfg.Link.Listen, Dir: dir,
			})
		}
	}
	return nil
}

func (n *devNode) configPath() string { return n.Dir + ".yaml" }

func (r *devRing) config(id, dir string) (config.Config, error) {
	path := dir + ".yaml"
	var cfg config.Config
	if err := r.g.ReadConfig(path, &cfg); err != nil && !errors.Is(err, os.ErrNotExist) {
		return cfg, err
	}
	cfg.Dir = dir
	// The link comes last, because release frees its port first.
	for i, listen := range []*string{&cfg.DIMSE.Listen, &cfg.HTTP.Listen, &cfg.HL7.Listen, &cfg.Link.Listen} {
		if *listen != "" {
			if at, err := netip.ParseAddrPort(*listen); err == nil {
				_, _ = claimPort(int(at.Port())) // of an earlier run, or claimed already; if it is another's, the node says so
			}
			continue
		}
		port, err := r.choosePort([]string{"DIMSE", "HTTP", "HL7", "link"}[i])
		if err != nil {
			return cfg, err
		}
		r.held[dir] = append(r.held[dir], port)
		*listen = fmt.Sprintf("127.0.0.1:%d", port.number)
	}
	any := false
	cfg.DIMSE.StrictCalled = &any // in dev any AE may call, whatever it calls us
	cfg.Promiscuous = new(true)
	cfg.Seal.Quiet = config.Duration(r.cmd.Quiet)
	cfg.Repair.Grace = config.Duration(r.cmd.Grace)
	cfg.Log.Level = r.cmd.Level
	cfg.Survive = place.Survive(r.cmd.Survive)
	cfg.AEs = nil
	if r.openConsole || r.cmd.Demo != "" { // the demo compares bytes, also those of two people with one ID
		cfg.AEs = []config.AE{{Title: demoAET, From: []string{"127.0.0.1"}, KeepForeignIDs: true}}
	}
	for _, ae := range r.cmd.AE {
		title, address, ok := strings.Cut(ae, "=")
		if !ok {
			return cfg, fmt.Errorf("%w: --ae %q: want TITLE=HOST:PORT", term.ErrUsage, ae)
		}
		cfg.AEs = append(cfg.AEs, config.AE{Title: title, Address: address})
	}
	cfg.Fill()
	if err := cfg.Validate(); err != nil {
		return cfg, fmt.Errorf("%w: %w", term.ErrUsage, err)
	}
	raw, err := yaml.Marshal(cfg)
	if err != nil {
		return cfg, err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return cfg, err
	}
	return cfg, os.WriteFile(path, raw, 0o600)
}

// enrol founds the ring at the first node and joins the others to it; nodes that exist are left alone.
func (r *devRing) enrol(ctx context.Context) error {
	first := r.Nodes[0]
	if err := r.init(ctx, first); err != nil {
		return fmt.Errorf("init %s: %w", first.ID, err)
	}
	// Those of an earlier run start together: one alone would wait for a majority that nobody started.
	for _, n := range r.Nodes {
		if !n.enrolled() {
			continue
		}
		if err := r.start(ctx, n); err != nil {
			return err
		}
	}
	status, err := r.await(ctx, first)
	if err != nil {
		return err
	}
	r.Ring = status.Ring
	client := admin.Dial(first.Dir)
	bar := r.bar("joining nodes", len(r.Nodes)-1)
	defer bar.Done()
	for _, n := range r.Nodes[1:] {
		bar.Step()
		if n.enrolled() {
			continue
		}
		if err := r.join(ctx, client, n); err != nil {
			return fmt.Errorf("join %s: %w", n.ID, err)
		}
	}
	return nil
}

// enrolled reports whether the node's directory holds a node.
func (n *devNode) enrolled() bool {
	_, err := os.Stat(filepath.Join(n.Dir, "node"))
	return err == nil
}

func (r *devRing) init(ctx context.Context, n *devNode) error {
	if n.enrolled() {
		return nil
	}
	r.release(n, 1)
	cfg, err := r.config(n.ID, n.Dir)
	if err != nil {
		return err
	}
	_, err = node.Init(ctx, cfg, config.Env{}, node.InitRequest{RingName: "dev", NodeName: n.ID, Site: place.SiteID(n.Site)})
	return err
}

func (r *devRing) join(ctx context.Context, client *admin.Client, n *devNode) error {
	ctx, cancel := context.WithTimeout(ctx, devReadyTimeout)
	defer cancel()
	t, err := client.CreateToken(ctx, place.SiteID(n.Site), time.Hour)
	if err != nil {
		return err
	}
	token, err := config.ParseToken(t.Token)
	if err != nil {
		return err
	}
	r.release(n, 1)
	cfg, err := r.config(n.ID, n.Dir)
	if err != nil {
		return err
	}
	_, err = member.Join(ctx, cfg, config.Env{}, member.JoinRequest{Token: token, NodeName: n.ID})
	return err
}

func (r *devRing) startAll(ctx context.Context) error {
	for _, n := range r.Nodes {
		if err := r.start(ctx, n); err != nil {
			return err
		}
	}
	bar := r.bar("starting nodes", len(r.Nodes))
	defer bar.Done()
	for _, n := range r.Nodes {
		if _, err := r.await(ctx, n); err != nil {
			return err
		}
		bar.Step()
	}
	return r.awaitVoters(ctx)
}

// bar shows progress on a terminal; with --json nothing but the specified lines is printed.
func (r *devRing) bar(what string, total int) *term.Progress {
	if r.g.JSON {
		return &term.Progress{}
	}
	return term.NewProgress(r.g.Out, what, total)
}

// awaitVoters waits until every node is live and the votes are where they belong, so that a site may be lost
// from the start.
func (r *devRing) awaitVoters(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, devReadyTimeout)
	defer cancel()
	for {
		status, err := admin.Dial(r.Nodes[0].Dir).Status(ctx)
		if err == nil && len(status.Nodes) >= len(r.Nodes) && VotesPlaced(status.Nodes) {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: some nodes have not joined or have no vote after %s; see the nodes' logs", config.ErrRing, devReadyTimeout)
		case <-time.After(devPoll):
		}
	}
}

// VotesPlaced reports whether all nodes are live and those vote that should.
func VotesPlaced(nodes []health.NodeStatus) bool {
	var members []place.Node
	var voters []place.NodeID
	for _, m := range nodes {
		if !m.Live {
			return false
		}
		members = append(members, place.Node{ID: m.Node, Site: m.Site, Live: true, Data: m.Role == "data", Cordoned: m.State == "cordoned"})
		if m.Voter {
			voters = append(voters, m.Node)
		}
	}
	want, _ := place.Voters(members, voters)
	return len(want) == len(voters) && !slices.ContainsFunc(want, func(id place.NodeID) bool { return !slices.Contains(voters, id) })
}

// start runs the node's process unless it runs already. It returns when the process was started.
func (r *devRing) start(ctx context.Context, n *devNode) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n.process != nil || r.closing {
		return nil
	}
	log, err := os.OpenFile(n.Dir+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	cmd := exec.Command(r.binary, "serve", "--config", n.configPath())
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "OSTEON_") }) // meant for this process
	cmd.Env = append(cmd.Env, TrialVariable+"=true")
	if seek, ok := os.LookupEnv(SeekVariable); ok {
		cmd.Env = append(cmd.Env, SeekVariable+"="+seek)
	}
	if r.openConsole {
		cmd.Env = append(cmd.Env, DemoVariable+"=true")
	}

	// One node uses the cores that another leaves idle: see spareThread.
	if len(r.Nodes) > 1 {
		cmd.Env = append(cmd.Env, fmt.Sprintf("GOMAXPROCS=%d", runtime.GOMAXPROCS(0)))
	}
	cmd.SysProcAttr = devChildAttr()
	r.release(n, len(r.held[n.Dir]))
	exited := make(chan struct{})
	started := make(chan error, 1)
	r.wait.Add(1)
	go func() { // ends when the child does; stopAll ends all children
		defer r.wait.Done()
		// The death signal is tied to the thread that forks: this goroutine keeps it until the child ended.
		runtime.LockOSThread()
		err := cmd.Start()
		started <- err
		log.Close()
		if err != nil {
			return
		}
		cmd.Wait()
		r.ended(ctx, n, cmd, exited)
	}()
	if err := <-started; err != nil {
		return fmt.Errorf("start %s: %w", n.ID, err)
	}
	n.process, n.exited, n.PID, n.wanted = cmd, exited, cmd.Process.Pid, true
	return nil
}

// ended takes note of a child's end and starts it again where that is wished.
func (r *devRing) ended(ctx context.Context, n *devNode, cmd *exec.Cmd, exited chan struct{}) {
	r.mu.Lock()
	n.process = nil
	pid, again := cmd.Process.Pid, r.cmd.Restart && n.wanted && !r.closing
	silent := r.closing || !n.wanted && !r.reportsKills
	r.mu.Unlock()
	close(exited)
	if silent {
		return
	}
	r.event("down", n, pid)
	if again && ctx.Err() == nil {
		r.startAgain(ctx, n)
	}
}

func (r *devRing) startAgain(ctx context.Context, n *devNode) {
	if err := r.start(ctx, n); err != nil {
		r.say("%v", err)
		return
	}
	r.wait.Add(1)
	go func() { // ends when the node answers or ctx does
		defer r.wait.Done()
		if _, err := r.awaitAnswer(ctx, n); err == nil {
			r.event("up", n, r.pid(n))
		}
	}()
}

func (r *devRing) pid(n *devNode) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return n.PID
}

// await waits until the node is ready.
func (r *devRing) await(ctx context.Context, n *devNode) (health.Status, error) {
	return r.poll(ctx, n, func(s health.Status) bool { return s.Ready })
}

// awaitAnswer waits until the node answers, ready or not.
func (r *devRing) awaitAnswer(ctx context.Context, n *devNode) (health.Status, error) {
	return r.poll(ctx, n, func(health.Status) bool { return true })
}

func (r *devRing) poll(ctx context.Context, n *devNode, enough func(health.Status) bool) (status health.Status, err error) {
	ctx, cancel := context.WithTimeout(ctx, devReadyTimeout)
	defer cancel()
	for {
		s, err := admin.Dial(n.Dir).Status(ctx)
		if err == nil && enough(s) {
			return s, nil
		}
		r.mu.Lock()
		gone := n.process == nil
		r.mu.Unlock()
		if gone {
			return s, fmt.Errorf("node %s ended; its log is %s.log", n.ID, n.Dir)
		}
		select {
		case <-ctx.Done():
			return s, fmt.Errorf("node %s is not ready (%s); its log is %s.log: %w", n.ID, s.NotReady, n.Dir, ctx.Err())
		case <-time.After(devPoll):
		}
	}
}

// listen takes lines from standard input: `start ID` starts a node that is down.
func (r *devRing) listen(ctx context.Context) {
	in := bufio.NewScanner(os.Stdin)
	for in.Scan() {
		word, id, _ := strings.Cut(strings.TrimSpace(in.Text()), " ")
		if word != "start" {
			continue
		}
		for _, n := range r.Nodes {
			if n.ID == strings.TrimSpace(id) {
				r.startAgain(ctx, n)
			}
		}
	}
}

// kill ends the node's process at once and waits for its end.
func (r *devRing) kill(n *devNode) {
	r.mu.Lock()
	cmd, exited := n.process, n.exited
	n.wanted = false
	r.mu.Unlock()
	if cmd == nil {
		return
	}
	cmd.Process.Kill()
	<-exited
}

// stopAll ends every child: in order first, by force after devStopTimeout.
func (r *devRing) stopAll() {
	r.mu.Lock()
	r.closing = true
	var running []*devNode
	for _, n := range r.Nodes {
		if n.process != nil {
			n.process.Process.Signal(syscall.SIGTERM)
			running = append(running, n)
		}
	}
	r.mu.Unlock()
	late := time.AfterFunc(devStopTimeout, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, n := range running {
			if n.process != nil {
				n.process.Process.Kill()
			}
		}
	})
	defer late.Stop()
	for _, n := range running {
		<-n.exited
	}
	r.wait.Wait()
}
