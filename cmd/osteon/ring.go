package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/textfile"
	"osteon/erasure/place"
	"osteon/node"
)

type initCmd struct {
	listenFlags
	Ring    string `help:"Name of the ring, as shown by osteon status." default:"osteon"`
	Name    string `help:"Name of this node. It must be unique in the ring." default:"a1"`
	Site    string `help:"Site (data centre) of this node." default:"a"`
	Survive string `help:"Failure that stored studies must survive: node, site, site+node or two-sites. Default: the strongest level that the ring can meet."`

	SaveRecoveryKey string `help:"File to save the recovery key to, which opens the automatic key backups. Default: recovery.key beside root.key; move it off the machine afterwards." type:"path" placeholder:"FILE"`
	onceFlag
}

// onceFlag lets containers give init or join at every start.
type onceFlag struct {
	Once bool `help:"Do nothing, and succeed, if the directory already holds a node. Useful in containers."`
}

// done reports whether there is nothing left to do.
func (o onceFlag) done(g *Globals, cfg node.Config) bool {
	if !o.Once || !node.Enrolled(cfg, node.Env{}) {
		return false
	}
	fmt.Fprintf(g.stderr, "%s holds a node already. Nothing was changed.\n", cfg.Dir)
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
	site, err := parse.Site(place.SiteID(c.Site))
	if err != nil {
		return fmt.Errorf("%w: --site: %w", errUsage, err)
	}
	result, err := node.Init(ctx, cfg, node.Env{}, node.InitRequest{
		RingName: parse.Trim(c.Ring), NodeName: parse.Trim(c.Name), Site: site, Backup: backup,
		Escrow: true, RecoveryKey: c.SaveRecoveryKey,
	})
	if err != nil {
		return err
	}
	return g.print(result, func(w io.Writer) {
		fmt.Fprintf(w, "Created ring %s.\nThis is node %s at site %s. Its data is in %s.\n", result.Ring, result.Name, result.Site, cfg.Dir)
		printRestored(w, result.Restored)
		fmt.Fprintf(w, "Root key: %s\n  %s\n", result.RootKey, result.RootKeyNote)
		if result.RecoveryKey != "" {
			fmt.Fprintf(w, "Recovery key: %s\n  %s\n", result.RecoveryKey, result.RecoveryKeyNote)
		} else {
			fmt.Fprintln(w, "The automatic key backup is on. The old ring's recovery key or identity opens it.")
		}
		serve, at := g.next(c.listenFlags)
		fmt.Fprintf(w, "Next: %s\nTo add a node, create a join token: osteon token create%s --site %s\n", serve, at, result.Site)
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
	JoinToken string `arg:"" name:"token" help:"Join token from osteon token create, or @FILE to read it from a file."`
	Name      string `help:"Name of this node. It must be unique in the ring." required:""`
	Site      string `help:"Site (data centre) of this node. Default: the site that the token names."`
	Witness   bool   `help:"Join as a witness: the node votes but stores no images."`
	onceFlag
}

func (c joinCmd) Run(ctx context.Context, g *Globals) error {
	cfg, err := g.loadValid(c.listenFlags)
	if err != nil || c.done(g, cfg) {
		return err
	}
	word := c.JoinToken
	if file, ok := strings.CutPrefix(word, "@"); ok {
		raw, err := textfile.ReadFile(file, secretFileMax)
		if err != nil {
			return fmt.Errorf("%w: %w", errUsage, err)
		}
		word = string(raw)
	}
	token, err := node.ParseToken(parse.Trim(word))
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	result, err := node.Join(ctx, cfg, node.Env{}, node.JoinRequest{
		Token: token, NodeName: parse.Trim(c.Name), Site: place.SiteID(parse.Trim(c.Site)), Witness: c.Witness,
	})
	if err != nil {
		return err
	}
	return g.print(result, func(w io.Writer) {
		serve, _ := g.next(c.listenFlags)
		fmt.Fprintf(w, "Node %s at site %s joined ring %s.\nRoot key: %s\n  %s\nNext: %s\n",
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
	Ready  bool `help:"Exit with code 4 if the node is not ready. Use this as a container health check."`
	Stores bool `help:"Exit with code 4 if the node refuses new images. Use this as a load balancer check: a node can accept images without a quorum."`
}

func (c statusCmd) Run(ctx context.Context, g *Globals, admin *node.Admin) error {
	waiting, cancel := context.WithTimeout(ctx, statusPatience)
	defer cancel()
	s, err := admin.Status(waiting)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%w: the node has not answered for %s; check whether its process is suspended, its disk hangs or the machine is overloaded", node.ErrRing, statusPatience)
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
	fmt.Fprintf(w, "catalog   %d of %d log entries applied, leader %s, %d instances waiting to be indexed\n", s.Applied, s.Commit, orNone(s.Leader), s.Waiting)
	fmt.Fprintf(w, "target    %s\n", targetText(s.Survive))
	printSurvivalUnder(w, "now", s.Survives)
	if !s.Counted.IsZero() {
		fmt.Fprintf(w, "counted   the data line uses the count of %s; run osteon survive for a fresh count\n", s.Counted.Local().Format(time.TimeOnly))
	}
	if r := s.Repair; r.Shards+r.Resting+r.Unreadable > 0 {
		fmt.Fprintf(w, "repair    %s\n", repairLine(r))
	}
	if h := s.Hot; h.Instances > 0 {
		size := ""
		if h.Bytes > 0 {
			size = " (" + bytesText(h.Bytes) + ")"
		}
		fmt.Fprintf(w, "cache     %d sealed instances%s can be read here without other nodes\n", h.Instances, size)
	}
	if s.Note != "" {
		fmt.Fprintf(w, "note      %s\n", s.Note)
	}
	if s.Obsolete != "" {
		fmt.Fprintf(w, "weak      the insecure TLS 1.0 and 1.1 are accepted at %s; remove dimse.tls.obsolete when no device needs them\n", s.Obsolete)
	}
	if s.Damaged > 0 {
		fmt.Fprintf(w, "shards    %d on this node are damaged or missing and not repaired yet; run osteon scrub status to see why\n", s.Damaged)
	}
	if at := s.RootKeyRenewed; time.Since(at) < 30*24*time.Hour {
		fmt.Fprintf(w, "root key  replaced on %s, so older copies of root.key are useless; copy it again and run osteon key verify FILE\n", at.Local().Format(time.DateTime))
	}
	if s.Frozen != nil {
		fmt.Fprintf(w, "frozen    all deletion and erasure has been stopped since %s; run osteon erase list to see why\n", s.Frozen.Local().Format(time.DateTime))
	}
	for _, path := range s.FailedDisks {
		fmt.Fprintf(w, "disk      %s has failed and its shards are being rebuilt on other disks; run osteon disk list to see why\n", path)
	}
	for _, p := range s.Poison {
		fmt.Fprintf(w, "poison    instance %s from %s made this node fail %d times, last at %s; keep the object for a bug report\n",
			escapeText(p.SOPInstanceUID), escapeText(p.Caller), p.Strikes, p.Last.Local().Format(time.DateTime))
	}
	for _, c := range s.Concerns {
		fmt.Fprintf(w, "%-9s %s: %s. %s\n", c.Health, c.Check, escapeText(c.Found), escapeText(c.Remedy))
	}
	printNodes(w, s.Nodes)
}

func targetText(s place.Survive) string {
	if s == place.SurviveNone {
		return "new studies are stored without redundancy"
	}
	return "new studies must survive " + s.Phrase()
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
	t := newTable(w, "NODE", "SITE", "LIVE", "VOTE", "ROLE", "STATE", "LINK", "FREE")
	defer t.flush()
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
		t.row(n.Name, n.Site, live, vote, n.Role, n.State, n.Address, bytesText(n.Free))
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
