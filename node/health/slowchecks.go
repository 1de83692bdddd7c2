package health

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/node/auth"
	"osteon/raft/catalog"
)

// This file has the checks that may read the whole catalog, and so are too slow for the concerns.

const (
	slowChecksEvery = 10 * time.Minute
	// searchShare keeps the search for one view below a thousandth of the time.
	searchShare = 1000
	// namedMax is how many things one finding names.
	namedMax = 5
)

// SlowChecks returns the jobs that fail while a view or a correction cannot do what was meant. The leader runs them.
func SlowChecks(ring *cluster.View, cat *catalog.Catalog, registry *auth.Registry, now func() time.Time) []cluster.Job {
	views, areSound := viewCheck{cat, registry, now, map[string]bool{}, map[string]time.Time{}}, false
	return []cluster.Job{
		{Name: "check the views of devices and tokens", Every: slowChecksEvery, Step: func(ctx context.Context) error {
			if !ring.Leads() {
				return nil
			}
			return views.run(ctx)
		}},
		{Name: "check the corrections of earlier releases", Every: slowChecksEvery, Step: func(ctx context.Context) error {
			if !ring.Leads() || areSound { // this release makes no such correction
				return nil
			}
			err := checkCorrections(ctx, cat)
			areSound = err == nil
			return err
		}},
	}
}

type viewCheck struct {
	cat      *catalog.Catalog
	registry *auth.Registry
	now      func() time.Time
	matched  map[string]bool      // the views that need no further search
	rests    map[string]time.Time // until when a miss counts without another search
}

// run returns an error that names the readers whose view matches no stored study.
func (c viewCheck) run(ctx context.Context) error {
	if some, err := c.cat.StudiesAfter(ctx, "", 1); len(some) == 0 || err != nil {
		return err
	}
	var idle []string
	var failed error
	check := func(reader string, keys []catalog.Key) {
		if matches, err := c.matches(ctx, keys); err != nil {
			failed = err
		} else if !matches {
			idle = append(idle, reader)
		}
	}
	for _, ae := range c.registry.AEs() {
		if ae.Services&(catalog.ServiceQuery|catalog.ServiceRetrieve) != 0 || ae.Notices&catalog.NoticeStudies != 0 {
			for _, view := range ae.Views {
				check("the AE "+ae.Title, view.Keys)
			}
		}
	}
	for _, token := range c.registry.Tokens() {
		keys, _ := c.registry.View(token.Name)
		check("the token "+token.Name, keys)
	}
	if len(idle) == 0 {
		return failed
	}
	slices.Sort(idle)
	return fmt.Errorf("the view of %s matches no stored study; unless its first study is still to come, correct the view", listed(slices.Compact(idle)))
}

func (c viewCheck) matches(ctx context.Context, keys []catalog.Key) (bool, error) {
	name := fmt.Sprint(keys)
	if len(keys) == 0 || c.matched[name] {
		return true, nil
	}
	began := c.now()
	if began.Before(c.rests[name]) {
		return false, nil
	}
	q := &catalog.Query{Level: catalog.LevelSeries, Relational: true, Limit: 1}
	for _, k := range keys {
		if k.Tag == dicom.Modality { // a view means any series of the study
			k.Tag = dicom.ModalitiesInStudy
		}
		q.Keys = append(q.Keys, catalog.Key{Tag: k.Tag, VR: dicom.VROf(k.Tag), Values: k.Values})
	}
	for _, err := range c.cat.Search(ctx, catalog.Principal{Kind: catalog.PrincipalSystem}, q) {
		c.matched[name] = err == nil
		return err == nil, err
	}
	c.rests[name] = began.Add(searchShare * c.now().Sub(began))
	return false, nil
}

// checkCorrections returns an error that names the corrections in force which an earlier release should
// have refused. No query finds an ID with spaces around it, and all studies without an ID share the empty one.
func checkCorrections(ctx context.Context, cat *catalog.Catalog) error {
	var numbers []string
	for c, err := range cat.UnsortedCorrections(ctx) {
		if err != nil {
			return err
		}
		isPadded := slices.ContainsFunc([]string{c.To.ID, c.To.Issuer}, func(s string) bool { return s != strings.Trim(s, " ") })
		isOfNobody := c.Patient.ID == "" && (c.Kind == catalog.MergePatient || c.Kind == catalog.CorrectPatient)
		if !c.Undone() && (isPadded || isOfNobody) {
			numbers = append(numbers, fmt.Sprint(c.Number))
		}
	}
	if len(numbers) == 0 {
		return nil
	}
	return errors.New("correction " + listed(numbers) + " names an empty Patient ID, or one with spaces around it; " +
		"undo it with osteon qc undo, and correct its studies again")
}

func listed(names []string) string {
	if more := len(names) - namedMax; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:namedMax], ", "), more)
	}
	return strings.Join(names, ", ")
}

// examineBackfill names the studies whose headers the backfill after an upgrade cannot read. Its job does
// not, because a job's error is logged.
func examineBackfill(ctx context.Context, cat *catalog.Catalog, note noting) {
	if review, err := cat.Review(ctx, "", namedMax); err == nil && !review.Walking && len(review.Next) > 0 {
		note("backfill", HealthWarn, "Run osteon study verify for each, and bring back the nodes or disks that it names.",
			"searches may lack values of studies whose headers cannot be read, such as %s", strings.Join(review.Next, ", "))
	}
}
