package bench

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
)

// RingConfig is a ring of Osteon to start. Binary, Dir and Sites are required.
type RingConfig struct {
	Binary, Dir string
	Sites       int
	Nodes       int // a site; default 1
	// Quiet and Grace are seal.quiet and repair.grace. Default 2 s and 10 min.
	Quiet, Grace time.Duration
	// Receiver is a destination of C-MOVE that the nodes know; nil: none.
	Receiver *Receiver
	// Survive is what its packs are to survive; "": the most that it can.
	Survive string
	// Settings stand in the nodes' configuration files.
	Settings map[string]any
	// WAN lies between the nodes; nil: they talk directly. Then a site has one node.
	WAN *WAN

	seek time.Duration // is added to each read of a shard file
}

// Ring is a ring of Osteon's processes on this machine.
type Ring struct {
	*Archive
	cfg    RingConfig
	orders io.WriteCloser // standard input of osteon dev
	events sync.WaitGroup // the goroutine that reads what osteon dev says

	mu    sync.Mutex // guards what changes of the nodes, and their list
	nodes []*ringNode
}

// ringNode is a node as `osteon dev --json` describes it.
type ringNode struct {
	ID    string `json:"id"`
	Site  string `json:"site"`
	PID   int    `json:"pid"`
	AET   string `json:"aet"`
	DIMSE string `json:"dimse"`
	HTTP  string `json:"http"`
	HL7   string `json:"hl7"`
	Dir   string `json:"dir"`
	down  bool
}

const (
	ringWait = 3 * time.Minute
	pollTime = 20 * time.Millisecond
)

// StartRing runs a ring from the binary given; its first node is the target. The caller closes it; the directory stays.
func StartRing(ctx context.Context, cfg RingConfig) (*Ring, error) {
	cfg.Nodes = max(cfg.Nodes, 1)
	r := &Ring{cfg: cfg, Archive: &Archive{Target: Target{Name: fmt.Sprintf("osteon, %d sites", cfg.Sites)}}}
	if cfg.Sites == 1 {
		r.Name = "osteon, one node"
	}
	if err := r.configure(); err != nil {
		return nil, err
	}
	return r.open()
}

// reopen runs a closed ring again. Its nodes keep their configurations, and so their ports.
func (r *Ring) reopen() (*Ring, error) {
	return (&Ring{cfg: r.cfg, Archive: &Archive{Target: Target{Name: r.Name}}}).open()
}

// open starts the nodes and waits until they serve.
func (r *Ring) open() (*Ring, error) {
	cfg := r.cfg
	out, stdout, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	stdin, in, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, out.Close(), stdout.Close())
	}
	r.orders = in
	cmd := exec.Command(cfg.Binary, r.flags()...)
	cmd.Stdin, cmd.Stdout = stdin, stdout
	if cfg.seek > 0 {
		cmd.Env = append(os.Environ(), "OSTEON_TRIAL_SEEK="+cfg.seek.String())
	}
	err = r.launch(cmd, cfg.Dir+"-dev.log")
	stdin.Close()
	stdout.Close()
	if err != nil {
		return nil, errors.Join(err, out.Close(), in.Close())
	}
	lines := bufio.NewScanner(out)
	lines.Buffer(nil, 1<<20)
	out.SetReadDeadline(time.Now().Add(ringWait))
	var ready struct {
		Nodes []*ringNode `json:"nodes"`
	}
	if !lines.Scan() || json.Unmarshal(lines.Bytes(), &ready) != nil || len(ready.Nodes) != cfg.Sites*cfg.Nodes {
		r.Archive.Close()
		logs, _ := filepath.Glob(filepath.Join(cfg.Dir, "*.log"))
		return nil, errors.Join(fmt.Errorf("%s did not start:\n%s", r.Name, lastWords(append(logs, r.log)...)), lines.Err(), out.Close(), in.Close())
	}
	out.SetReadDeadline(time.Time{})
	r.nodes = ready.Nodes
	r.events.Go(func() { // ends with the process
		defer out.Close()
		for lines.Scan() {
			r.heard(lines.Bytes())
		}
	})
	r.Target = r.target(r.nodes[0])
	r.Drained, r.Kept = r.drained, r.shardBytes
	if cfg.Sites > 1 {
		r.Stranger = r.stranger
	}
	return r, nil
}

// Close ends all processes, in order first.
func (r *Ring) Close() {
	r.Archive.Close()
	r.orders.Close()
	r.events.Wait()
}

// times returns seal.quiet and repair.grace.
func (c RingConfig) times() (quiet, grace time.Duration) {
	return cmp.Or(c.Quiet, 2*time.Second), cmp.Or(c.Grace, 10*time.Minute)
}

func (r *Ring) flags() []string {
	quiet, grace := r.cfg.times()
	flags := []string{"dev", "--json", "--dir", r.cfg.Dir, "--sites", fmt.Sprint(r.cfg.Sites), "--nodes", fmt.Sprint(r.cfg.Nodes),
		"--seal-quiet", quiet.String(), "--repair-grace", grace.String()}
	if r.cfg.Survive != "" {
		flags = append(flags, "--survive", r.cfg.Survive)
	}
	if to := r.cfg.Receiver; to != nil {
		flags = append(flags, "--ae", to.Title+"="+to.Address)
	}
	return flags
}

// configure writes what the nodes' configuration files have to say beside what `osteon dev` puts there. JSON is YAML too.
func (r *Ring) configure() error {
	if len(r.cfg.Settings) == 0 && r.cfg.WAN == nil {
		return nil
	}
	if err := os.MkdirAll(r.cfg.Dir, 0o700); err != nil {
		return err
	}
	for s := range r.cfg.Sites {
		for i := range r.cfg.Nodes {
			settings := map[string]any{}
			for k, v := range r.cfg.Settings {
				settings[k] = v
			}
			if r.cfg.WAN != nil {
				listen, advertise, err := r.cfg.WAN.before()
				if err != nil {
					return err
				}
				settings["link"] = map[string]string{"listen": listen, "advertise": advertise}
			}
			if err := writeJSON(filepath.Join(r.cfg.Dir, fmt.Sprintf("%c%d.yaml", 'a'+s, i+1)), settings); err != nil {
				return err
			}
		}
	}
	return nil
}

// heard takes a line that osteon dev printed: a node went down or came up.
func (r *Ring) heard(line []byte) {
	var event struct {
		Event, ID string
		PID       int
	}
	if json.Unmarshal(line, &event) != nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, n := range r.nodes {
		if n.ID == event.ID {
			n.down, n.PID = event.Event == "down", event.PID
		}
	}
}

// target is the archive as a client of one node sees it, with all processes that run.
func (r *Ring) target(at *ringNode) Target {
	t := Target{Name: r.Name, DIMSE: at.DIMSE, AET: at.AET, Web: at.HTTP + "/dicom-web"}
	for _, n := range r.up() {
		t.PIDs, t.Metrics = append(t.PIDs, n.PID), append(t.Metrics, n.HTTP+"/metrics")
	}
	return t
}

// up returns the nodes that run.
func (r *Ring) up() (nodes []ringNode) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, n := range r.nodes {
		if !n.down {
			nodes = append(nodes, *n)
		}
	}
	return nodes
}

// drained reports whether no node that runs has anything unsealed.
func (r *Ring) drained(ctx context.Context) (bool, error) {
	for _, n := range r.up() {
		m, err := scrape(ctx, n.HTTP+"/metrics")
		if err != nil {
			return false, err
		}
		for _, name := range []string{"osteon_archive_unsealed_bytes", "osteon_archive_waiting_instances"} {
			value, ok := m.sum(name)
			if !ok {
				return false, fmt.Errorf("%s/metrics does not say %s", n.HTTP, name)
			}
			if value != 0 {
				return false, nil
			}
		}
	}
	return true, nil
}

// shardBytes returns the size of the shard files of all nodes that run.
func (r *Ring) shardBytes() (total int64) {
	for _, n := range r.up() {
		total += fileBytes(filepath.Join(n.Dir, "shards"))
	}
	return total
}

// leader returns the ID of the node that leads, "" while none does.
func (r *Ring) leader(ctx context.Context) string {
	for _, n := range r.up() {
		if m, err := scrape(ctx, n.HTTP+"/metrics"); err == nil {
			if leads, _ := m.sum("osteon_ring_leader"); leads == 1 {
				return n.ID
			}
		}
	}
	return ""
}

// committed returns the last index that any node which runs knows to be committed.
func (r *Ring) committed(ctx context.Context) (index float64) {
	for _, n := range r.up() {
		if m, err := scrape(ctx, n.HTTP+"/metrics"); err == nil {
			i, _ := m.sum("osteon_ring_commit_index")
			index = max(index, i)
		}
	}
	return index
}

// ready reports whether a node serves.
func (n ringNode) ready(ctx context.Context) bool {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, n.HTTP+"/readyz", nil)
	if err != nil {
		return false
	}
	response, err := http.DefaultTransport.RoundTrip(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	io.Copy(io.Discard, response.Body) // the status says it
	return response.StatusCode == http.StatusOK
}

// kill ends nodes at once, as a power cut does, and returns when they are gone.
func (r *Ring) kill(ctx context.Context, which func(ringNode) bool) error {
	hit := map[string]bool{}
	for _, n := range r.up() {
		if which(n) {
			if err := syscall.Kill(n.PID, syscall.SIGKILL); err != nil {
				return fmt.Errorf("kill %s: %w", n.ID, err)
			}
			hit[n.ID] = true
		}
	}
	if len(hit) == 0 {
		return errors.New("there is no such node to kill")
	}
	return await(ctx, ringWait, "the end of killed nodes", func() bool {
		for _, n := range r.up() {
			if hit[n.ID] {
				return false
			}
		}
		return true
	})
}

// start brings back all nodes that are down; it does not wait for them.
func (r *Ring) start() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, n := range r.nodes {
		if n.down {
			if _, err := fmt.Fprintf(r.orders, "start %s\n", n.ID); err != nil {
				return fmt.Errorf("start %s: %w", n.ID, err)
			}
		}
	}
	return nil
}

// whole reports whether all nodes run and serve.
func (r *Ring) whole(ctx context.Context) bool {
	up := r.up()
	r.mu.Lock()
	all := len(up) == len(r.nodes)
	r.mu.Unlock()
	for _, n := range up {
		all = all && n.ready(ctx)
	}
	return all
}

// join enrols a new node at a site and starts it with settings; it does not wait until it serves. Such a node runs until the ring is closed: start does
// not bring it back.
func (r *Ring) join(ctx context.Context, id, site string, settings map[string]any) error {
	ports, err := freePorts(3)
	if err != nil {
		return err
	}
	at := func(i int) string { return fmt.Sprintf("127.0.0.1:%d", ports[i]) }
	n := &ringNode{ID: id, Site: site, AET: "OSTEON", DIMSE: at(0), HTTP: "http://" + at(1), Dir: filepath.Join(r.cfg.Dir, id)}
	var token struct {
		Token string `json:"token"`
	}
	if err := r.run(ctx, &token, "token", "create", "--site", site); err != nil {
		return err
	}
	file := n.Dir + ".yaml"
	if err := writeJSON(file, settings); err != nil {
		return err
	}
	flags := []string{"--dir", n.Dir, "--dimse", at(0), "--http", at(1), "--link", at(2), "--config", file}
	if out, err := exec.CommandContext(ctx, r.cfg.Binary, append([]string{"join", token.Token, "--name", id, "--site", site}, flags...)...).CombinedOutput(); err != nil {
		return fmt.Errorf("join %s: %w: %s", id, err, bytes.TrimSpace(out))
	}
	cmd := exec.Command(r.cfg.Binary, append([]string{"serve"}, flags...)...)
	cmd.Env = append(os.Environ(), "OSTEON_TRIAL=true") // as the nodes of osteon dev
	if err := r.launch(cmd, n.Dir+".log"); err != nil {
		return err
	}
	n.PID = cmd.Process.Pid
	r.mu.Lock()
	defer r.mu.Unlock()
	r.nodes = append(r.nodes, n)
	return nil
}

// AtStranger ends the name of a Target that Archive.Stranger returns.
const AtStranger = ", at a node without images"

// stranger has a node join the last site that takes no images and keeps no hot copies, unless it is there.
func (r *Ring) stranger(ctx context.Context) (Target, error) {
	site := string(rune('a' + r.cfg.Sites - 1))
	id := fmt.Sprint(site, r.cfg.Nodes+1)
	if up := r.up(); up[len(up)-1].ID != id {
		settings := map[string]any{"journal": map[string]any{"hot_bytes": 1}}
		if to := r.cfg.Receiver; to != nil {
			settings["aes"] = []any{map[string]any{"title": to.Title, "address": to.Address}}
		}
		if err := r.join(ctx, id, site, settings); err != nil {
			return Target{}, err
		}
		if err := r.run(ctx, nil, "node", "cordon", id); err != nil {
			return Target{}, err
		}
		if err := await(ctx, ringWait, "a node that joined", func() bool { return r.whole(ctx) }); err != nil {
			return Target{}, err
		}
	}
	up := r.up()
	t := r.target(&up[len(up)-1])
	t.Name += AtStranger
	return t, nil
}

func writeJSON(file string, v any) error {
	raw, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return os.WriteFile(file, raw, 0o600)
}

// run gives a command of the binary to a node that runs and decodes what it prints as JSON; into may be nil.
func (r *Ring) run(ctx context.Context, into any, args ...string) error {
	up := r.up()
	if len(up) == 0 {
		return errors.New("no node runs")
	}
	cmd := exec.CommandContext(ctx, r.cfg.Binary, append(args, "--json", "--dir", up[0].Dir)...)
	var out, faults bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &faults
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("osteon %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(faults.Bytes()))
	}
	if into == nil {
		return nil
	}
	return json.Unmarshal(out.Bytes(), into)
}

// await polls until done says so.
func await(ctx context.Context, patience time.Duration, what string, done func() bool) error {
	for until := time.Now().Add(patience); !done(); {
		if time.Now().After(until) {
			return fmt.Errorf("waited %s for %s", patience, what)
		}
		if !sleepUntil(ctx, time.Now().Add(pollTime)) {
			return fmt.Errorf("wait for %s: %w", what, ctx.Err())
		}
	}
	return nil
}
