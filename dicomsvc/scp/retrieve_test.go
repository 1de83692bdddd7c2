package scp

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/status"
)

// destination is a C-MOVE destination in this process. It takes every storage class in the syntaxes that takes
// allows.
type destination struct {
	dimse.Unsupported
	takes func(class, syntax string) bool
	// rejects is what it answers to associations, if anything.
	rejects *dul.Rejection
	store   func(n int, r *dimse.StoreRequest, data []byte) dimse.StoreResponse // n counts from 1

	mu           sync.Mutex
	associations []*dul.Request
	got          map[string][]byte
	syntax       map[string]string
	requests     []*dimse.StoreRequest
	open         atomic.Int64
}

func (d *destination) Associate(_ context.Context, r *dul.Request) dimse.Decision {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.associations = append(d.associations, r)
	if d.rejects != nil {
		return dimse.Decision{Rejection: d.rejects}
	}
	a := &dul.Acceptance{}
	for _, pc := range r.Contexts {
		res := dul.ContextResult{ID: pc.ID, Result: dul.ContextTransferSyntaxes}
		if d.takes == nil || d.takes(pc.AbstractSyntax, pc.TransferSyntaxes[0]) {
			res.Result, res.TransferSyntax = dul.ContextAccepted, pc.TransferSyntaxes[0]
		}
		a.Contexts = append(a.Contexts, res)
	}
	d.open.Add(1)
	return dimse.Decision{Acceptance: a, Ended: func(error) { d.open.Add(-1) }}
}

func (d *destination) Store(_ context.Context, r *dimse.StoreRequest) dimse.StoreResponse {
	b, err := io.ReadAll(r.Data)
	if err != nil {
		return dimse.StoreResponse{Status: dimse.StatusProcessingFailure}
	}
	d.mu.Lock()
	d.requests = append(d.requests, r)
	n := len(d.requests)
	d.mu.Unlock()
	if d.store != nil {
		if res := d.store(n, r, b); !dimse.IsSuccess(res.Status) || res.Status != 0 {
			return res
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.got[r.SOPInstance], d.syntax[r.SOPInstance] = b, r.Syntax
	return dimse.StoreResponse{}
}

// destinationAt serves d under the title DEST.
func (s *service) destinationAt(d *destination) {
	s.t.Helper()
	d.got, d.syntax = map[string][]byte{}, map[string]string{}
	srv, err := dimse.NewServer(dimse.ServerConfig{Handler: d, Grace: 10 * time.Millisecond, Timers: dul.Timers{Linger: 100 * time.Millisecond}})
	if err != nil {
		s.t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		s.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- srv.Serve(ctx, l) }()
	s.t.Cleanup(func() { cancel(); <-ended })
	s.destination("DEST", l.Addr().String())
}

// move asks for a C-MOVE to title and checks that the counters are those of the final response.
func (s *service) move(id *dicom.Dataset, title string, progress func(dimse.Response) bool) dimse.Response {
	s.t.Helper()
	r, err := s.client([]string{dimse.StudyRootMove, explicit}).Move(context.Background(),
		dimse.QueryArgs{SOPClass: dimse.StudyRootMove, Identifier: id, Destination: title, Priority: dimse.PriorityHigh}, progress)
	if err != nil {
		s.t.Fatal(err)
	}
	return r
}

func (s *service) check(what string, r dimse.Response, status uint16, completed, failed, warning int, failedUIDs ...string) {
	s.t.Helper()
	want := dimse.Counters{Completed: completed, Failed: failed, Warning: warning}
	if r.Status != status || r.Counters != want {
		s.t.Errorf("%s: %04X %+v %q, want %04X %+v", what, r.Status, r.Counters, r.ErrorComment, status, want)
	}
	if !slices.Equal(r.FailedInstances, failedUIDs) {
		s.t.Errorf("%s: failed instances %v, want %v", what, r.FailedInstances, failedUIDs)
	}
}

// series puts n CT images, by instance number, and returns their data sets by UID.
func (s *service) series(n, bytes int) map[string][]byte {
	all := map[string][]byte{}
	for i := 1; i <= n; i++ {
		sop := fmt.Sprintf("1.2.9.1.%d", i)
		all[sop] = s.put(image("1.2.9", "1.2.9.1", sop, bytes, func(d *dicom.Dataset) { d.SetInt(dicom.InstanceNumber, i) }), explicit)
	}
	return all
}

var wholeStudy = identifier("STUDY", dicom.StudyInstanceUID, "1.2.9")

// TestBehaviour33Move: counters, the originator, the priority, and the statuses of what goes wrong.
// Behaviour 33.
func TestBehaviour33Move(t *testing.T) {
	s := start(t)
	sent := s.series(5, 1000)
	d := &destination{}
	s.destinationAt(d)
	var seen []dimse.Counters
	r := s.move(wholeStudy, "DEST", func(r dimse.Response) bool { seen = append(seen, r.Counters); return true })
	s.check("all well", r, dimse.StatusSuccess, 5, 0, 0)
	for i, n := range seen {
		if n.Remaining+n.Completed != 5 || n.Failed+n.Warning != 0 || i > 0 && n.Completed < seen[i-1].Completed {
			t.Errorf("pending %d: %+v", i, n)
		}
	}
	if len(seen) < 5 || seen[len(seen)-1].Remaining != 0 {
		t.Errorf("%d pending responses, the last %+v", len(seen), seen[len(seen)-1:])
	}
	for sop, b := range sent {
		if !bytes.Equal(d.got[sop], b) {
			t.Errorf("%s arrived different", sop)
		}
	}
	for i, q := range d.requests {
		if q.MoveOriginator != "TESTSCU" || q.MoveOriginatorMessageID == 0 || q.Priority != dimse.PriorityHigh || q.SOPInstance != fmt.Sprintf("1.2.9.1.%d", i+1) {
			t.Errorf("store %d: originator %q %d, priority %d, instance %s", i, q.MoveOriginator, q.MoveOriginatorMessageID, q.Priority, q.SOPInstance)
		}
	}
	if len(d.associations) != 1 || d.associations[0].CallingAE != "OSTEON" || d.associations[0].CalledAE != "DEST" {
		t.Errorf("%d associations, the first %+v", len(d.associations), d.associations[0])
	}

	s.check("unknown destination", s.move(wholeStudy, "NOBODY", nil), dimse.StatusUnknownDestination, 0, 0, 0)
	s.check("nothing found", s.move(identifier("STUDY", dicom.StudyInstanceUID, "1.2.404"), "DEST", nil), dimse.StatusSuccess, 0, 0, 0)
	one := identifier("IMAGE", dicom.StudyInstanceUID, "1.2.9", dicom.SeriesInstanceUID, "1.2.9.1", dicom.SOPInstanceUID, `1.2.9.1.2\1.2.9.1.4\1.2.9.1.2\1.2.9.1.404`)
	s.check("a list with a repetition and an unknown UID", s.move(one, "DEST", nil), dimse.StatusSuccess, 2, 0, 0)

	d.requests = nil
	d.store = func(n int, r *dimse.StoreRequest, _ []byte) dimse.StoreResponse {
		return dimse.StoreResponse{Status: []uint16{0, dimse.StatusCoerced, dimse.StatusOutOfResources, 0, dimse.StatusCannotUnderstand}[n-1]}
	}
	s.check("refused and warned of", s.move(wholeStudy, "DEST", nil), dimse.StatusCoerced, 2, 2, 1, "1.2.9.1.3", "1.2.9.1.5")
	all := []string{"1.2.9.1.1", "1.2.9.1.2", "1.2.9.1.3", "1.2.9.1.4", "1.2.9.1.5"}
	d.store = func(int, *dimse.StoreRequest, []byte) dimse.StoreResponse {
		return dimse.StoreResponse{Status: dimse.StatusOutOfResources}
	}
	s.check("all refused", s.move(wholeStudy, "DEST", nil), dimse.StatusSubOperations, 0, 5, 0, all...)
	d.requests = nil
	d.store = func(n int, _ *dimse.StoreRequest, _ []byte) dimse.StoreResponse {
		return dimse.StoreResponse{Status: dimse.StatusElementsDiscarded}
	}
	s.check("all warned of", s.move(wholeStudy, "DEST", nil), dimse.StatusCoerced, 0, 0, 5)
}

// TestBehaviour28RetrieveKeys: what a retrieve identifier has to hold.
// Behaviour 28.
func TestBehaviour28RetrieveKeys(t *testing.T) {
	s := start(t)
	s.series(2, 10)
	s.destinationAt(&destination{})
	U, S := dicom.StudyInstanceUID, dicom.SeriesInstanceUID
	for _, tt := range []struct {
		name      string
		model     string
		id        *dicom.Dataset
		offending dicom.Tag
	}{
		{"no unique key", dimse.StudyRootMove, identifier("STUDY", dicom.PatientID, "P1"), U},
		{"an empty one", dimse.StudyRootMove, identifier("STUDY", U, ""), U},
		{"every study", dimse.StudyRootMove, identifier("STUDY", U, "*"), U},
		{"a wild card", dimse.StudyRootMove, identifier("SERIES", U, "1.2.9", S, "1.2.9.?"), S},
		{"no study", dimse.StudyRootMove, identifier("SERIES", S, "1.2.9.1"), U},
		{"PATIENT in Study Root", dimse.StudyRootMove, identifier("PATIENT", dicom.PatientID, "P1"), dicom.QueryRetrieveLevel},
		{"two patients", dimse.PatientRootMove, identifier("PATIENT", dicom.PatientID, `P1\P2`), dicom.PatientID},
		{"no level", dimse.PatientRootMove, identifier("", dicom.PatientID, "P1"), dicom.QueryRetrieveLevel},
		{"a patient", dimse.PatientRootMove, identifier("PATIENT", dicom.PatientID, "P1"), 0},
		{"a study of a patient", dimse.PatientRootMove, identifier("STUDY", dicom.PatientID, "P1", U, "1.2.9"), 0},
		{"studies", dimse.StudyRootMove, identifier("STUDY", U, `1.2.9\1.2.8\1.2.9`), 0},
		{"a series", dimse.StudyRootMove, identifier("SERIES", U, "1.2.9", S, "1.2.9.1"), 0},
		{"SERIES in Patient/Study Only", dimse.PatientStudyOnlyMove, identifier("SERIES", dicom.PatientID, "P1", U, "1.2.9", S, "1.2.9.1"), dicom.QueryRetrieveLevel},
		{"a study in Patient/Study Only", dimse.PatientStudyOnlyMove, identifier("STUDY", dicom.PatientID, "P1", U, "1.2.9"), 0},
		{"STUDY in Composite Instance Root", dimse.CompositeInstanceRootMove, identifier("STUDY", U, "1.2.9"), dicom.QueryRetrieveLevel},
		{"instances by their UIDs alone", dimse.CompositeInstanceRootMove, identifier("IMAGE", dicom.SOPInstanceUID, `1.2.9.1.1\1.2.9.1.2`), 0},
	} {
		r, err := s.client([]string{tt.model, implicit}).Move(t.Context(), dimse.QueryArgs{SOPClass: tt.model, Identifier: tt.id, Destination: "DEST"}, nil)
		switch {
		case err != nil:
			t.Errorf("%s: %v", tt.name, err)
		case tt.offending == 0:
			s.check(tt.name, r, dimse.StatusSuccess, 2, 0, 0)
		case r.Status != dimse.StatusMismatch || !slices.Equal(r.OffendingElements, []dicom.Tag{tt.offending}) || r.ErrorComment == "":
			t.Errorf("%s: %04X %v %q", tt.name, r.Status, r.OffendingElements, r.ErrorComment)
		}
	}
	// Another patient's study.
	r, _ := s.client([]string{dimse.PatientRootMove, implicit}).Move(t.Context(), dimse.QueryArgs{SOPClass: dimse.PatientRootMove,
		Identifier: identifier("STUDY", dicom.PatientID, "P9", U, "1.2.9"), Destination: "DEST"}, nil)
	s.check("a study of another patient", r, dimse.StatusSuccess, 0, 0, 0)
}

// TestBehaviour36ManyClasses: more classes than one association can name are spread over several.
// Behaviour 36.
func TestBehaviour36ManyClasses(t *testing.T) {
	s := start(t)
	const n = 150
	for i := 1; i <= n; i++ {
		s.put(image("1.2.9", "1.2.9.1", fmt.Sprintf("1.2.9.1.%d", i), 10, set(dicom.SOPClassUID, fmt.Sprintf("1.2.840.99999.4.%d", i)),
			func(d *dicom.Dataset) { d.SetInt(dicom.InstanceNumber, i) }), explicit)
	}
	d := &destination{takes: func(class, syntax string) bool { return class != "1.2.840.99999.4.7" && syntax == explicit }}
	s.destinationAt(d)
	s.check("many classes", s.move(wholeStudy, "DEST", nil), dimse.StatusCoerced, n-1, 1, 0, "1.2.9.1.7")
	contexts := 0
	for _, a := range d.associations {
		contexts += len(a.Contexts)
		if len(a.Contexts) > 128 {
			t.Errorf("%d contexts proposed", len(a.Contexts))
		}
		for i, pc := range a.Contexts {
			if pc.ID != byte(2*i+1) || len(pc.TransferSyntaxes) == 0 {
				t.Errorf("context %d: %+v", i, pc)
			}
		}
	}
	if len(d.associations) != 4 || contexts != 3*n {
		t.Errorf("%d associations with %d contexts, want 4 with %d", len(d.associations), contexts, 3*n)
	}
}

func TestPlan(t *testing.T) {
	list := []wanted{
		{instance: "1", class: ctStorage, syntax: explicit}, {instance: "2", class: ctStorage, syntax: implicit},
		{instance: "3", class: ctStorage, syntax: dicom.RLELossless}, {instance: "4", class: ctStorage, syntax: explicit},
		{instance: "5", class: mrStorage, syntax: dicom.ExplicitVRBigEndian}, {instance: "6", class: mrStorage, syntax: "1.2.840.113619.5.2"},
	}
	contexts, n := plan(pixel.Codecs{}, list)
	var got []string
	for _, pc := range contexts {
		got = append(got, pc.AbstractSyntax+" "+strings.Join(pc.TransferSyntaxes, " "))
	}
	encodings := " " + strings.Join(pixel.Codecs{}.Encodings(), " ")
	want := []string{ctStorage + " " + explicit, ctStorage + " " + implicit, ctStorage + encodings, ctStorage + " " + dicom.RLELossless,
		mrStorage + " " + dicom.ExplicitVRBigEndian, mrStorage + " " + explicit, mrStorage + " " + implicit, mrStorage + encodings, mrStorage + " 1.2.840.113619.5.2"}
	if n != len(list) || !slices.Equal(got, want) {
		t.Errorf("%d instances, contexts %v", n, got)
	}
}

// TestBehaviour37And48SentAsTheDestinationTakesIt: as stored, else rewritten or decoded without loss, else
// not at all.
// Behaviours 37, 48.
func TestBehaviour37And48SentAsTheDestinationTakesIt(t *testing.T) {
	s := start(t)
	big := image("1.2.9", "1.2.9.1", "1.2.9.1.1", 4000, func(d *dicom.Dataset) { d.SetInt(dicom.Rows, 513) })
	for i, syntax := range []string{explicit, implicit, dicom.ExplicitVRBigEndian, dicom.DeflatedExplicitVRLittleEndian} {
		big.SetStrings(dicom.SOPInstanceUID, fmt.Sprintf("1.2.9.1.%d", i+1))
		s.put(big, syntax)
	}
	large := image("1.2.9", "1.2.9.1", "1.2.9.1.5", 3<<20)
	s.put(large, dicom.ExplicitVRBigEndian)
	rle, j2k := samples(t, "mr-rle.dcm")[0], samples(t, "ct-jpeg2000.dcm")[0]
	s.putBytes(rle.data, rle.syntax)
	s.putBytes(j2k.data, j2k.syntax)
	for i, only := range []string{explicit, implicit, explicit, implicit} {
		if i == 2 { // the same again out of a pack
			if err := s.archive.Sealer().SealNow(t.Context(), "1.2.9"); err != nil {
				t.Fatal(err)
			}
		}
		d := &destination{takes: func(_, syntax string) bool { return syntax == only }}
		s.destinationAt(d)
		s.check("takes only "+only, s.move(wholeStudy, "DEST", nil), dimse.StatusSuccess, 5, 0, 0)
		for sop, b := range d.got {
			want := big
			if sop == "1.2.9.1.5" {
				want = large
			}
			want.SetStrings(dicom.SOPInstanceUID, sop)
			if !bytes.Equal(b, encode(t, want, only)) {
				t.Errorf("%s in %s is not what it is in that syntax", sop, only)
			}
		}
		s.check("not decoded here", s.move(identifier("STUDY", dicom.StudyInstanceUID, j2k.study), "DEST", nil), dimse.StatusSubOperations, 0, 1, 0, j2k.instance)
		s.check("compressed", s.move(identifier("STUDY", dicom.StudyInstanceUID, rle.study), "DEST", nil), dimse.StatusSuccess, 1, 0, 0)
		if n := len(d.got[rle.instance]); n < 2*64*64 || bytes.Contains(d.got[rle.instance], []byte{0xFE, 0xFF, 0x00, 0xE0}) {
			t.Errorf("%d bytes of a decoded image, or fragments in it", n)
		}
	}
	d := &destination{}
	s.destinationAt(d)
	s.check("takes all", s.move(wholeStudy, "DEST", nil), dimse.StatusSuccess, 5, 0, 0)
	if d.syntax["1.2.9.1.3"] != dicom.ExplicitVRBigEndian || d.syntax["1.2.9.1.4"] != dicom.DeflatedExplicitVRLittleEndian {
		t.Errorf("sent in %v, want each as stored", d.syntax)
	}
}

// TestBehaviour31MoveIsCancelled: the sub-operation under way ends, no other begins, the rest is counted as remaining.
// Behaviour 31.
func TestBehaviour31MoveIsCancelled(t *testing.T) {
	s := start(t)
	s.waits.pending = 5 * time.Millisecond
	s.series(5, 1000)
	second, goOn := make(chan struct{}), make(chan struct{})
	d := &destination{store: func(n int, _ *dimse.StoreRequest, _ []byte) dimse.StoreResponse {
		if n == 2 {
			close(second)
			<-goOn
		}
		return dimse.StoreResponse{}
	}}
	s.destinationAt(d)
	cancelled := false
	go func() { // ends when the server has seen the cancel
		<-second
		wait(t, "the cancel", func() bool { return s.Stats().Cancels.Load() == 1 })
		close(goOn)
	}()
	r := s.move(wholeStudy, "DEST", func(r dimse.Response) bool {
		select {
		case <-second:
			cancelled = true
			return false
		default:
			return true
		}
	})
	want := dimse.Counters{Remaining: 3, Completed: 2}
	if !cancelled || r.Status != dimse.StatusCancel || r.Counters != want {
		t.Errorf("cancelled %v: %04X %+v, want FE00 %+v", cancelled, r.Status, r.Counters, want)
	}
	wait(t, "the association with the destination to be released", func() bool { return d.open.Load() == 0 })
	if len(d.got) != 2 {
		t.Errorf("%d instances arrived, want 2", len(d.got))
	}
}

// retriever is an association that takes classes by C-GET.
func (s *service) retriever(syntaxes []string, roles bool, classes ...string) *dimse.Client {
	s.t.Helper()
	contexts := [][]string{{dimse.StudyRootGet, explicit}, {dimse.VerificationClass, implicit}, {dimse.CompositeInstanceRootGet, explicit}, {dimse.WithoutBulkDataGet, explicit}}
	for _, class := range classes {
		for _, syntax := range syntaxes {
			contexts = append(contexts, []string{class, syntax})
		}
	}
	c, err := s.associate(func(c *dul.RequestorConfig) {
		if roles {
			for _, class := range classes {
				c.Roles = append(c.Roles, dul.Role{SOPClass: class, SCP: true})
			}
		}
	}, contexts...)
	if err != nil {
		s.t.Fatal(err)
	}
	return c
}

func get(t testing.TB, c *dimse.Client, id *dicom.Dataset, progress func(dimse.Response) bool, status ...uint16) (dimse.Response, map[string][]byte) {
	t.Helper()
	return getBy(t, c, dimse.StudyRootGet, id, progress, status...)
}

func getBy(t testing.TB, c *dimse.Client, model string, id *dicom.Dataset, progress func(dimse.Response) bool, status ...uint16) (dimse.Response, map[string][]byte) {
	t.Helper()
	got := map[string][]byte{}
	r, err := c.Get(context.Background(), dimse.QueryArgs{SOPClass: model, Identifier: id},
		func(_ context.Context, r *dimse.StoreRequest) dimse.StoreResponse {
			b, err := io.ReadAll(r.Data)
			if err != nil {
				t.Error(err)
			}
			got[r.SOPInstance] = b
			if len(got) <= len(status) {
				return dimse.StoreResponse{Status: status[len(got)-1]}
			}
			return dimse.StoreResponse{}
		}, progress)
	if err != nil {
		t.Fatal(err)
	}
	return r, got
}

// TestBehaviour13And33Get: sub-operations on the same association, unless the peer declined the SCP role.
// Behaviours 13, 33.
func TestBehaviour13And33Get(t *testing.T) {
	s := start(t)
	sent := s.series(4, 1000)
	c := s.retriever([]string{explicit}, true, ctStorage)
	r, got := get(t, c, wholeStudy, nil)
	s.check("all well", r, dimse.StatusSuccess, 4, 0, 0)
	for sop, b := range sent {
		if !bytes.Equal(got[sop], b) {
			t.Errorf("%s came back different", sop)
		}
	}
	r, _ = get(t, c, wholeStudy, nil, 0, dimse.StatusCoerced, dimse.StatusOutOfResources, 0)
	s.check("refused and warned of", r, dimse.StatusCoerced, 2, 1, 1, "1.2.9.1.3")
	r, _ = get(t, c, identifier("STUDY", dicom.StudyInstanceUID, "1.2.404"), nil)
	s.check("nothing found", r, dimse.StatusSuccess, 0, 0, 0)
	r, got = get(t, s.retriever([]string{implicit}, true, ctStorage), wholeStudy, nil)
	if s.check("rewritten", r, dimse.StatusSuccess, 4, 0, 0); bytes.Equal(got["1.2.9.1.1"], sent["1.2.9.1.1"]) {
		t.Error("not rewritten")
	}
	all := []string{"1.2.9.1.1", "1.2.9.1.2", "1.2.9.1.3", "1.2.9.1.4"}
	r, _ = get(t, s.retriever([]string{explicit}, false, ctStorage), wholeStudy, nil)
	s.check("without roles", r, dimse.StatusSuccess, 4, 0, 0)
	r, _ = get(t, c, identifier("IMAGE", dicom.StudyInstanceUID, "1.2.9"), nil)
	s.check("the images of a study", r, dimse.StatusSuccess, 4, 0, 0)
	r, _ = get(t, c, identifier("IMAGE", dicom.StudyInstanceUID, "1.2.9", dicom.SOPInstanceUID, all[0]), nil)
	s.check("an image without its series", r, dimse.StatusSuccess, 1, 0, 0)
	model := []string{dimse.StudyRootGet, explicit}
	r, _ = get(t, s.client(model, []string{ctStorage, dicom.JPEGBaseline8Bit, explicit}), wholeStudy, nil)
	s.check("without roles, and a lossy syntax first", r, dimse.StatusSuccess, 4, 0, 0)
	declining, err := s.associate(func(c *dul.RequestorConfig) {
		c.Roles = []dul.Role{{SOPClass: ctStorage, SCU: true}}
	}, model, []string{ctStorage, explicit})
	if err != nil {
		t.Fatal(err)
	}
	r, _ = get(t, declining, wholeStudy, nil)
	s.check("the SCP role declined", r, dimse.StatusSubOperations, 0, 4, 0, all...)
	r, _ = get(t, s.retriever([]string{explicit}, true, mrStorage), wholeStudy, nil)
	s.check("other classes", r, dimse.StatusSubOperations, 0, 4, 0, all...)
}

// TestFrameLevelRetrieve gets new instances of some frames of another (PS3.4 §Y.3).
func TestFrameLevelRetrieve(t *testing.T) {
	s := start(t)
	list := samples(t, "us-multiframe-jpeg.dcm", "seg-liver.dcm", "ct-small.dcm") // 10 frames 40 ms apart, 3 of one bit a pixel, and one
	for _, x := range list {
		s.putBytes(x.data, x.syntax)
	}
	us, seg, ct := list[0], list[1], list[2]
	dust := sample{path: "frames of one bit", class: ctStorage, instance: "1.2.3.1.1", syntax: explicit}
	dust.data = s.put(image("1.2.3", "1.2.3.1", dust.instance, framesMax/8+2, func(d *dicom.Dataset) {
		for tag, n := range map[dicom.Tag]int{dicom.Rows: 1, dicom.Columns: 1, dicom.BitsAllocated: 1, dicom.BitsStored: 1, dicom.SamplesPerPixel: 1} {
			d.SetInt(tag, n)
		}
		d.SetStrings(dicom.NumberOfFrames, fmt.Sprint(framesMax+1))
	}), explicit)
	numbers := func(tag dicom.Tag, values ...uint32) dicom.Element {
		el := dicom.Element{Tag: tag, VR: dicom.UL}
		for _, v := range values {
			el.Value = binary.LittleEndian.AppendUint32(el.Value, v)
		}
		return el
	}
	seconds := dicom.Element{Tag: dicom.TimeRange, VR: dicom.FD, Value: binary.LittleEndian.AppendUint64(make([]byte, 8), math.Float64bits(0.1))}
	pixels := func(syntax string, data []byte) (header *dicom.Dataset, frames [][]byte) {
		scanner := dicom.NewScanner(bytes.NewReader(data), syntax, dicom.Limits{})
		if err := scanner.Rest(); err != nil {
			t.Fatal(err)
		}
		for i := range scanner.Frames().Len() {
			extents, err := scanner.Frames().Frame(nil, i)
			if err != nil {
				t.Fatal(err)
			}
			frames = append(frames, bytes.TrimRight(data[extents[0].Offset:][:extents[0].Length], "\x00"))
		}
		return scanner.Dataset(), frames
	}
	for _, tt := range []struct {
		sample
		syntax string
		key    dicom.Element
		status uint16
		want   []int // frames, from 0
	}{
		{us, us.syntax, numbers(dicom.SimpleFrameList, 1, 3, 10, 12), dimse.StatusSuccess, []int{0, 2, 9}},
		{us, us.syntax, numbers(dicom.CalculatedFrameList, 2, 4, 2, 8, math.MaxUint32, 1), dimse.StatusSuccess, []int{1, 3, 7, 8, 9}},
		{us, us.syntax, seconds, dimse.StatusSuccess, []int{0, 1, 2}},
		{us, explicit, numbers(dicom.SimpleFrameList, 2), dimse.StatusSuccess, nil}, // decoded
		{seg, explicit, numbers(dicom.SimpleFrameList, 2, 3), dimse.StatusSuccess, []int{1, 2}},
		{us, us.syntax, numbers(dicom.SimpleFrameList, 11), dimse.StatusNoFrames, nil},
		{us, us.syntax, numbers(dicom.SimpleFrameList, 3, 1), dimse.StatusInvalidFrames, nil},
		{us, us.syntax, numbers(dicom.CalculatedFrameList, 1, 3), dimse.StatusInvalidFrames, nil},
		{us, us.syntax, numbers(dicom.InstanceNumber), dimse.StatusInvalidFrames, nil}, // names no frames
		{seg, explicit, seconds, dimse.StatusNoFrameTimes, nil},
		{ct, explicit, numbers(dicom.SimpleFrameList, 1), dimse.StatusNoNewObject, nil},
		{dust, explicit, numbers(dicom.SimpleFrameList, 1), dimse.StatusNoNewObject, nil},
	} {
		id := identifier("FRAME", dicom.SOPInstanceUID, tt.instance)
		id.Set(tt.key)
		r, got := getBy(t, s.retriever([]string{tt.syntax}, true, tt.class), dimse.CompositeInstanceRootGet, id, nil)
		if r.Status != tt.status || (len(got) == 1) != (tt.status == dimse.StatusSuccess) {
			t.Errorf("%s %v: %04X %q with %d instances, want %04X", tt.path, tt.key, r.Status, r.ErrorComment, len(got), tt.status)
			continue
		}
		for uid, data := range got {
			header, frames := pixels(tt.syntax, data)
			from := header.Get(dicom.FrameExtractionSequence)
			if uid == tt.instance || header.String(dicom.SOPInstanceUID) != uid || from == nil || from.Items[0].String(dicom.MultiFrameSourceSOPInstanceUID) != tt.instance ||
				from.Items[0].Get(tt.key.Tag) == nil {
				t.Errorf("%s %v: the new instance %s does not say where it is from", tt.path, tt.key, uid)
			}
			_, all := pixels(tt.sample.syntax, tt.data)
			for i, n := range tt.want {
				if len(frames) != len(tt.want) || !bytes.Equal(frames[i], all[n]) {
					t.Errorf("%s %v: of %d frames the %d. is not number %d", tt.path, tt.key, len(frames), i+1, n+1)
					break
				}
			}
		}
	}

	// Another version may be served by the time that the frames are cut.
	who := dicomsvc.Principal{Kind: dicomsvc.PrincipalAE, Name: "TEST"}
	for in, err := range s.archive.Instances(t.Context(), who, query.Selection{SOPInstanceUIDs: []string{us.instance}}) {
		if err != nil {
			t.Fatal(err)
		}
		if _, _, _, err := s.archive.OpenFrames(t.Context(), who, s.cfg.Codecs, in, []int{0, 10}, seconds, us.syntax); !errors.Is(err, status.ErrConflict) {
			t.Errorf("the eleventh of ten frames: %v", err)
		}
	}
}

// TestCompositeInstanceRetrieve gets instances by their UIDs alone, whole and without their bulk data (PS3.4 Annexes Y and Z).
func TestCompositeInstanceRetrieve(t *testing.T) {
	s := start(t)
	list := samples(t, "ct-small.dcm", "mr-bigendian.dcm", "us-multiframe-jpeg.dcm", "sc-deflated.dcm", "sr-basic.dcm")
	overlay := dicom.NewTag(0x6002, 0x3000)
	other := image("1.2.9", "1.2.9.1", "1.2.9.1.1", 10, func(d *dicom.Dataset) {
		d.Set(dicom.Element{Tag: dicom.EncapsulatedDocument, VR: dicom.OB, Value: []byte("%PDF")})
		d.Set(dicom.Element{Tag: overlay, VR: dicom.OW, Value: make([]byte, 8)})
		item := identifier("", dicom.WaveformOriginality, "ORIGINAL")
		item.Set(dicom.Element{Tag: dicom.WaveformData, VR: dicom.OW, Value: make([]byte, 8)})
		d.Set(dicom.Element{Tag: dicom.WaveformSequence, VR: dicom.SQ, Items: []*dicom.Dataset{item}})
	})
	b, err := other.Encode(nil, explicit)
	if err != nil {
		t.Fatal(err)
	}
	list = append(list, sample{path: "other bulk data", class: ctStorage, instance: "1.2.9.1.1", syntax: explicit, data: b})
	for _, x := range list {
		s.putBytes(x.data, x.syntax)
		id := identifier("IMAGE", dicom.SOPInstanceUID, x.instance)
		c := s.retriever([]string{x.syntax}, true, x.class)
		r, got := getBy(t, c, dimse.CompositeInstanceRootGet, id, nil)
		if s.check("whole "+x.path, r, dimse.StatusSuccess, 1, 0, 0); !bytes.HasPrefix(got[x.instance], x.data) { // a deflated one has a pad byte
			t.Errorf("%s came back different", x.path)
		}
		want, err := dicom.Decode(x.data, x.syntax, dicom.Limits{})
		if err != nil {
			t.Fatal(err)
		}
		for _, tag := range []dicom.Tag{dicom.PixelData, dicom.EncapsulatedDocument, overlay, dicom.DataSetTrailingPadding} {
			want.Remove(tag)
		}
		if el := want.Get(dicom.WaveformSequence); el != nil {
			el.Items[0].Remove(dicom.WaveformData)
		}
		for _, syntax := range []string{x.syntax, implicit, dicom.JPEGBaseline8Bit} {
			c := s.retriever([]string{syntax}, true, x.class)
			r, got := getBy(t, c, dimse.WithoutBulkDataGet, identifier("", dicom.SOPInstanceUID, x.instance), nil)
			if dicom.SyntaxOf(syntax).Deflated {
				s.check("headers deflated", r, dimse.StatusSubOperations, 0, 1, 0, x.instance)
				continue
			}
			s.check("without bulk data "+x.path, r, dimse.StatusSuccess, 1, 0, 0)
			bare, err := dicom.Decode(got[x.instance], syntax, dicom.Limits{})
			if err != nil {
				t.Fatal(err)
			}
			a, _ := bare.Encode(nil, implicit)
			if b, _ := want.Encode(nil, implicit); !bytes.Equal(a, b) {
				t.Errorf("%s in %s: %d bytes that are not the %d without bulk data", x.path, syntax, len(a), len(b))
			}
		}
	}
	s.destination("DEST", "127.0.0.1:1")
	if r, err := s.client([]string{dimse.CompositeInstanceRootGet, explicit}).Move(t.Context(), dimse.QueryArgs{SOPClass: dimse.CompositeInstanceRootGet,
		Identifier: identifier("IMAGE", dicom.SOPInstanceUID, "1.2"), Destination: "DEST"}, nil); err != nil || r.Status != dimse.StatusUnrecognized {
		t.Errorf("C-MOVE of a GET class: %04X, %v", r.Status, err)
	}
}

// TestCompositeInstanceRetrieveWithIcon: a compressed icon, here a frame of the image itself, hinders neither the retrieval of frames nor that without bulk data.
func TestCompositeInstanceRetrieveWithIcon(t *testing.T) {
	s := start(t)
	us := samples(t, "us-multiframe-jpeg.dcm")[0]
	scanner := dicom.NewScanner(bytes.NewReader(us.data), us.syntax, dicom.Limits{})
	if err := scanner.Rest(); err != nil {
		t.Fatal(err)
	}
	frame, err := scanner.Frames().Frame(nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	icon := new(dicom.Dataset)
	for _, el := range scanner.Dataset().Elements {
		if el.Tag >= dicom.Rows && el.Tag <= dicom.PixelRepresentation || el.Tag == dicom.SamplesPerPixel || el.Tag == dicom.PhotometricInterpretation {
			icon.Set(el)
		}
	}
	head := func(b []byte, tag dicom.Tag, vr dicom.VR, length int64) []byte {
		return dicom.AppendElementHeader(b, true, false, tag, vr, uint32(length))
	}
	const undefined = 0xFFFFFFFF
	sequence := head(head(nil, dicom.IconImageSequence, dicom.SQ, undefined), dicom.Item, 0, undefined)
	if sequence, err = icon.Encode(sequence, us.syntax); err != nil {
		t.Fatal(err)
	}
	sequence = head(head(head(sequence, dicom.PixelData, dicom.OB, undefined), dicom.Item, 0, 0), dicom.Item, 0, frame[0].Length)
	sequence = append(sequence, us.data[frame[0].Offset:][:frame[0].Length]...)
	sequence = head(head(head(sequence, dicom.SequenceDelimitationItem, 0, 0), dicom.ItemDelimitationItem, 0, 0), dicom.SequenceDelimitationItem, 0, 0)
	next := bytes.LastIndex(us.data, []byte{0xDF, 0x7F, 0x10, 0x00, 'L', 'O'})
	s.putBytes(slices.Insert(us.data, next, sequence...), us.syntax)

	whole := identifier("", dicom.SOPInstanceUID, us.instance)
	second := identifier("FRAME", dicom.SOPInstanceUID, us.instance)
	second.Set(dicom.Element{Tag: dicom.SimpleFrameList, VR: dicom.UL, Value: []byte{2, 0, 0, 0}})
	for _, tt := range []struct {
		model, syntax string
		keys          *dicom.Dataset
		want          string
	}{
		{dimse.WithoutBulkDataGet, us.syntax, whole, "compressed"},
		{dimse.WithoutBulkDataGet, implicit, whole, "none"},
		{dimse.CompositeInstanceRootGet, us.syntax, second, "compressed"},
		{dimse.CompositeInstanceRootGet, explicit, second, "native"},
	} {
		r, instances := getBy(t, s.retriever([]string{tt.syntax}, true, us.class), tt.model, tt.keys, nil)
		s.check(tt.model+" in "+tt.syntax, r, dimse.StatusSuccess, 1, 0, 0)
		for _, data := range instances {
			d, err := dicom.Decode(data, tt.syntax, dicom.Limits{})
			if err != nil {
				t.Fatal(err)
			}
			got := "none"
			switch pixels := d.Get(dicom.IconImageSequence).Items[0].Get(dicom.PixelData); {
			case pixels == nil:
			case pixels.Bulk != nil && pixels.Bulk.Encapsulated:
				got = "compressed"
			case len(pixels.Value) == 288*384*3:
				got = "native"
			}
			if got != tt.want {
				t.Errorf("%s in %s: pixels of the icon are %s, want %s", tt.model, tt.syntax, got, tt.want)
			}
		}
	}
}

// TestGetWhateverIsPreferred proposes one context for a class, as getscu does: a syntax that the peer would like best and the
// native ones. Everything comes, whichever that is and whatever is stored.
func TestGetWhateverIsPreferred(t *testing.T) {
	s := start(t)
	list := samples(t, "ct-small.dcm", "mr-implicit.dcm", "mr-bigendian.dcm", "mr-rle.dcm", "us-multiframe-jpeg.dcm", "sc-deflated.dcm", "sr-basic.dcm", "seg-liver.dcm")
	var studies, classes []string
	for _, x := range list {
		s.putBytes(x.data, x.syntax)
		studies = append(studies, x.study)
		if !slices.Contains(classes, x.class) {
			classes = append(classes, x.class)
		}
	}
	for first := range dicom.TransferSyntaxes {
		contexts := [][]string{{dimse.StudyRootGet, explicit}}
		for _, class := range classes {
			contexts = append(contexts, []string{class, first.UID, explicit, dicom.ExplicitVRBigEndian, implicit})
		}
		c, err := s.associate(func(c *dul.RequestorConfig) {
			for _, class := range classes {
				c.Roles = append(c.Roles, dul.Role{SOPClass: class, SCP: true})
			}
		}, contexts...)
		if err != nil {
			t.Fatal(err)
		}
		r, _ := get(t, c, identifier("STUDY", dicom.StudyInstanceUID, strings.Join(studies, `\`)), nil)
		s.check("prefers "+first.Name, r, dimse.StatusSuccess, len(list), 0, 0)
		c.Close()
	}
}

// TestBehaviour31GetIsCancelled cancels in the middle of an object: it ends, and the association goes on.
// Behaviour 31.
func TestBehaviour31GetIsCancelled(t *testing.T) {
	s := start(t)
	s.waits.pending = 2 * time.Millisecond
	s.series(4, 4<<20)
	c := s.retriever([]string{explicit}, true, ctStorage)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	whole := 0
	r, err := c.Get(ctx, dimse.QueryArgs{SOPClass: dimse.StudyRootGet, Identifier: wholeStudy},
		func(_ context.Context, r *dimse.StoreRequest) dimse.StoreResponse {
			io.CopyN(io.Discard, r.Data, 1<<20)
			cancel() // the server is sending this object
			wait(t, "the cancel", func() bool { return s.Stats().Cancels.Load() == 1 })
			n, err := io.Copy(io.Discard, r.Data)
			if err == nil && n > 2<<20 {
				whole++
			}
			return dimse.StoreResponse{}
		}, nil)
	want := dimse.Counters{Remaining: 3, Completed: 1}
	if !errors.Is(err, context.Canceled) || r.Status != dimse.StatusCancel || r.Counters != want || whole != 1 {
		t.Errorf("%v: %04X %+v, %d objects whole, want FE00 %+v and 1", err, r.Status, r.Counters, whole, want)
	}
	if err := c.Echo(t.Context()); err != nil {
		t.Errorf("the association is gone: %v", err)
	}
}

// TestComments: a peer is told what concerns it and nothing of this node's inside.
func TestComments(t *testing.T) {
	for _, tt := range []struct {
		err  error
		want string
	}{
		{fmt.Errorf("retrieve: %w", status.ErrDenied), "not allowed"},
		{fmt.Errorf("pack 12: %w", status.ErrUnavailable), status.ErrUnavailable.Error()},
		{errors.New("open /var/lib/osteon: no such file"), "processing failure; tell the administrator of this archive"},
		{mismatch(dicom.PatientID, `a\b`+"\n"+strings.Repeat("x", 80)), "a b " + strings.Repeat("x", 60)},
	} {
		if got := comment(tt.err); got != tt.want {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
	if r := notBegun(fmt.Errorf("too many: %w", status.ErrResources)); r.Status != dimse.StatusNoMatches {
		t.Errorf("too many instances: %04X, want A701", r.Status)
	}
}
