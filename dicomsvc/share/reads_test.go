package share_test

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/share"
	"osteon/dicomsvc/wrap"
	"osteon/node/nodetest"
)

// wantReads gets a path, and checks how many more instances of a study the audit log counts.
// It returns the bytes that the log counts for them.
func (d *door) wantReads(b *browser, study, path string, code, want int) int64 {
	d.Helper()
	counted := func() (n int, size int64) {
		time.Sleep(time.Minute)
		page, err := d.machine.Node().Audit().List(d.Context(), audit.Filter{Study: study}, "", 1000)
		d.must(err)
		for _, r := range page.Records {
			if r.Operation == "WADO-RS" {
				n, size = n+int(r.Instances), size+r.Bytes
			}
		}
		return n, size
	}
	before, sizeBefore := counted()
	d.get(b, path, code)
	after, sizeAfter := counted()
	if after-before != want {
		d.Errorf("%s: the log counts %d instances, want %d", path, after-before, want)
	}
	return sizeAfter - sizeBefore
}

// wantUnsent checks how many WADO requests for a study are on record with instances not sent.
func (d *door) wantUnsent(study string, want int) {
	d.Helper()
	page, err := d.machine.Node().Audit().List(d.Context(), audit.Filter{Study: study}, "", 1000)
	d.must(err)
	got := 0
	for _, r := range page.Records {
		if r.Outcome == access.OutcomeNotSent && r.Operation == "WADO-RS" {
			got += int(r.Requests)
		}
	}
	if got != want {
		d.Errorf("the log has %d such requests, want %d: %+v", got, want, page.Records)
	}
}

func TestTheAuditLogCountsWhatADeidentifiedLinkShows(t *testing.T) {
	inRing(t, 1, func(_ *nodetest.Ring, doors []*door) {
		d := doors[0]
		d.storeCT(first, patient)
		d.store("us-multiframe-jpeg.dcm", dicom.JPEGBaseline8Bit, first, "2", patient) // held back
		b := d.create(share.Request{Studies: []string{first}, Profile: "basic"})
		study := "dicom-web/studies/" + d.open(b, "").Studies[0]
		basic, err := d.projects.Open(d.Context(), "basic")
		d.must(err)
		d.wantReads(b, first, study+"/series/"+basic.Cleaner.UID(first+".1")+"/metadata", 200, 1)
		d.wantReads(b, first, study+"/metadata", 200, 1)
	})
}

func TestTheAuditLogCountsOnlyTheInstancesInAnAnswer(t *testing.T) {
	inRing(t, 1, func(_ *nodetest.Ring, doors []*door) {
		d := doors[0]
		d.store("ct-small.dcm", dicom.ExplicitVRLittleEndian, first, "1", patient, func(set *dicom.Dataset) { set.Remove(dicom.PixelData) })
		for _, n := range []string{"2", "3"} {
			d.store("ct-small.dcm", dicom.ExplicitVRLittleEndian, first, n, patient)
		}
		for i, n := range []string{"1", "2", "3"} { // the levels of a slide
			d.store("ct-small.dcm", dicom.ExplicitVRLittleEndian, second, n, patient, func(set *dicom.Dataset) {
				set.SetStrings(dicom.SeriesInstanceUID, second+".1")
				set.SetInt(dicom.TotalPixelMatrixColumns, 512>>i)
				set.SetInt(dicom.TotalPixelMatrixRows, 512>>i)
			})
		}
		for _, profile := range []string{"", "basic"} {
			b := d.create(share.Request{Studies: []string{first}, Profile: profile})
			study := "dicom-web/studies/" + d.open(b, "").Studies[0]
			d.wantReads(b, first, study+"/thumbnail", 200, 1)
			d.wantReads(b, first, study+"/rendered", 206, 2)
			d.wantReads(b, first, study+"/pixeldata", 200, 2)
			d.wantReads(b, first, study+"/metadata", 200, 3)

			b = d.create(share.Request{Studies: []string{second}, Profile: profile})
			slide := "dicom-web/studies/" + d.open(b, "").Studies[0]
			d.wantReads(b, second, slide+"/thumbnail", 200, 1)
			d.wantReads(b, second, slide+"/rendered", 200, 3)
			d.wantReads(b, second, slide+"/bulkdata", 200, 3)
		}
	})
}

func TestAClientsCopyCountsAndHEADDoesNot(t *testing.T) {
	inRing(t, 1, func(_ *nodetest.Ring, doors []*door) {
		d, heads := doors[0], 0
		d.store("ct-small.dcm", dicom.ExplicitVRLittleEndian, first, "1", patient, func(set *dicom.Dataset) { set.Remove(dicom.PixelData) })
		for _, n := range []string{"2", "3"} {
			d.store("ct-small.dcm", dicom.ExplicitVRLittleEndian, first, n, patient)
		}
		for _, profile := range []string{"", "basic"} {
			for _, resource := range []string{"/rendered", "/pixeldata"} {
				b := d.create(share.Request{Studies: []string{first}, Profile: profile})
				path := "dicom-web/studies/" + d.open(b, "").Studies[0] + resource
				b.has = d.ask(b, "HEAD", path, "").Header().Get("ETag")
				heads++
				d.wantReads(b, first, path, 304, 2)
				d.wantUnsent(first, heads)
			}
		}
	})
}

func TestARefusedAnswerIsOnRecordUnderTheStoredStudy(t *testing.T) {
	inRing(t, 1, func(_ *nodetest.Ring, doors []*door) {
		d := doors[0]
		d.store("ct-small.dcm", dicom.ExplicitVRLittleEndian, first, "1", patient, func(set *dicom.Dataset) { set.Remove(dicom.PixelData) })
		b := d.create(share.Request{Studies: []string{first}, Profile: "basic"})
		study := "dicom-web/studies/" + d.open(b, "").Studies[0]
		d.wantReads(b, first, study+"/thumbnail", 406, 0)
		d.wantReads(b, first, study+"/rendered", 406, 0)
		d.wantReads(b, first, study+"/pixeldata", 404, 0)
		d.wantUnsent(first, 3)
	})
}

func TestAnImageThatDoesNotDecodeIsNotCounted(t *testing.T) {
	const decoded = `multipart/related; type="application/octet-stream"; transfer-syntax=` + dicom.ExplicitVRLittleEndian
	accepts := map[string]string{"/rendered": "image/png", "/pixeldata": decoded, "/bulkdata": decoded}
	inRing(t, 1, func(_ *nodetest.Ring, doors []*door) {
		d, studies := doors[0], 0
		check := func(profile, resource string, code int, sound ...bool) {
			studies++
			study := fmt.Sprintf("%s.%d", first, studies)
			for i := range sound {
				d.store("ct-small.dcm", dicom.RLELossless, study, fmt.Sprint(i+1), patient, func(set *dicom.Dataset) {
					set.SetStrings(dicom.ImageComments, strings.Repeat("x", 2000-300*i)) // each has a size of its own
					if !sound[i] {
						set.SetInt(dicom.Rows, 1000) // more than the frame holds
					}
				})
			}
			b := d.create(share.Request{Studies: []string{study}, Profile: profile})
			path := "dicom-web/studies/" + d.open(b, "").Studies[0] + resource
			b.accept = accepts[resource]
			read, size, unsent := 0, int64(0), 0
			for in, err := range d.machine.Node().Archive().Instances(d.Context(), sender, query.Selection{StudyInstanceUIDs: []string{study}}) {
				if d.must(err); sound[in.SeriesInstanceUID[len(in.SeriesInstanceUID)-1]-'1'] {
					read, size = read+1, size+in.Size
				}
			}
			if read == 0 {
				unsent = 1
			}
			if got := d.wantReads(b, study, path, code, read); got != size {
				d.Errorf("%s of %v: the log counts %d bytes, want %d", resource, sound, got, size)
			}
			d.wantUnsent(study, unsent)
		}
		for _, profile := range []string{"", "basic"} {
			for resource := range accepts {
				check(profile, resource, 200, true, true)
				check(profile, resource, 200, true, false, false)
				check(profile, resource, 200, false, true, false, true)
			}
			check(profile, "/rendered", 406, false, false)
		}
	})
}

func TestAFilterThatLeavesNothingIsNotRecordedAsAMissingStudy(t *testing.T) {
	inRing(t, 1, func(_ *nodetest.Ring, doors []*door) {
		d := doors[0]
		d.storeCT(first, patient)
		none := query.Selection{StudyInstanceUIDs: []string{first}, Filter: func(*retrieve.Instance) bool { return false }}
		for in, err := range d.machine.Node().Archive().Instances(d.Context(), sender, none) {
			d.Errorf("got %v, %v", in, err)
		}
		time.Sleep(time.Minute)
		page, err := d.machine.Node().Audit().List(d.Context(), audit.Filter{Study: first}, "", 1000)
		d.must(err)
		if !slices.ContainsFunc(page.Records, func(r audit.Record) bool { return r.Outcome == access.OutcomeNotSent }) {
			d.Errorf("got %+v", page.Records)
		}
	})
}

func TestTheAuditLogCountsEveryPageOfAnImportedFile(t *testing.T) {
	inRing(t, 1, func(_ *nodetest.Ring, doors []*door) {
		d := doors[0]
		file, err := os.ReadFile("../wrap/testdata/jpeg.tif")
		d.must(err)
		o, err := wrap.New(wrap.Target{Patient: dicom.ItemWith(dicom.PatientID, patient)}, "scan.tif", bytes.NewReader(file), int64(len(file)))
		d.must(err)
		if o.Pages() < 2 {
			d.Fatal("the file needs several pages")
		}
		archive := d.machine.Node().Archive()
		for n := range o.Pages() {
			page, err := o.Page(n + 1).Part10()
			d.must(err)
			_, syntax, body, err := dicom.ReadPart10(page)
			d.must(err)
			_, err = archive.Put(d.Context(), ingest.PutRequest{Principal: sender, TransferSyntaxUID: syntax, Body: body})
			d.must(err)
		}
		d.must(archive.Backlog().AwaitStudy(d.Context(), o.StudyInstanceUID))
		b := d.create(share.Request{Studies: []string{o.StudyInstanceUID}, Download: true})
		d.open(b, "")
		path := "dicom-web/studies/" + o.StudyInstanceUID + "/series/" + o.SeriesInstanceUID + "/instances/" + o.SOPInstanceUID
		d.wantReads(b, o.StudyInstanceUID, path+"/original", 200, o.Pages())
	})
}
