package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/bench/internal/everyday"
	"osteon/bench/internal/group"
	"osteon/erasure"
	"osteon/node/listen"
)

const (
	groupStudies = 5000 // without --studies
	// groupStudyBytes is the disk space of one study on a node, with its share of the other records.
	// It counts twice, because the backup begins only if a copy of the catalog fits.
	groupStudyBytes = 2 * 4500
	groupNodeBytes  = 500e6 // comes on top
	// requestTimeout ends one request. After slowMax such requests, the limit is a fifth of it.
	requestTimeout = 20 * time.Second
	slowMax        = 4
)

var requestGoals = map[everyday.Class]goal{
	everyday.Page:     {unit: "ms", limit: 100, times: 2},
	everyday.Overview: {unit: "ms", limit: 1000},
	everyday.Change:   {unit: "ms", times: 1.5},
}

// errUnfinished marks a measurement that ran out of time without showing a fault of the ring.
var errUnfinished = errors.New("a longer --duration is needed")

// A groupRing is a ring with a group's archive.
type groupRing struct {
	*Ring
	archive group.Archive
	peer    string // the address of its oldArchive
	client  *everyday.Client
}

// A groupRun compares a small ring with a large one.
type groupRun struct {
	*play
	rings [2]*groupRing // small, large
	slow  int           // requests that reached their time limit
}

func groupSteps(Options) []Step { return []Step{{Name: "two sizes", Do: []Event{playGroup}}} }

func playGroup(ctx context.Context, p *play) error {
	studies := max(cmp.Or(p.Studies, groupStudies), everyday.StudiesMin)
	if err := checkGroupSpace(p.Dir, studies, len(p.ring.nodes)); err != nil {
		return err
	}
	cfg := p.ring.cfg
	cfg.Dir += "2"
	small, err := StartRing(ctx, cfg)
	if err != nil {
		return err
	}
	g := &groupRun{play: p, rings: [2]*groupRing{
		{Ring: small, archive: group.New(max(studies/1000, everyday.StudiesMin), time.Now())},
		{Ring: p.ring, archive: group.New(studies, time.Now())},
	}}
	for _, r := range g.rings {
		r.Close() // Fill needs stopped nodes
	}
	g.describe()
	for _, r := range g.rings {
		var stop func()
		if r.peer, stop, err = (oldArchive{archive: r.archive}).serve(ctx); err != nil {
			return err
		}
		defer stop()
		defer func() { r.Close() }()
		if err := g.fill(ctx, r); err != nil {
			return err
		}
	}
	if err := g.startBoth(ctx); err != nil {
		return err
	}
	g.settle(ctx)
	g.timeRequests(ctx)
	g.measureBackground(ctx)
	return cmp.Or(ctx.Err(), g.conclude())
}

func checkGroupSpace(dir string, studies, nodes int) error {
	free, total, err := erasure.Space(vfs.Default, dir)
	if err != nil {
		return err
	}
	return checkGroupFits(free, total, dir, studies, nodes)
}

func checkGroupFits(free, total int64, dir string, studies, nodes int) error {
	need := int64(nodes) * (int64(studies)*groupStudyBytes + groupNodeBytes)
	if left := free - need; left < 0 || erasure.BelowReserve(left, total) {
		return fmt.Errorf("%d studies need about %.1f GB above the disk's reserve, but %s has %.1f GB free; "+
			"lower --studies, or choose another --dir", studies, float64(need)/1e9, dir, float64(free)/1e9)
	}
	return nil
}

func (g *groupRun) describe() {
	a := g.rings[1].archive
	g.report.Notes = append(g.report.Notes,
		fmt.Sprintf("The large ring has %d studies of %d patients, %d linked pairs, %d open orders, %d HL7 messages, "+
			"%d shared links and %d studies to migrate. The small ring has %d studies, and the rest in proportion.",
			a.Studies, a.Patients, a.Pairs, a.Orders, a.Messages, a.Links, a.Remotes, g.rings[0].archive.Studies),
		fmt.Sprintf("Nodes in each ring: %d. Both rings and the client share this machine.", len(g.ring.nodes)),
		group.Synthetic,
		fmt.Sprintf("Both queues hold %d sends. The inventory lists a simulated archive.", everyday.Rounds),
		fmt.Sprintf("A request's time is the median of up to %d rounds, each on a new connection. "+
			"A change is timed until a search shows it.", everyday.Rounds))
}

func (g *groupRun) fill(ctx context.Context, r *groupRing) error {
	name, began := fmt.Sprintf("%d studies", r.archive.Studies), time.Now()
	var told time.Time
	cfg := group.Config{Archive: r.archive, Progress: func(done, total int) {
		if time.Since(told) > 10*time.Second {
			told = time.Now()
			g.Say("group, %s: filling, %d%%", name, 100*done/max(total, 1))
		}
	}}
	for _, n := range r.nodes {
		cfg.Nodes = append(cfg.Nodes, group.Node{Dir: n.Dir})
	}
	if err := group.Fill(ctx, cfg); err != nil {
		return fmt.Errorf("fill the ring with %s: %w", name, err)
	}
	g.find(name, "filled in", time.Since(began).Seconds(), "s")
	g.find(name, "catalog tables", float64(measureCatalog(cfg.Nodes[0].Dir).tables)/1e6, "MB")
	return nil
}

// startBoth starts one ring after the other, and times each until it has answered a search.
func (g *groupRun) startBoth(ctx context.Context) error {
	var got [2]reading
	for i, r := range g.rings {
		began := time.Now()
		ring, err := r.reopen()
		if err != nil {
			return err
		}
		n := ring.nodes[0]
		r.Ring, r.client = ring, everyday.NewClient(everyday.Config{
			Archive: r.archive, Socket: listen.AdminSocket(n.Dir), HTTP: strings.TrimPrefix(n.HTTP, "http://"),
			DIMSE: n.DIMSE, HL7: n.HL7, Peer: r.peer, Dial: new(net.Dialer).DialContext, Now: time.Now,
		})
		got[i] = g.send(ctx, r, everyday.Requests[0], 0)
		got[i].value = time.Since(began).Seconds()
		soon, cancel := context.WithTimeout(ctx, ringWait)
		err = r.client.Prepare(soon)
		cancel()
		if err != nil {
			return fmt.Errorf("prepare the ring: %w", err)
		}
	}
	g.add("from start to the first search", goal{unit: "s", limit: 15}, got)
	return nil
}

// A reading is one figure of one ring.
type reading struct {
	value float64
	err   error
}

// send returns the milliseconds of one request.
func (g *groupRun) send(ctx context.Context, r *groupRing, request everyday.Request, round int) reading {
	limit := requestTimeout
	if g.slow >= slowMax && request.Class != everyday.Change {
		limit /= 5
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	began := time.Now()
	err := r.client.Send(ctx, request, round)
	if err != nil && ctx.Err() != nil {
		g.slow++
		err = fmt.Errorf("no result after %s: %w", limit, ctx.Err())
	}
	return reading{time.Since(began).Seconds() * 1000, err}
}

// timeRequests sends each request to both rings in turn, and then checks the answers.
func (g *groupRun) timeRequests(ctx context.Context) {
	first := len(g.report.Growth)
	for _, request := range everyday.Requests {
		got := g.medians(ctx, request)
		if ctx.Err() != nil {
			break
		}
		g.add(request.Name, requestGoals[request.Class], got)
	}
	for _, r := range g.rings {
		g.Say("group, %d studies: comparing the answers with the generator", r.archive.Studies)
		wrong := r.client.Verify(ctx)
		for i := first; i < len(g.report.Growth) && ctx.Err() == nil; i++ {
			row := &g.report.Growth[i]
			r.blame(row, wrong[row.What])
		}
	}
}

// medians repeats a request until its rounds or its share of the time are used up.
func (g *groupRun) medians(ctx context.Context, request everyday.Request) (got [2]reading) {
	share := g.Duration / 5
	if request.Class == everyday.Change {
		share = g.Duration
	}
	var times [2][]float64
	for round, began := 0, time.Now(); round < everyday.Rounds; round++ {
		for turn := range g.rings {
			i := (round + turn) % 2
			got[i] = g.send(ctx, g.rings[i], request, round)
			times[i] = append(times[i], got[i].value)
			slices.Sort(times[i])
			got[i].value = median(times[i])
		}
		if got[0].err != nil || got[1].err != nil || time.Since(began) > share {
			break
		}
	}
	return got
}

func (g *groupRun) add(what string, o goal, got [2]reading) {
	row := o.judge(what, got[0].value, got[1].value)
	for i, r := range g.rings {
		r.blame(&row, got[i].err)
	}
	g.report.Growth = append(g.report.Growth, row)
	g.Say("group, %s: %s, then %s %s %s", what, row.Figure(row.Small), row.Figure(row.Large), row.Verdict, row.Why)
}

// blame enters an error of the ring in a row. It never improves the verdict.
func (r *groupRing) blame(row *Growth, err error) {
	switch {
	case err == nil || row.Verdict == "failed":
		return
	case errors.Is(err, errUnfinished):
		if row.Verdict != "missed" {
			row.Verdict = "open"
		}
	case errors.Is(err, context.DeadlineExceeded):
		row.Verdict = "missed"
	default:
		row.Verdict = "failed"
	}
	row.Why = fmt.Sprintf("with %d studies: %v", r.archive.Studies, err)
}

// conclude counts the verdicts. A wrong answer is an error, and a slow one is not.
func (g *groupRun) conclude() (err error) {
	count := map[string]int{}
	for _, row := range g.report.Growth {
		if count[row.Verdict]++; row.Verdict == "failed" {
			err = errors.Join(err, fmt.Errorf("%s, %s", row.What, row.Why))
		}
	}
	g.report.Notes = append(g.report.Notes, fmt.Sprintf("Targets: %d met, %d missed, %d failed, %d open.",
		count["met"], count["missed"], count["failed"], count["open"]))
	return err
}
