package devring

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/erasure/place"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/health"
)

const demoPatience = 60 * time.Second

// DemoResult describes a demo in which every stored instance came back unchanged.
type DemoResult struct {
	Event     string        `json:"event"` // always "demo"
	Ring      place.RingID  `json:"ring"`
	Nodes     []*devNode    `json:"nodes"`
	Studies   int           `json:"studies"`
	Instances int           `json:"instances"`
	Bytes     int64         `json:"bytes"`
	LostSite  string        `json:"lost_site,omitempty"`
	ReadAt    []string      `json:"read_at"` // the nodes that each returned every instance
	Skipped   []skippedFile `json:"skipped"`

	example Sample // a stored instance for the suggested commands
}

// demo stores the files at different nodes, kills a site, reads everything back at each remaining
// node, and restarts the site.
func (r *devRing) demo(ctx context.Context, files sampleSet) (DemoResult, error) {
	result := DemoResult{Event: "demo", Ring: r.Ring, Nodes: r.Nodes}
	r.say("\n1. Store %s over DIMSE. The nodes take turns to receive a study.", term.NumberOf(len(files.Samples), "instance", "instances"))
	stored, refused, err := r.storeAll(ctx, ByStudy(files.Samples))
	r.saySkipped(refused)
	if err != nil {
		return result, err
	}
	if len(stored) == 0 {
		return result, fmt.Errorf("the archive refused every file, for example %s", refused[0])
	}
	studies := ByStudy(stored)
	result.Studies, result.Instances = len(studies), len(stored)
	result.Skipped = append(append([]skippedFile{}, files.Skipped...), refused...)
	result.example = exampleOf(studies)
	if err := r.showStudies(ctx, studies, "stored", func(s health.StudyReport) bool { return r.cmd.Sites == 1 || s.State != "spooled" }); err != nil {
		return result, err
	}

	r.say("2. Seal the studies: erasure-code them and spread the encrypted shards over the sites.")
	if err := r.sealAll(ctx, studies); err != nil {
		return result, err
	}
	if err := r.showStudies(ctx, studies, "sealed", func(s health.StudyReport) bool { return s.State == "sealed" }); err != nil {
		return result, err
	}

	if r.cmd.Sites < 3 {
		r.say("3. No site is killed, because this ring has fewer than three sites.")
	} else {
		result.LostSite = r.Nodes[0].Site
		r.say("3. Kill every process of site %s.", result.LostSite)
	}
	for _, n := range r.Nodes {
		if n.Site == result.LostSite {
			r.kill(n)
		}
	}

	r.say("4. Read everything back at each remaining node, and compare SHA-256 digests.")
	for _, n := range r.Nodes {
		if n.Site == result.LostSite {
			continue
		}
		if result.Bytes, err = r.readAll(ctx, n, studies); err != nil {
			return result, fmt.Errorf("read at node %s: %w", n.ID, err)
		}
		result.ReadAt = append(result.ReadAt, n.ID)
	}
	if result.LostSite == "" {
		return result, nil
	}
	r.say("   The studies that site %s has just received end with a warning, because a scanner there could have added to them.", result.LostSite)
	r.say("5. Restart site %s.", result.LostSite)
	return result, r.bringBack(ctx, result.LostSite)
}

// conclude prints the result, as a summary or as one line of JSON.
func (r *devRing) conclude(result DemoResult) {
	if r.g.JSON {
		r.out.Lock()
		defer r.out.Unlock()
		r.mu.Lock()
		defer r.mu.Unlock()
		json.NewEncoder(r.g.Out).Encode(result)
		return
	}
	without := ""
	if result.LostSite != "" {
		without = " while site " + result.LostSite + " was down"
	}
	r.say("\nRead back %d of %s%s. Every digest was equal.", result.Instances, term.NumberOf(result.Instances, "stored instance", "stored instances"), without)
	if len(result.Skipped) > 0 {
		r.say("Not stored: %s. The files are named above.", countSkipped(result.Skipped))
	}
}

// exampleOf picks an instance near the middle of the largest study.
func exampleOf(studies map[string][]Sample) Sample {
	var largest []Sample
	for _, uid := range slices.Sorted(maps.Keys(studies)) {
		if len(studies[uid]) > len(largest) {
			largest = studies[uid]
		}
	}
	return largest[min(len(largest)*5/9, len(largest)-1)]
}

// storeAll sends each study to the next node in turn.
func (r *devRing) storeAll(ctx context.Context, studies map[string][]Sample) (stored []Sample, refused []skippedFile, err error) {
	total := 0
	for _, samples := range studies {
		total += len(samples)
	}
	bar := r.bar("storing", total)
	defer bar.Done()
	for i, uid := range slices.Sorted(maps.Keys(studies)) {
		n := r.Nodes[i%len(r.Nodes)]
		err := storeSamples(ctx, n, studies[uid], func(s Sample, refusal string) {
			bar.Step()
			if refusal != "" {
				refused = append(refused, skippedFile{s.Path, skipRefused, refusal})
				return
			}
			stored = append(stored, s)
		})
		if err != nil {
			return stored, refused, fmt.Errorf("store at node %s: %w", n.ID, err)
		}
	}
	return stored, refused, nil
}

// sealAll seals every study now instead of after its quiet time.
func (r *devRing) sealAll(ctx context.Context, studies map[string][]Sample) error {
	bar := r.bar("sealing", len(studies))
	defer bar.Done()
	for _, uid := range slices.Sorted(maps.Keys(studies)) {
		if err := admin.Dial(r.Nodes[0].Dir).Seal(ctx, uid); err != nil {
			return fmt.Errorf("seal: %w", err)
		}
		bar.Step()
	}
	return nil
}

// showStudies waits until the last node reports every study as ok. It then prints how many studies
// survive which loss.
func (r *devRing) showStudies(ctx context.Context, studies map[string][]Sample, what string, ok func(health.StudyReport) bool) error {
	client := admin.Dial(r.Nodes[len(r.Nodes)-1].Dir)
	counts := map[string]int{}
	for uid, samples := range studies {
		report, err := r.awaitStudy(ctx, client, uid, what, func(s health.StudyReport) bool { return s.Instances >= len(samples) && ok(s) })
		if err != nil {
			return err
		}
		counts[string(report.Survives.Data)]++
	}
	for _, loss := range slices.Sorted(maps.Keys(counts)) {
		r.say("   %s %s. The data survives the loss of %s.", term.NumberOf(counts[loss], "study is", "studies are"), what, demoLoss(place.Survive(loss)))
	}
	return nil
}

func demoLoss(s place.Survive) string {
	switch s {
	case place.SurviveNode:
		return "any node"
	case place.SurviveSite:
		return "any site"
	case place.SurviveSiteNode:
		return "any site and one more node"
	case place.SurviveTwoSites:
		return "any two sites"
	}
	return "no node"
}

// awaitStudy waits until a node sees a study as ok says: at a node that took no part that is when its
// catalog has applied it.
func (r *devRing) awaitStudy(ctx context.Context, client *admin.Client, uid, what string, ok func(health.StudyReport) bool) (health.StudyReport, error) {
	deadline := time.After(demoPatience)
	for {
		report, err := client.Study(ctx, uid)
		if err == nil && ok(report) {
			return report, nil
		}
		if err != nil && !errors.Is(err, config.ErrNotFound) {
			return report, err
		}
		select {
		case <-ctx.Done():
			return report, ctx.Err()
		case <-deadline:
			return report, fmt.Errorf("a study is not %s after %s: %d instances, %s", what, demoPatience, report.Instances, report.State)
		case <-time.After(devPoll):
		}
	}
}

// readAll finds every study at one node by C-FIND, retrieves it by C-GET, and compares the digests.
// It returns the number of bytes read.
func (r *devRing) readAll(ctx context.Context, n *devNode, studies map[string][]Sample) (total int64, err error) {
	bar := r.bar("reading at "+n.ID, len(studies))
	defer bar.Done()
	began, count := time.Now(), 0
	for uid, samples := range studies {
		if err := findStudy(ctx, n, uid); err != nil {
			return 0, err
		}
		size, err := getStudy(ctx, n, uid, samples)
		if err != nil {
			return 0, err
		}
		total += size
		count += len(samples)
		bar.Step()
	}
	bar.Done()
	r.say("   Node %s returned %s (%s) in %.1f s, every digest equal.", n.ID, term.NumberOf(count, "instance", "instances"), term.Bytes(total), time.Since(began).Seconds())
	return total, nil
}

// bringBack starts the nodes of a site and waits until each is ready and has applied what the others have.
func (r *devRing) bringBack(ctx context.Context, site string) error {
	var survivor *devNode
	for _, n := range r.Nodes {
		if n.Site != site {
			survivor = n
		}
	}
	for _, n := range r.Nodes {
		if n.Site != site {
			continue
		}
		if err := r.start(ctx, n); err != nil {
			return err
		}
	}
	for _, n := range r.Nodes {
		if n.Site != site {
			continue
		}
		other, err := admin.Dial(survivor.Dir).Status(ctx)
		if err != nil {
			return err
		}
		if _, err := r.poll(ctx, n, func(s health.Status) bool { return s.Ready && s.Applied >= other.Applied }); err != nil {
			return err
		}
		r.say("   Node %s has caught up and is ready.", n.ID)
	}
	return nil
}
