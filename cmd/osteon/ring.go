package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"osteon/erasure/place"
	"osteon/node"
)

type initCmd struct {
	listenFlags
	Ring    string `help:"Name of the ring, for people." default:"osteon"`
	Name    string `help:"Name of this node, unique in the ring." default:"a1"`
	Site    string `help:"Site (data centre) of this node." default:"a"`
	Survive string `help:"What new packs shall survive: node, site, site+node, two-sites; default: the strongest the ring can meet."`
	onceFlag
}

// onceFlag lets containers give init or join at every start.
type onceFlag struct {
	Once bool `help:"Succeed without doing anything where the directory holds a node already."`
}

// done reports whether there is nothing left to do.
func (o onceFlag) done(g *Globals, cfg node.Config) bool {
	if !o.Once || !node.Enrolled(cfg, node.Env{}) {
		return false
	}
	fmt.Fprintf(g.stderr, "%s holds a node already: nothing to do.\n", cfg.Dir)
	return true
}

func (c initCmd) Run(ctx context.Context, g *Globals) error { return c.found(ctx, g, nil) }

// found founds a ring, from a backup where there is one.
func (c initCmd) found(ctx context.Context, g *Globals, backup io.Reader) error {
	cfg, err := g.loadWith(c.listenFlags, func(cfg *node.Config) {
		if c.Survive != "" {
			cfg.Survive = place.Survive(c.Survive)
		}
	})
	if err != nil || c.done(g, cfg) {
		return err
	}
	result, err := node.Init(ctx, cfg, node.Env{}, node.InitRequest{
		RingName: c.Ring, NodeName: c.Name, Site: place.SiteID(c.Site), Backup: backup,
	})
	if err != nil {
		return err
	}
	return g.print(result, func(w io.Writer) {
		fmt.Fprintf(w, "Ring %s founded; this is node %s of site %s in %s.\n", result.Ring, result.Name, result.Site, cfg.Dir)
		printRestored(w, result.Restored)
		fmt.Fprintf(w, "Root key: %s\n  %s\n", result.RootKey, result.RootKeyNote)
		serve, at := g.next(c.listenFlags)
		fmt.Fprintf(w, "Next: %s\nThen, for each further node: osteon token create%s --site %s\n", serve, at, result.Site)
	})
}

// next returns the command that starts the node which was just made with flags, and those with which others find it: none for that of the package.
func (g *Globals) next(flags listenFlags) (serve, at string) {
	given := flags.given(new(node.Config))
	if g.File == g.installed && g.Dir == "" {
		for _, o := range given { // the service has no flags
			serve += fmt.Sprintf("set %s to %s in %s, then ", o.setting, o.value, g.File)
		}
		return serve + "sudo systemctl enable --now osteon", ""
	}
	if g.File != "" {
		at = " --config " + g.File
	}
	if g.Dir != "" {
		at += " --dir " + g.Dir
	}
	serve = "osteon serve" + at
	for _, o := range given {
		serve += " --" + o.flag + " " + o.value
	}
	return serve, at
}

type joinCmd struct {
	listenFlags
	JoinToken string `arg:"" name:"token" help:"The word that osteon token create printed, or @FILE that holds it."`
	Name      string `help:"Name of this node, unique in the ring." required:""`
	Site      string `help:"Site (data centre) of this node; default: the token's."`
	Witness   bool   `help:"Vote only, keep no data."`
	onceFlag
}

func (c joinCmd) Run(ctx context.Context, g *Globals) error {
	cfg, err := g.loadValid(c.listenFlags)
	if err != nil || c.done(g, cfg) {
		return err
	}
	word := c.JoinToken
	if file, ok := strings.CutPrefix(word, "@"); ok {
		raw, err := os.ReadFile(file)
		if err != nil {
			return fmt.Errorf("%w: %w", errUsage, err)
		}
		word = string(raw)
	}
	token, err := node.ParseToken(word)
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	result, err := node.Join(ctx, cfg, node.Env{}, node.JoinRequest{
		Token: token, NodeName: c.Name, Site: place.SiteID(c.Site), Witness: c.Witness,
	})
	if err != nil {
		return err
	}
	return g.print(result, func(w io.Writer) {
		serve, _ := g.next(c.listenFlags)
		fmt.Fprintf(w, "Node %s of site %s enrolled in ring %s.\nRoot key: %s\n  %s\nNext: %s\n",
			result.Name, result.Site, result.Ring, result.RootKey, result.RootKeyNote, serve)
	})
}

type serveCmd struct{ listenFlags }

func (c serveCmd) Run(ctx context.Context, g *Globals) error {
	cfg, err := g.loadValid(c.listenFlags)
	if err != nil {
		return err
	}
	log, err := node.NewLog(g.stderr, cfg.Log)
	if err != nil {
		return fmt.Errorf("%w: %w", errConfig, err)
	}
	spareThread()
	defer paceCollector()()
	return node.Run(ctx, cfg, node.Env{Log: log})
}

// admin returns a client of the node that the flags name, else of the one that is installed here.
func (g *Globals) admin() (*node.Admin, error) {
	if _, err := os.Stat(g.installed); err == nil && g.Dir == "" && g.File == "" {
		g.File = g.installed
	}
	cfg, faults, err := g.load(listenFlags{})
	if err != nil {
		return nil, err
	}
	if len(faults) > 0 {
		return nil, fmt.Errorf("%w: %s", errConfig, strings.Join(faults, "\n"))
	}
	if cfg.Dir == "" {
		return nil, fmt.Errorf("%w: name the node's directory with --dir or OSTEON_DIR, or its configuration file with --config", errUsage)
	}
	return node.Dial(cfg.Dir), nil
}

// statusPatience is how long osteon status waits: a node knows the answer without asking anybody.
const statusPatience = 10 * time.Second

type statusCmd struct {
	Ready  bool `help:"Exit with 4 when the node is not ready: a health check for containers."`
	Stores bool `help:"Exit with 4 when the node takes no stores, which it does without a quorum too: a check for whatever leads scanners to nodes."`
}

func (c statusCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	waiting, cancel := context.WithTimeout(ctx, statusPatience)
	defer cancel()
	s, err := admin.Status(waiting)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%w: the node has not answered for %s: its process was stopped, its disk stands still, or the machine has too much to do", node.ErrRing, statusPatience)
	}
	if err != nil {
		return err
	}
	if err := g.print(s, func(w io.Writer) { printStatus(w, s) }); err != nil {
		return err
	}
	if c.Ready && !s.Ready {
		return fmt.Errorf("%w: %s", node.ErrRing, s.NotReady)
	}
	if c.Stores && s.NotStoring != "" {
		return fmt.Errorf("%w: %s", node.ErrRing, s.NotStoring)
	}
	return nil
}

func printStatus(w io.Writer, s node.Status) {
	fmt.Fprintf(w, "ring      %s %s\n", s.RingName, s.Ring)
	fmt.Fprintf(w, "node      %s at site %s, up %s, %s\n", s.Name, s.Site, s.Uptime, readiness(s))
	fmt.Fprintf(w, "listens   DIMSE %s (AE %s), HTTP %s, link %s\n", s.DIMSE, s.AET, s.HTTP, s.Link)
	fmt.Fprintf(w, "catalog   applied %d of %d, leader %s, %d instances waiting\n", s.Applied, s.Commit, orNone(s.Leader), s.Waiting)
	fmt.Fprintf(w, "promise   new packs survive: %s\n", s.Survive.Phrase())
	printSurvivalUnder(w, "now", s.Survives)
	if !s.Counted.IsZero() {
		fmt.Fprintf(w, "counted   the data at %s, with the nodes as they are now; osteon survive counts now\n", s.Counted.Local().Format(time.TimeOnly))
	}
	if r := s.Repair; r.Shards+r.Resting+r.Unreadable > 0 {
		fmt.Fprintf(w, "repair    %s\n", repairLine(r))
	}
	if h := s.Hot; h.Instances > 0 {
		fmt.Fprintf(w, "hot       %d sealed instances, %s, can be read here without other nodes\n", h.Instances, bytesText(h.Bytes))
	}
	if s.Note != "" {
		fmt.Fprintf(w, "note      %s\n", s.Note)
	}
	if s.Obsolete != "" {
		fmt.Fprintf(w, "weak      TLS 1.0 and 1.1 are spoken at %s (dimse.tls.obsolete); turn it off when the last machine that needs it is gone\n", s.Obsolete)
	}
	if s.Damaged > 0 {
		fmt.Fprintf(w, "shards    %d are damaged or missing here and not mended yet; osteon scrub status says why\n", s.Damaged)
	}
	if at := s.RootKeyRenewed; time.Since(at) < 30*24*time.Hour {
		fmt.Fprintf(w, "root key  renewed on %s: copies of root.key from before open nothing; osteon key verify FILE checks one\n", at.Local().Format(time.DateTime))
	}
	if s.Frozen != nil {
		fmt.Fprintf(w, "frozen    since %s nothing is deleted or erased in the ring; osteon erase list says why\n", s.Frozen.Local().Format(time.DateTime))
	}
	for _, path := range s.FailedDisks {
		fmt.Fprintf(w, "disk      the one at %s has failed, what it held is made again elsewhere; osteon disk list says why\n", path)
	}
	for _, p := range s.Poison {
		fmt.Fprintf(w, "poison    %s from %s made this node fail %d times, last %s\n", p.SOPInstanceUID, p.Caller, p.Strikes, p.Last.Local().Format(time.DateTime))
	}
	printNodes(w, s.Nodes)
}

func readiness(s node.Status) string {
	if s.Ready {
		return "ready"
	}
	return "not ready: " + s.NotReady
}

func orNone(s string) string {
	if s == "" {
		return "none"
	}
	return s
}

func printNodes(w io.Writer, nodes []node.NodeStatus) {
	t := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	defer t.Flush()
	fmt.Fprintln(t, "NODE\tSITE\tLIVE\tVOTE\tROLE\tSTATE\tLINK\tFREE")
	for _, n := range nodes {
		vote := "-"
		switch {
		case n.Leader:
			vote = "leader"
		case n.Voter:
			vote = "voter"
		}
		live := "up"
		if !n.Live {
			live = "down"
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", n.Name, n.Site, live, vote, n.Role, n.State, n.Address, bytesText(n.Free))
	}
}

func bytesText(n int64) string {
	switch {
	case n <= 0:
		return "-"
	case n >= 1e9:
		return fmt.Sprintf("%.1f GB", float64(n)/1e9)
	case n >= 1e6:
		return fmt.Sprintf("%.1f MB", float64(n)/1e6)
	default:
		return fmt.Sprintf("%d B", n)
	}
}

type studyCmd struct {
	List   studyListCmd   `cmd:"" help:"List studies."`
	Show   studyShowCmd   `cmd:"" help:"Show where a study's bytes are and what they survive."`
	Verify studyVerifyCmd `cmd:"" help:"Read every instance of a study and compare its digest."`
	Seal   studySealCmd   `cmd:"" help:"Seal a study now instead of when it has been quiet."`
	Warm   studyWarmCmd   `cmd:"" help:"Bring a study to a site, to be read there without other sites."`

	Move    studyMoveCmd    `cmd:"" help:"Give a study to another patient, or show it or a series of it in another study; what was received stays."`
	Correct studyCorrectCmd `cmd:"" help:"Correct attributes of a study or of a series of it; what was received stays."`
	Undo    undoCmd         `cmd:"" help:"Undo a correction."`

	Reject  studyRejectCmd  `cmd:"" help:"Hide a study, or a part of it, as a rejection note does."`
	Restore studyRestoreCmd `cmd:"" help:"Show again what was rejected."`
	Delete  studyDeleteCmd  `cmd:"" help:"Delete what was rejected, for good and at every node."`
	Readmit studyReadmitCmd `cmd:"" help:"Take in what was sent again after it had been deleted."`
	Hold    studyHoldCmd    `cmd:"" help:"Keep a study from being deleted."`
	Release studyReleaseCmd `cmd:"" help:"End holds on a study."`
	Erase   studyEraseCmd   `cmd:"" help:"Ask for studies to be erased so that no copy, however old, can be read again; two approvers have to approve it."`
}

type studyListCmd struct {
	Limit int `help:"How many at most." default:"100"`
}

func (c studyListCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	list, err := admin.Studies(ctx, c.Limit)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		t := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
		defer t.Flush()
		fmt.Fprintln(t, "STUDY\tDATE\tMODALITY\tSERIES\tINSTANCES\tSTATE")
		for _, s := range list {
			fmt.Fprintf(t, "%s\t%s\t%s\t%d\t%d\t%s\n", s.Study, s.Date, s.Modality, s.Series, s.Instances, s.State)
		}
		if len(list) == c.Limit {
			fmt.Fprintf(t, "(the first %d; --limit shows more)\n", c.Limit)
		}
	})
}

type studyShowCmd struct {
	UID string `arg:"" help:"Study Instance UID."`
}

func (c studyShowCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	r, err := admin.Study(ctx, c.UID)
	if err != nil {
		return err
	}
	return g.print(r, func(w io.Writer) { printStudy(w, r) })
}

func printStudy(w io.Writer, r node.StudyReport) {
	fmt.Fprintf(w, "study     %s\nstate     %s, %d instances in %d series, %s\n", r.Study, r.State, r.Instances, r.Series, bytesText(r.Bytes))
	for _, h := range r.Holds {
		fmt.Fprintf(w, "held      %s: %s\n", h.ID, h.Reason)
	}
	printSurvivalUnder(w, "now", r.Survives)
	if r.Wanted != "" {
		fmt.Fprintf(w, "wanted    %s: it is sealed anew when the ring can do that\n", r.Wanted.Phrase())
	}
	for _, p := range r.Packs {
		fmt.Fprintf(w, "pack      %s  %s, %s, %s\n", p.Pack, p.Geometry, bytesText(p.Bytes), survivalText(p.Survives, outOfReach))
		for i, s := range p.Shards {
			state := ""
			switch {
			case s.Removed:
				state = " (removed for good)"
			case !s.Live:
				state = " (down)"
			}
			fmt.Fprintf(w, "  shard %d at %s%s\n", i, s.Node, state)
		}
	}
	for _, v := range r.Versions {
		served := "served"
		if !v.Served {
			served = "further version, in QC"
		}
		if v.Rejected != "" {
			served = v.Rejected
		}
		where := strings.Join(v.Holders, ", ")
		if v.Pack != "" {
			where = "pack " + v.Pack
		}
		fmt.Fprintf(w, "version   %s  %s, %s, %s: %s\n", v.SOPInstanceUID, served, v.State, bytesText(v.Bytes), where)
	}
}

type studyVerifyCmd struct {
	UID string `arg:"" help:"Study Instance UID."`
}

func (c studyVerifyCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	r, err := admin.Verify(ctx, c.UID)
	if err != nil {
		return err
	}
	err = g.print(r, func(w io.Writer) {
		fmt.Fprintf(w, "%d of %d instances good, %s read\n", r.Good, r.Instances, bytesText(r.Bytes))
		for _, f := range r.Faults {
			fmt.Fprintln(w, f)
		}
	})
	if err == nil && r.Good < r.Instances {
		err = fmt.Errorf("%w: %d of %d instances are not readable", errPartly, r.Instances-r.Good, r.Instances)
	}
	return err
}

type studySealCmd struct {
	UID string `arg:"" help:"Study Instance UID."`
}

func (c studySealCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	if err := admin.Seal(ctx, c.UID); err != nil {
		return err
	}
	return g.print(map[string]string{"study": c.UID, "state": "sealed"}, func(w io.Writer) { fmt.Fprintln(w, "sealed") })
}
