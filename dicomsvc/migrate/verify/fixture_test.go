package verify_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/migrate/verify"
	"osteon/dicomsvc/peer"
	"osteon/dicomsvc/remote"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
)

const ctImage = "1.2.840.10008.5.1.4.1.1.2"

var admin = catalog.Principal{Kind: catalog.PrincipalPerson, Name: "admin"}

// image returns the instance with the UID STUDY.1.N. pairs are further tags and values.
func image(uid string, pairs ...any) *dicom.Dataset {
	series := uid[:strings.LastIndex(uid, ".")]
	d := dicom.ItemWith(dicom.SOPClassUID, ctImage, dicom.SOPInstanceUID, uid, dicom.StudyDate, "20250102", dicom.Modality, "CT",
		dicom.PatientName, "Doe^Jane", dicom.PatientID, "P1", dicom.StudyInstanceUID, strings.TrimSuffix(series, ".1"), dicom.SeriesInstanceUID, series)
	for i := 0; i < len(pairs); i += 2 {
		d.SetStrings(pairs[i].(dicom.Tag), pairs[i+1].(string))
	}
	return d
}

// An oldArchive has faults that real archives show only now and then.
type oldArchive struct {
	peer.Archive
	images []*dicom.Dataset
	gaps   []remote.Gap
	// unlisted is a study that the list omits. Of the study capped, one instance is listed.
	unlisted, capped string
	// outage is the number of requests for contents that fail.
	outage atomic.Int32
}

func (o *oldArchive) studies() map[string][]*dicom.Dataset {
	studies := map[string][]*dicom.Dataset{}
	for _, d := range o.images {
		uid := d.String(dicom.StudyInstanceUID)
		studies[uid] = append(studies[uid], d)
	}
	return studies
}

func (o *oldArchive) Studies(_ context.Context, _ *dicom.Dataset, each func(*dicom.Dataset) error) (remote.Report, error) {
	studies := o.studies()
	delete(studies, o.unlisted)
	for _, uid := range slices.Sorted(maps.Keys(studies)) {
		answer := studies[uid][0].Clone()
		answer.SetStrings(dicom.ModalitiesInStudy, "SR", answer.String(dicom.Modality))
		answer.SetStrings(dicom.NumberOfStudyRelatedInstances, strconv.Itoa(len(studies[uid])))
		if err := each(answer); err != nil {
			return remote.Report{}, err
		}
	}
	return remote.Report{Gaps: o.gaps}, nil
}

func (o *oldArchive) Contents(_ context.Context, study string) (c remote.Contents, err error) {
	if o.outage.Add(-1) >= 0 {
		return c, io.ErrUnexpectedEOF
	}
	for _, d := range o.studies()[study] {
		c.Instances = append(c.Instances, remote.Instance{Series: d.String(dicom.SeriesInstanceUID), Class: ctImage, UID: d.String(dicom.SOPInstanceUID)})
	}
	if c.Count = len(c.Instances); c.Count == 0 {
		return c, remote.ErrNoStudy
	}
	if study == o.capped {
		c.Instances, c.Doubt = c.Instances[:1], "the archive limits its list of instances"
	}
	return c, nil
}

// Read sends another encoding than the ring has.
func (o *oldArchive) Read(_ context.Context, _, _, uid string, use func(string, io.Reader) error) error {
	i := slices.IndexFunc(o.images, func(d *dicom.Dataset) bool { return d.String(dicom.SOPInstanceUID) == uid })
	data, err := o.images[i].Encode(nil, dicom.ImplicitVRLittleEndian)
	if err != nil {
		return err
	}
	return use(dicom.ImplicitVRLittleEndian, bytes.NewReader(data))
}

func (o *oldArchive) Close(context.Context) {}

func serviceOf(n *nodetest.Node, old func() *oldArchive) *verify.Service {
	a := n.Node().Archive()
	return verify.New(verify.Config{
		Guard: a.Guard(), Catalog: n.Node().Catalog(), Backlog: a.Backlog(), Ring: a.Ring(), Source: a.Source(),
		Open:   func(context.Context, catalog.Principal, string) (peer.Archive, error) { return old(), nil },
		Signer: n.Node().Member().Link(), Node: n.Name, Now: time.Now, Rand: rand.Reader,
	})
}

func store(t *testing.T, ring *nodetest.Ring, n *nodetest.Node, images ...*dicom.Dataset) {
	t.Helper()
	for _, d := range images {
		data, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
		must(t, err)
		_, err = n.Node().Archive().Put(t.Context(), ingest.PutRequest{
			Principal: admin, TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(data), CallingAE: "OLD",
		})
		must(t, err)
		ring.Await("the catalog has the instance", func() bool {
			_, err := n.Node().Catalog().Locate(t.Context(), d.String(dicom.SOPInstanceUID))
			return err == nil
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func awaitSealed(t *testing.T, ring *nodetest.Ring, n *nodetest.Node) {
	t.Helper()
	ring.Await("every study is sealed", func() bool {
		due, err := n.Node().Catalog().Unsealed(t.Context())
		return err == nil && len(due) == 0
	})
}
