//go:build full && long && linux

package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/hl7"
	"osteon/node/admin"
	"osteon/node/config"
)

// soakPace is the time between two images of one scanner. Each node has one.
const soakPace = 60 * time.Millisecond

func (s *soak) startLoad() {
	for i, n := range s.nodes {
		s.work.Go(func() { s.scanner(n, soakIssuers[i%len(soakIssuers)], rand.New(rand.NewPCG(s.seed, uint64(10+i)))) })
	}
	for i := range 2 {
		s.work.Go(func() { s.viewer(rand.New(rand.NewPCG(s.seed, uint64(20+i)))) })
	}
	s.work.Go(func() { s.bulkReader(rand.New(rand.NewPCG(s.seed, 30))) })
	s.work.Go(func() { s.curator(rand.New(rand.NewPCG(s.seed, 31))) })
}

// A soakTally counts the requests of one kind.
type soakTally struct {
	took    []time.Duration // of those that no fault excused
	excused int             // failures
}

// judge files a request that has just ended, and reports whether it succeeded.
func (s *soak) judge(kind string, n *testNode, began time.Time, excused bool, err error) bool {
	if err != nil && s.ctx.Err() != nil {
		return false
	}
	took := time.Since(began)
	switch {
	case errors.Is(err, errHarm):
		s.fail("a wrong answer", "%s at %s: %v", kind, n.ID, err)
	case err != nil && !excused:
		s.fail(kind+" failed", "at %s after %s, while the machine stalled for %s: %v",
			n.ID, took.Round(time.Millisecond), s.canary.worst(began, time.Now()).Round(time.Millisecond), err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tallies[kind] == nil {
		s.tallies[kind] = new(soakTally)
	}
	if t := s.tallies[kind]; !excused {
		t.took = append(t.took, took)
	} else if err != nil {
		t.excused++
	}
	return err == nil
}

// soakWanted is how many instances the run must acknowledge.
func soakWanted() int64 { return soakInstances * soakTime.Milliseconds() / soakFull.Milliseconds() }

// completeLoad lets the load go on if a slow machine has acknowledged too few instances, for at most
// half of the run's time.
func (s *soak) completeLoad() {
	if s.acked.Load() >= soakWanted() {
		return
	}
	s.logf("%d of %d instances are acknowledged, so the load goes on without faults", s.acked.Load(), soakWanted())
	for s.acked.Load() < soakWanted() && time.Since(s.began) < *soakTime*3/2 {
		s.pause(time.Second)
	}
}

func (s *soak) reportLoad() {
	for _, kind := range slices.Sorted(maps.Keys(s.tallies)) {
		t := s.tallies[kind]
		if len(t.took) == 0 {
			continue
		}
		slices.Sort(t.took)
		at := func(percent int) time.Duration { return t.took[(len(t.took)-1)*percent/100].Round(time.Millisecond) }
		s.logf("%s: %d requests, median %s, 99th percentile %s, longest %s; %d more failed where a fault excuses it",
			kind, len(t.took), at(50), at(99), at(100), t.excused)
	}
	for _, kind := range []string{"store", "HL7", "commitment request", "view", "bulk read"} {
		if t := s.tallies[kind]; t == nil || len(t.took) == 0 {
			s.fail("too little load", "no %s was judged", kind)
		}
	}
	s.logf("%d instances were acknowledged", s.acked.Load())
	if want := soakWanted(); s.acked.Load() < want {
		s.fail("too little load", "%d instances were acknowledged, want %d", s.acked.Load(), want)
	}
}

// next returns the node that a device tries after one has failed.
func (s *soak) next(n *testNode) *testNode {
	return s.nodes[(slices.Index(s.nodes, n)+1)%len(s.nodes)]
}

// scanner sends one study after the other, and catches up after a delay. It begins each study at
// its own node, also during a fault there. The hospital's RIS sends the messages around it.
func (s *soak) scanner(home *testNode, issuer string, rng *rand.Rand) {
	for due := time.Now(); s.ctx.Err() == nil; {
		study := s.patients.newStudy(issuer)
		s.announce(study, rng)
		n, link := home, &soakAssociation{title: "CT-" + issuer}
		for i := 0; i < study.images && s.pause(time.Until(due)); {
			if !s.storeImage(link, n, study, i) {
				link.close()
				n = s.next(n)
				continue
			}
			study.acked.Add(1)
			s.acked.Add(1)
			i, due = i+1, due.Add(soakPace)
		}
		if rng.IntN(10) == 0 && s.ctx.Err() == nil { // the radiographer sends an image again
			link.close()
			s.storeImage(link, s.next(n), study, 0)
		}
		link.close()
		s.conclude(study, rng)
		if rng.IntN(10) == 0 && !study.doomed {
			s.askCommitment(n, study)
		}
		s.patients.end(study)
	}
}

// storeImage judges a store by P1 and P15, and a small one by P2.
func (s *soak) storeImage(link *soakAssociation, n *testNode, study *soakStudy, i int) bool {
	began := time.Now()
	study.sites.Store(n.Site, true)
	err := link.store(s.ctx, n, study.image(i))
	excused, kind := s.history.troubles(n, began), "store"
	if study.side > 32 {
		kind = "large store"
	} else if took := time.Since(began); !excused && took > responseMax && took > responseMax+s.canary.worst(began, time.Now()) {
		s.fail("a slow store", "%s took %s", n.ID, took.Round(time.Millisecond))
	}
	return s.judge(kind, n, began, excused, err)
}

// A soakAssociation is a scanner's association, which opens with the first store.
type soakAssociation struct {
	title  string
	client *dimse.Client
}

func (a *soakAssociation) store(load context.Context, n *testNode, in instance) (err error) {
	if a.client == nil {
		if a.client, err = connectAs(load, n, a.title, contextFor(in)); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(load, soakPatience)
	defer cancel()
	response, err := a.client.Store(ctx, dimse.StoreArgs{
		SOPClass: in.class, SOPInstance: in.uid, Syntax: in.syntax, Data: bytes.NewReader(in.data),
	})
	if err == nil && response.Status != dimse.StatusSuccess {
		err = fmt.Errorf("status %04XH %q", response.Status, response.ErrorComment)
	}
	return err
}

func (a *soakAssociation) close() {
	if a.client == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = a.client.Release(ctx) // the node may be gone
	a.client.Close()
	a.client = nil
}

// soakPatience is how long a device waits for an answer.
const soakPatience = 30 * time.Second

func (p *soakPerson) pid() string {
	return fmt.Sprintf("PID|1||%s||%s||%s|F", p.id, p.name(p.married.Load()), p.birth)
}

func (s *soakStudy) obr() string {
	return fmt.Sprintf("OBR|1|PL%d||CTH^CT head^L||||||||||||||%s|RP%[1]d|SPS%[1]d||||CT", s.number, s.accession())
}

// announce admits the patient, and orders the study.
func (s *soak) announce(study *soakStudy, rng *rand.Rand) {
	if study.isOrdered() {
		s.sendHL7(study, rng, "ADT^A04", "PV1||O")
		s.sendHL7(study, rng, "ORM^O01", fmt.Sprint("ORC|NW|PL", study.number), study.obr())
	}
}

// conclude sends what follows a study: the report, a merge, or a new family name.
func (s *soak) conclude(study *soakStudy, rng *rand.Rand) {
	p := study.person
	switch {
	case s.ctx.Err() != nil:
	case study.emergency:
		study.merged.Store(s.sendHL7(study, rng, "ADT^A40", "MRG|"+study.sentID))
	case study.isOrdered():
		study.reported.Store(s.sendHL7(study, rng, "ORU^R01", study.obr()+"|F", "OBX|1|TX|&GDT||"+study.finding()+"||||||F"))
		if rng.IntN(20) == 0 && !p.married.Swap(true) {
			p.renamed.Store(s.sendHL7(study, rng, "ADT^A08"))
		}
	}
}

// sendHL7 repeats a message at one node after the other, until one acknowledges it.
func (s *soak) sendHL7(study *soakStudy, rng *rand.Rand, kind string, segments ...string) bool {
	study.person.messages.Lock()
	defer study.person.messages.Unlock()
	control := fmt.Sprint(study.number, kind[4:])
	header := fmt.Sprintf(`MSH|^~\&|%s||OSTEON||%s||%s|%s|P|2.5.1`, study.person.issuer, hl7.FormatTime(time.Now()), kind, control)
	text := strings.Join(append([]string{header, study.person.pid()}, segments...), "\r") + "\r"
	exchange := func(n *testNode) error {
		conn, err := n.dial(s.ctx, "tcp", soakHL7)
		if err != nil {
			return err
		}
		defer conn.Close()
		if err := errors.Join(conn.SetDeadline(time.Now().Add(soakPatience)), hl7.WriteFrame(conn, []byte(text))); err != nil {
			return err
		}
		answer, err := hl7.ReadFrame(bufio.NewReader(conn), 1<<20)
		if err == nil && !bytes.Contains(answer, []byte("MSA|AA|"+control)) {
			err = fmt.Errorf("%s gets the answer %q", kind, answer)
		}
		return err
	}
	for n := s.nodes[rng.IntN(len(s.nodes))]; s.ctx.Err() == nil; n = s.next(n) {
		began := time.Now()
		if err := exchange(n); s.judge("HL7", n, began, s.history.troubles(n, began), err) {
			return true
		}
		s.pause(soakPace)
	}
	return false
}

// curator lets the readers have the studies that every node must know, and deletes some others.
func (s *soak) curator(rng *rand.Rand) {
	var doomed []*soakStudy
	for s.pause(time.Second) {
		if since := time.Now().Add(-settleTime); !s.history.hasIsland(since) {
			doomed = append(doomed, s.patients.ripen(since)...)
		}
		n, began := s.nodes[rng.IntN(len(s.nodes))], time.Now()
		if len(doomed) == 0 || s.history.isolates(n, began) || s.history.troubles(n, began) {
			continue
		}
		err := s.deleteStudy(n, doomed[0])
		if s.judge("deletion", n, began, s.history.hasAny(began), err) { // it needs a leader
			doomed = doomed[1:]
		}
	}
	for _, study := range doomed[:min(1, len(doomed))] { // its last attempt may have had an effect
		if err := s.deleteStudy(s.nodes[0], study); err != nil {
			s.fail("deletion failed", "%v", err)
		}
	}
}

func (s *soak) deleteStudy(n *testNode, study *soakStudy) error {
	ctx, cancel := context.WithTimeout(context.Background(), soakPatience)
	defer cancel()
	err := n.admin().Delete(ctx, study.uid(), admin.RemovalRequest{Reason: "a test image", Force: true})
	isUnknown := errors.Is(err, config.ErrNotFound)
	if err != nil && (!isUnknown || !study.mayBeDeleted) {
		study.mayBeDeleted = study.mayBeDeleted || !isUnknown
		return err
	}
	study.deleted.Store(true)
	return nil
}

// bulkReader retrieves one study after the other by C-GET. The large ones fill the line.
func (s *soak) bulkReader(rng *rand.Rand) {
	for s.pause(200 * time.Millisecond) {
		study := s.patients.pick([]*[]*soakStudy{&s.patients.large, &s.patients.readable}[rng.IntN(2)])
		if study == nil {
			continue
		}
		n, began := s.nodes[rng.IntN(len(s.nodes))], time.Now()
		err := s.getSeries(n, study)
		s.judge("bulk read", n, began, s.history.isolates(n, began) || s.history.explains(n, study, began, err), err)
	}
}

func (s *soak) getSeries(n *testNode, study *soakStudy) error {
	ctx, cancel := context.WithTimeout(s.ctx, 10*soakPatience) // it may have to wait for the others
	defer cancel()
	explicit := []string{dicom.ExplicitVRLittleEndian}
	client, err := connectAs(ctx, n, "RESEARCH", []dul.ProposedContext{
		{ID: 1, AbstractSyntax: soakCT, TransferSyntaxes: explicit},
		{ID: 3, AbstractSyntax: dimse.StudyRootGet, TransferSyntaxes: explicit},
	}, dul.Role{SOPClass: soakCT, SCP: true})
	if err != nil {
		return err
	}
	defer client.Close()
	keys := dicom.ItemWith(dicom.QueryRetrieveLevel, "SERIES", dicom.StudyInstanceUID, study.uid(), dicom.SeriesInstanceUID, study.uid()+".1")
	reading, wrong := study.reading(false), error(nil)
	response, err := client.Get(ctx, dimse.QueryArgs{SOPClass: dimse.StudyRootGet, Identifier: keys},
		func(_ context.Context, sub *dimse.StoreRequest) dimse.StoreResponse {
			var data bytes.Buffer
			if _, err := data.ReadFrom(sub.Data); err != nil {
				return dimse.StoreResponse{Status: dimse.StatusOutOfResources}
			}
			if wrong == nil {
				wrong = reading.take(data.Bytes())
			}
			return dimse.StoreResponse{Status: dimse.StatusSuccess}
		}, nil)
	if err := errors.Join(wrong, err); err != nil {
		return err
	}
	if response.Status == dimse.StatusCoerced && len(response.FailedInstances) == 0 {
		return fmt.Errorf("%w: C-GET of study %d: %s", errPart, study.number, response.ErrorComment)
	} else if response.Status != dimse.StatusSuccess {
		return fmt.Errorf("C-GET of study %d ended with %04XH %q", study.number, response.Status, response.ErrorComment)
	}
	return errors.Join(reading.complete(), client.Release(ctx))
}
