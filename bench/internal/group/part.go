package group

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/adt"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/hl7/orders"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/share"
	"osteon/dicomsvc/workflow"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// A part writes some whole blocks. It runs the real services on a catalog in memory, so it knows no
// format of a record.
type part struct {
	*generator
	permit   catalog.Permit
	from, to Sizes
	random   *rand.ChaCha8
	log      *slog.Logger

	catalog    *catalog.Catalog
	ring       *cluster.View
	guard      *access.Guard
	identities *identity.Service
}

func newPart(g *generator, permit catalog.Permit, first, end int) *part {
	var seed [32]byte
	binary.BigEndian.PutUint64(seed[:], uint64(first))
	return &part{
		generator: g, permit: permit, from: SizesOf(first), to: SizesOf(end),
		random: rand.NewChaCha8(seed), log: slog.New(slog.DiscardHandler),
	}
}

func (p *part) now() time.Time { return p.Now }

type noAudit struct{}

func (noAudit) Record(context.Context, access.Record) {}

func (p *part) fill(ctx context.Context, c *catalog.Catalog) error {
	self := p.member.Self().Node
	p.catalog = c
	p.ring = cluster.New(cluster.Config{Self: self, Catalog: c, Topology: func() []place.Node { return p.nodes }, Now: p.now})
	p.guard = access.New(access.Config{Self: self, Recorder: noAudit{}, Now: p.now})
	p.identities = identity.New(identity.Config{Catalog: c, Ring: p.ring, Guard: p.guard, Now: p.now, Rand: p.random, Log: p.log})
	// Studies come first, because ring time cannot go back.
	steps := []func(context.Context) error{p.storeStudies, p.linkPatients, p.shareStudies, p.receiveMessages, p.listRemotes}
	if p.from.Studies == 0 {
		steps = append(steps, p.configure)
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (p *part) linkPatients(ctx context.Context) (err error) {
	for i := p.from.Pairs; i < p.to.Pairs && err == nil; i++ {
		one, other := p.Pair(i)
		change := identity.Change{Patient: one.Key(), Other: other.Key(), Why: "Known at two hospitals"}
		_, err = p.identities.Link(ctx, p.ring.AsSystem(), change)
	}
	return err
}

func (p *part) shareStudies(ctx context.Context) (err error) {
	for i := p.from.Links; i < p.to.Links && err == nil; i++ {
		l := p.Link(i)
		request := share.Request{Studies: []string{l.Study.UID}, Valid: "30d", Note: l.Note}
		err = share.Seed(ctx, p.permit, p.ring, request, l.Created, p.random)
	}
	return err
}

func (p *part) receiveMessages(ctx context.Context) error {
	self := p.member.Self()
	in := inbox.New(inbox.Config{
		Catalog: p.catalog, Ring: p.ring, Guard: p.guard, Node: self.Name, Site: string(self.Site),
		Find: func(_, _ string, _ netip.Addr) (inbox.Sender, error) {
			return inbox.Sender{Name: Sender, Application: Sender, Issuers: Issuers}, nil
		},
		Now: p.now, Rand: p.random, Log: p.log,
	})
	worklist := workflow.New(workflow.Config{Catalog: p.catalog, Ring: p.ring, Guard: p.guard, Now: p.now, Rand: p.random, Log: p.log})
	in.Handle(orders.New(orders.Config{
		Catalog: p.catalog, Ring: p.ring, Workflow: worklist, Identities: p.identities, Now: p.now, Rand: p.random, Log: p.log,
	}), "ORM")
	failed := map[string]bool{}
	registry := adt.New(adt.Config{Catalog: p.catalog, Ring: p.ring, Now: p.now, Rand: p.random, Log: p.log})
	in.Handle(updates{registry, p.permit, failed}, "ADT")
	var list []inbox.Seeded
	for i := p.from.Messages; i < p.to.Messages; i++ {
		m := p.Message(i)
		failed[m.ControlID] = m.Failed
		list = append(list, inbox.Seeded{Raw: m.text(), At: m.Received})
	}
	return inbox.Seed(ctx, p.permit, in, list)
}

// updates is a handler that stores each patient's record, and corrects no study.
type updates struct {
	*adt.Service
	permit catalog.Permit
	failed map[string]bool // by control ID
}

func (u updates) Apply(ctx context.Context, r inbox.Received) (inbox.Effect, error) {
	if u.failed[r.Message.ControlID()] {
		return inbox.Effect{}, hl7.Faultf(hl7.CodeInternal, "", "this failure was generated for a benchmark")
	}
	effect := inbox.Effect{Summary: "This update was generated for a benchmark, and changed no study."}
	return effect, adt.Seed(ctx, u.permit, u.Service, r)
}

func (m Message) text() []byte {
	const stamp = "20060102150405"
	p := m.Patient
	name, _, _ := strings.Cut(p.Name, "=")
	b := fmt.Appendf(nil, "MSH|^~\\&|%s|%s|OSTEON||%s||%s|%s|P|2.5.1||||||UNICODE UTF-8\r",
		Sender, p.Issuer, m.Received.Format(stamp), m.Type, m.ControlID)
	b = fmt.Appendf(b, "PID|1||%s^^^%s^MR||%s||%s|%s\rPV1|1|O\r", p.ID, p.Issuer, name, p.BirthDate, p.Sex)
	if o := m.order; o != nil {
		b = fmt.Appendf(b, "ORC|NW|%[1]s|%[1]s||SC||^^^%s\r", o.Accession, o.At.Format(stamp))
		b = fmt.Appendf(b, "OBR|1|%[1]s|%[1]s|%s^%s^LOCAL\r", o.Accession, o.Modality, o.Description)
		b = fmt.Appendf(b, "IPC|%[1]s|%[1]s|%[2]s|%[1]s|%[3]s||||%[4]s\r", o.Accession, o.UID, o.Modality, o.Station)
	}
	return b
}

func (p *part) listRemotes(ctx context.Context) error {
	var list []ledger.Study
	for i := p.from.Remotes; i < p.to.Remotes; i++ {
		s, answer := p.Remote(i), newSet()
		s.describePatient(answer)
		s.describeStudy(answer)
		answer.SetStrings(dicom.ModalitiesInStudy, s.Modality)
		answer.SetStrings(dicom.NumberOfStudyRelatedInstances, "1")
		listed := ledger.Study{Source: Source, UID: s.UID, State: ledger.Waiting, Instances: 1}
		if err := listed.Describe(answer); err != nil {
			return err
		}
		list = append(list, listed)
	}
	l := ledger.New(p.catalog, p.ring)
	for batch := range slices.Chunk(list, ledger.BatchMax) {
		if _, err := l.PutStudies(ctx, batch...); err != nil {
			return err
		}
	}
	return nil
}

// configure writes what the ring has only once. Source has no address, so no node ever calls it.
func (p *part) configure(ctx context.Context) error {
	l, n := ledger.New(p.catalog, p.ring), int64(p.Remotes)
	progress := ledger.Progress{Counts: ledger.Counts{Studies: n, Instances: n}, Node: p.member.Self().Node, Listed: p.Now}
	return errors.Join(
		p.ring.Propose(ctx, setting.RepairPaused.Put(true)),
		p.ring.Propose(ctx, catalog.PutAE{AE: catalog.AE{Title: Source}}),
		l.PutJob(ctx, ledger.Job{Source: Source, Parallel: 1, Paused: true, StartedBy: "bench", Started: p.Now}),
		l.PutProgress(ctx, Source, progress),
	)
}
