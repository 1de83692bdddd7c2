package adt

import (
	"errors"
	"testing"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

func newCuratedSite(t *testing.T) *site {
	s := newSite(t)
	guard := access.New(access.Config{Now: s.now, Recorder: access.LogRecorder{Log: s.cfg.Log, Hash: s.catalog.UIDHash}})
	s.cfg.Curate = curate.New(curate.Config{Ring: s.cfg.Ring, Guard: guard, Catalog: s.catalog, Finder: query.NewFinder(guard, nil, nil), Identities: s.cfg.Identity,
		Now: s.now, Rand: s.cfg.Rand, Log: s.cfg.Log})
	return s
}

func TestASendersCorrectionsStayUndone(t *testing.T) {
	s := newCuratedSite(t)
	renamed, merged, other := s.image("1", "Dow^Jane", "19700101"), s.image("2", "Roe^Ann", "19800101"), s.image("5", "Low^Eva", "19600101")
	named := s.message("A08", "PID|||1||Doy^Jane||19700101|F")
	named.Who.Name = "hl7:HIS"
	s.apply(named)
	s.send("A08", "PID|||1||Doo^Jane||19700101|F")
	merge := s.message("A40", "PID|||3||Row^Ann||19800101|F", "MRG|2")
	s.apply(merge)
	s.send("A08", "PID|||4||Pow^Mia||19900101|F")
	late := s.image("4", "Poe^Mia", "19900101")
	s.sender.Name = "THIS"
	s.send("A08", "PID|||5||Lowe^Eva||19600101|F")

	his := curate.Selection{Sender: "HIS"}
	_, code, err := s.cfg.Curate.PreviewUndo(s.ctx, person, his)
	s.must(err)
	if result, err := s.cfg.Curate.UndoSelected(s.ctx, person, his, code, "test feed"); result.Undone != 4 || err != nil {
		t.Fatalf("got %+v, %v; want 4 undone", result, err)
	}
	s.apply(named)
	s.apply(merge)
	s.must(s.enforceAll(s.ctx))
	s.want(s.image("1", "Dow^Jane", "19700101"), "1|Dow^Jane|19700101|F")
	s.want(renamed, "1|Dow^Jane|19700101|F")
	s.want(merged, "2|Roe^Ann|19800101|F")
	s.want(late, "4|Poe^Mia|19900101|F")
	s.want(other, "5|Lowe^Eva|19600101|F")
}

func TestBulkUndoRemovesASendersLinks(t *testing.T) {
	s := newCuratedSite(t)
	link := func(sender, id string) inbox.Received {
		m := s.message("A24", "PID|||"+id, "PID|||C"+id+"^^^CLINIC")
		m.Who.Name = "hl7:" + sender
		s.apply(m)
		return m
	}
	link("HIS", "1")
	his := curate.Selection{Sender: "HIS", Since: s.now()}
	wrong := link("HIS", "2")
	link("RIS", "3")
	link("HIS", "4")
	_, stale, err := s.cfg.Curate.PreviewUndo(s.ctx, person, his)
	s.must(err)
	_, err = s.cfg.Identity.Link(s.ctx, person, identity.Change{Patient: key("4"), Other: key("C4@CLINIC"), Why: "HL7 A24 from HIS"})
	s.must(err)
	if _, err := s.cfg.Curate.UndoSelected(s.ctx, person, his, stale, "test feed"); !errors.Is(err, status.ErrConflict) {
		t.Errorf("after a curator confirmed a link: got %v, want a conflict", err)
	}
	_, code, err := s.cfg.Curate.PreviewUndo(s.ctx, person, his)
	s.must(err)
	link("HIS", "5")
	_, err = s.cfg.Curate.UndoSelected(s.ctx, person, his, code, "test feed")
	s.must(err)
	s.apply(wrong)
	s.wantLinked("2")
	for _, id := range []string{"1", "3", "4", "5"} {
		s.wantLinked(id, "C"+id+"@CLINIC")
	}
}

// Before edition 6, an erasure takes its studies whoever has them by then.
func TestBulkUndoLeavesAStudyOfAnErasureItsPatient(t *testing.T) {
	s := newCuratedSite(t)
	s.edition = catalog.EditionHL7
	s.do(catalog.PutSetting{Key: catalog.SettingEdition, Value: []byte("5")})
	study := s.image("2", "Roe^Ann", "19800101")
	s.send("A40", "PID|||3||Roe^Ann||19800101|F", "MRG|2")
	s.do(catalog.PutRequest{Request: catalog.Request{ID: [16]byte{1}, Kind: catalog.EraseStudies, Studies: []string{study}, Why: "test"}})
	his := curate.Selection{Sender: "HIS"}
	_, code, err := s.cfg.Curate.PreviewUndo(s.ctx, person, his)
	s.must(err)
	if result, err := s.cfg.Curate.UndoSelected(s.ctx, person, his, code, "test feed"); len(result.Failed) != 1 || err != nil {
		t.Errorf("got %+v, %v; want one failure", result, err)
	}
	s.want(study, "3|Roe^Ann|19800101|F")
}
