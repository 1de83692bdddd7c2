//go:build full && long && linux

package main

import (
	"slices"
	"time"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/share"
	"osteon/node/admin"
	"osteon/node/health"
)

const labClockJump = 11 * 365 * 24 * time.Hour

// correct makes a correction at a node, and wants it dated with the real time.
func (g *guest) correct(request admin.CorrectionRequest) admin.Correction {
	l := g.lab
	l.t.Helper()
	l.awaitApplied(g.testNode)
	request.Why = "a mistake"
	c, err := g.admin().Correct(l.t.Context(), request)
	l.check(err)
	if time.Since(c.At).Abs() > time.Minute {
		l.t.Errorf("%s dates a correction %s", g.ID, c.At)
	}
	return c
}

func (g *guest) correctNewStudy() admin.Correction {
	g.lab.t.Helper()
	return g.correct(admin.CorrectionRequest{
		Kind: "study correct", Study: g.lab.store(g).study, Values: map[string]string{"AccessionNumber": "B1"},
	})
}

// undo lets the corrected studies equal the ledger again.
func (g *guest) undo(corrections ...admin.Correction) {
	g.lab.t.Helper()
	for _, c := range corrections {
		_, err := g.admin().UndoCorrection(g.lab.t.Context(), c.Number, "no mistake")
		g.lab.check(err)
	}
}

// All clocks are years ahead, and then one for half a minute. The ring says so, and keeps its time.
func labClock(l *lab, north, south, _ *guest) {
	ctx := l.t.Context()
	north.run("osteon retention set general --years 10")
	l.each(func(g *guest) { g.setClock(labClockJump) })
	together := north.correctNewStudy()
	north.await("osteon status --json | grep 'clock jump'")
	l.each(func(g *guest) { g.setClock(0) })
	north.await("osteon status --json | tee /run/said; grep -q leader /run/said; ! grep -i clock /run/said")

	south.setClock(labClockJump)
	back := time.After(30 * time.Second)
	during := south.correctNewStudy()
	north.await("osteon status | tee /run/said; grep -i clock /run/said | grep " + south.ID)
	<-back
	south.setClock(0)
	l.awaitWhole()

	shared, other := l.store(north), l.store(north)
	l.awaitApplied(l.nodes...)
	_, err := north.admin().CreateShare(ctx, share.Request{Studies: []string{shared.study}})
	l.check(err)
	move := north.correct(admin.CorrectionRequest{
		Kind: "series move", Study: other.study, Series: other.series, ToStudy: shared.study,
	})
	if links, err := north.admin().Shares(ctx, shared.study); len(links) != 1 || links[0].State != share.Suspended {
		l.t.Errorf("got %+v and %v, want the link suspended, because its study has another patient's series", links, err)
	}
	north.undo(move, during, together)

	rules, err := north.admin().Retention(ctx)
	l.check(err)
	for years, want := range map[int]bool{5: false, 12: true} {
		due, err := north.admin().ExpiredBy(ctx, rules, time.Now().AddDate(years, 0, 0))
		l.check(err)
		for _, study := range []string{together.Study, during.Study, shared.study} {
			if slices.ContainsFunc(due, func(e curate.Expired) bool { return e.Study == study }) != want {
				l.t.Errorf("study %s expires within %d years: got %t, want %t", study, years, !want, want)
			}
		}
	}
}

// A backup that was written across a jump of the clock is restored to the time asked for. Root
// follows "The catalog is poisoned" in docs/guide/runbook.md.
func labRestoreAt(l *lab, north, south, east *guest) {
	awaitBackup := func() {
		before := l.awaitReady(east.testNode).BackedUp
		l.awaitStatus(east.testNode, "extends its backup", func(s health.Status) bool { return !s.BackedUp.Equal(before) })
	}
	east.setClock(labClockJump)
	l.store(east)
	awaitBackup()
	east.setClock(0)
	kept := east.correctNewStudy()
	l.awaitStatus(east.testNode, "has the correction in its backup", func(s health.Status) bool {
		return s.BackedUp.After(kept.At.Add(time.Second)) && time.Until(s.BackedUp) < time.Minute
	})
	time.Sleep(2 * time.Second) // the guest's clock is set no more exactly
	at := time.Now()
	time.Sleep(2 * time.Second)
	east.correctNewStudy() // readBack shows whether the restore undoes this one
	awaitBackup()

	l.each(func(g *guest) { g.run("systemctl stop osteon") })
	l.t.Log(east.run(`osteon restore --in-place --at %s --identity /share/recovery.key --name %s --site %s --config %s
		systemctl start osteon`, at.Format(time.RFC3339), east.ID, east.Site, labConfig))
	east.wantOwnFiles()
	for _, g := range []*guest{north, south} {
		token := east.run("osteon token create --site %s 2>/dev/null", g.Site)
		g.run("osteon join %s --adopt --config %s; systemctl start osteon", token, labConfig)
		g.wantOwnFiles()
	}
	east.await("osteon restore status")
	east.run("osteon restore finish")
	list, err := east.admin().Corrections(l.t.Context())
	l.check(err)
	if !slices.ContainsFunc(list, func(c admin.Correction) bool { return c.Study == kept.Study && c.UndoneAt == nil }) {
		l.t.Fatalf("the restore to %s lost the correction of %s", at, kept.At)
	}
	east.undo(kept)
}
