package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/erasure/place"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/health"
)

// statusPatience is how long osteon status waits: a node waits only briefly for the others.
const statusPatience = 10 * time.Second

type statusCmd struct {
	Ready  bool `help:"Exit with code 4 if the node is not ready. Use this as a container health check."`
	Stores bool `help:"Exit with code 4 if the node refuses new images. Use this as a load balancer check: a node can accept images without a quorum."`
}

func (c statusCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	waiting, cancel := context.WithTimeout(ctx, statusPatience)
	defer cancel()
	s, err := client.Status(waiting)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%w: the node has not answered for %s; check whether its process is suspended, its disk hangs or the machine is overloaded", config.ErrRing, statusPatience)
	}
	if err != nil {
		return err
	}
	if err := g.print(s, func(w io.Writer) { printStatus(w, s) }); err != nil {
		return err
	}
	if c.Ready && !s.Ready {
		return fmt.Errorf("%w: %s", config.ErrRing, s.NotReady)
	}
	if c.Stores && s.NotStoring != "" {
		return fmt.Errorf("%w: %s", config.ErrRing, s.NotStoring)
	}
	return nil
}

func printStatus(w io.Writer, s health.Status) {
	fmt.Fprintf(w, "ring      %s %s\n", s.RingName, s.Ring)
	fmt.Fprintf(w, "node      %s at site %s, up %s, %s\n", s.Name, s.Site, s.Uptime, readiness(s))
	fmt.Fprintf(w, "listens   DIMSE %s (AE %s), HTTP %s, link %s%s\n", s.DIMSE, s.AET, s.HTTP, s.Link, optionalPorts(s.Endpoints))
	fmt.Fprintf(w, "catalog   %d of %d log entries applied, leader %s, %d instances waiting to be indexed\n", s.Applied, s.Commit, orNone(s.Leader), s.Waiting)
	fmt.Fprintf(w, "target    %s\n", targetText(s.Survive))
	printSurvivalUnder(w, "now", s.Survives)
	if !s.Counted.IsZero() {
		fmt.Fprintf(w, "counted   the data line uses the count of %s; run osteon survive for a fresh count\n", s.Counted.Local().Format(time.TimeOnly))
	}
	if u := s.Usage; u != nil && u.ReceivedBytes > 0 {
		fmt.Fprintf(w, "sealed    %s received, %s stored (%.2f to 1), %s on disks with redundancy\n",
			term.Bytes(u.ReceivedBytes), term.Bytes(u.StoredBytes), u.Ratio, term.Bytes(u.ShardBytes))
		if u.UncompressedPacks > 0 {
			fmt.Fprintf(w, "          %s is not compressed; see osteon job compress --help\n", term.Bytes(u.UncompressedBytes))
		}
	}
	if q := s.Questions; q != nil && q.Open > 0 {
		fmt.Fprintf(w, "questions %d open, the oldest since %s; see osteon qc list\n", q.Open, q.Oldest.Local().Format(time.DateTime))
	}
	if r := s.Repair; r.Shards+r.Resting+r.Unreadable > 0 || r.Degraded && !r.Outdated {
		fmt.Fprintf(w, "repair    %s\n", repairLine(r))
	}
	if h := s.Hot; h.Instances > 0 || h.CachedBytes > 0 {
		size := ""
		if h.Bytes > h.CachedBytes {
			size = " (" + term.Bytes(h.Bytes-h.CachedBytes) + ")"
		}
		if h.CachedBytes > 0 {
			size += " and " + term.Bytes(h.CachedBytes) + " of older studies"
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
	if !s.BackedUp.IsZero() {
		fmt.Fprintf(w, "backup    current as of %s; %s\n", s.BackedUp.Local().Format(time.DateTime),
			choose(s.RestoreProved.IsZero(), "no restore has been proved yet", "a restore was last proved on "+s.RestoreProved.Local().Format(time.DateTime)))
	}
	if s.Frozen != nil {
		fmt.Fprintf(w, "frozen    all deletion and erasure has been stopped since %s; run osteon erase list to see why\n", s.Frozen.Local().Format(time.DateTime))
	}
	for _, path := range s.FailedDisks {
		fmt.Fprintf(w, "disk      %s has failed, and its shards are rebuilt on other disks unless it returns; run osteon disk list to see why\n", path)
	}
	for _, p := range s.Poison {
		fmt.Fprintf(w, "poison    instance %s from %s made this node fail %d times, last at %s; keep the object for a bug report\n",
			term.Escape(p.SOPInstanceUID), term.Escape(p.Caller), p.Strikes, p.Last.Local().Format(time.DateTime))
	}
	for _, c := range statusWarnings(s) {
		fmt.Fprintf(w, "%-9s %s: %s. %s\n", c.Health, term.Escape(c.Check), term.Escape(c.Found), term.Escape(c.Remedy))
	}
	printNodes(w, s.Nodes)
}

func optionalPorts(e health.Endpoints) (text string) {
	for _, port := range [][2]string{{"DIMSE TLS", e.DIMSETLS}, {"HL7", e.HL7}, {"HL7 TLS", e.HL7TLS}, {"shared links", e.Share}} {
		if port[1] != "" {
			text += ", " + port[0] + " " + port[1]
		}
	}
	return text
}

// statusWarnings returns the problems and concerns that have no line of their own in the status.
func statusWarnings(s health.Status) (list []health.Finding) {
	for _, p := range s.Problems {
		hasLine := p.Check == "ready" || p.Check == "poison" || p.Check == "shards" && s.Damaged > 0 || strings.HasPrefix(p.Check, "disk ")
		if p.Check == "deletions" || hasLine && slices.Equal(p.Nodes, []string{s.Name}) {
			continue
		}
		list = append(list, withNodes(p))
	}
	return append(list, s.Concerns...)
}

func targetText(s place.Survive) string {
	if s == place.SurviveNone {
		return "new studies are stored without redundancy"
	}
	return "new studies must survive " + s.Phrase()
}

func readiness(s health.Status) string {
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

func printNodes(w io.Writer, nodes []health.NodeStatus) {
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
		t.row(n.Name, n.Site, live, vote, n.Role, n.State, n.Address, choose(n.Free == place.NoRoom, "full", term.Bytes(n.Free)))
	}
}
