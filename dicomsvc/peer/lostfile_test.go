package peer_test

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/exchange"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
)

// A lossyArchive has studies of eight instances, and has lost the file of each third instance. It
// ends a C-GET there: with a status in study 0, and by dropping the connection in the others. It
// gives no count for study 2.
type lossyArchive struct {
	dimse.Unsupported
	study atomic.Int32
	conn  atomic.Value
}

const lostInstance = 2

func (*lossyArchive) Associate(_ context.Context, r *dul.Request) dimse.Decision {
	a := &dul.Acceptance{Roles: r.User.Roles}
	for _, pc := range r.Contexts {
		if pc.AbstractSyntax != dimse.StudyRootMove {
			a.Contexts = append(a.Contexts, dul.ContextResult{ID: pc.ID, TransferSyntax: pc.TransferSyntaxes[0]})
		}
	}
	return dimse.Decision{Acceptance: a}
}

func (a *lossyArchive) matches(keys *dicom.Dataset) (numbers []int) {
	for n := range 8 {
		_, _, uid := uids(int(a.study.Load()), n)
		if wanted := keys.String(dicom.SOPInstanceUID); wanted == "" || wanted == uid {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

func (a *lossyArchive) Find(_ context.Context, r *dimse.FindRequest, yield func(*dicom.Dataset, uint16) error) dimse.Result {
	for _, n := range a.matches(r.Identifier) {
		if n == lostInstance && r.Identifier.Get(dicom.SOPClassUID) != nil {
			return dimse.Result{Status: dimse.StatusCannotUnderstand}
		}
		study, series, instance := uids(int(a.study.Load()), n)
		match := dicom.ItemWith(dicom.StudyInstanceUID, study, dicom.SeriesInstanceUID, series, dicom.SOPInstanceUID, instance)
		if a.study.Load() != 2 {
			match.SetStrings(dicom.NumberOfStudyRelatedInstances, "8")
		}
		if yield(match, dimse.StatusPending) != nil || r.Identifier.String(dicom.QueryRetrieveLevel) != "IMAGE" {
			break
		}
	}
	return dimse.Result{}
}

func (a *lossyArchive) Get(_ context.Context, r *dimse.GetRequest, g *dimse.Getter) dimse.Result {
	study := int(a.study.Load())
	for _, n := range a.matches(r.Identifier) {
		if n == lostInstance {
			if study > 0 {
				a.conn.Load().(net.Conn).Close()
			}
			return dimse.Result{Status: dimse.StatusCannotUnderstand}
		}
		_, _, instance := uids(study, n)
		data, _ := object(study, n)
		g.Store(dimse.StoreArgs{
			SOPClass: secondaryCapture, SOPInstance: instance, Syntax: dicom.ExplicitVRLittleEndian, Data: bytes.NewReader(data),
		})
	}
	return dimse.Result{}
}

func TestALostFileHoldsBackNoOtherInstance(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	old, ended := new(lossyArchive), make(chan error)
	go func() { ended <- dimse.Serve(t.Context(), l, dimse.ServerConfig{Handler: old}) }()
	t.Cleanup(func() { <-ended })
	ring := nodetest.New(t, nodetest.Config{Dial: func(context.Context, string, string) (net.Conn, error) {
		conn, err := net.Dial("tcp", l.Addr().String())
		if err == nil {
			old.conn.Store(conn)
		}
		return conn, err
	}})
	t.Cleanup(ring.Close)
	n := ring.Found("a", "north").Node()
	ae := catalog.AE{Title: "OLD", Services: catalog.ServiceStore, Addresses: []string{l.Addr().String()}}
	if err := n.Member().Do(t.Context(), catalog.Principal{}, catalog.PutAE{AE: ae}); err != nil {
		t.Fatal(err)
	}
	for number := range 3 {
		old.study.Store(int32(number))
		study, _, lost := uids(number, lostInstance)
		got, err := n.Archive().Fetcher().Fetch(t.Context(), exchange.FetchRequest{AE: "OLD", StudyInstanceUID: study}, nil)
		if err != nil || got.Received != 7 || len(got.Failed) != 1 || got.Failed[0].SOPInstanceUID != lost {
			t.Errorf("study %d: %+v, %v", number, got, err)
		}
	}
}
