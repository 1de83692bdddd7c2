package share_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"image/png"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/deid"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/share"
	"osteon/dicomsvc/status"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
)

const (
	// Tests look for these UIDs in answers, so they are too long to begin a random UID by chance.
	first, second, earlier = "2.25.1000000000000001", "2.25.1000000000000002", "2.25.1000000000000003"
	patient                = "MARKEDPATIENT"
)

func TestALinkOpensItsStudiesAndNoOther(t *testing.T) {
	inRing(t, 1, func(ring *nodetest.Ring, doors []*door) {
		d := doors[0]
		image, other := d.storeCT(first, patient), d.storeCT(earlier, patient)
		d.storeCT(second, patient)
		b := d.create(share.Request{Studies: []string{first, second, first}, Download: true})
		d.wantRefusal(b, 401, "closed")
		if a := d.open(&browser{NewLink: b.NewLink, secret: b.secret[1:]}, ""); a.Code != "unknown" {
			d.Errorf("with a part of the secret: %+v", a)
		}
		if a := d.open(b, ""); len(a.Studies) != 2 || !b.cookies[0].HttpOnly || !b.cookies[0].Secure {
			d.Fatalf("open: %+v, cookies %v", a, b.cookies)
		}
		for _, path := range []string{"studies", "studies?PatientID=" + patient, "series", "instances", "studies?StudyInstanceUID=" + second + "," + earlier} {
			if body := d.get(b, "dicom-web/"+path, 200); !strings.Contains(body, b.ID+"/dicom-web/studies/"+second) || strings.Contains(body, earlier) {
				d.Errorf("%s: %s", path, body)
			}
		}
		for _, below := range []string{"", "/metadata", "/rendered", "/thumbnail", "/frames/1", "/bulkdata/7FE00010"} {
			d.get(b, image+below, 200)
			d.get(b, other+below, 403)
			d.get(b, strings.Replace(other, earlier, first, 1)+below, 404)
		}
		d.get(b, "zip?study="+earlier, 403)
		if files := d.unzip(d.get(b, "zip", 200)); len(files) != 7 || !bytes.Contains(files["DICOMDIR"], []byte(second)) {
			d.Errorf("the ZIP has %d files; want two images with their previews, and the three files of a disc", len(files))
		}

		// The policy holds without the handler too.
		guard := d.machine.Node().Archive().Guard()
		holder := catalog.Principal{Kind: catalog.PrincipalPerson, Name: "link:" + b.ID, Session: b.ID, Door: share.Door}
		covered, err := d.machine.Node().Archive().Queries().Reach(holder, access.Retrieve).Covers(d.Context(), earlier)
		if covered || err != nil || !guard.Permits(holder, access.Retrieve) || guard.Permits(holder, access.Share) || guard.Permits(holder, access.Store) {
			d.Errorf("the policy for a link is wrong: covers another study %v, %v", covered, err)
		}

		viewOnly := d.create(share.Request{Studies: []string{first}})
		viewOnly.cookies = b.cookies
		d.wantRefusal(viewOnly, 401, "closed")
		d.open(viewOnly, "")
		d.get(viewOnly, image+"/rendered", 200)
		for _, path := range []string{"zip", image, image + "/original", "dicom-web/studies/" + first} {
			d.get(viewOnly, path, 403)
		}

		time.Sleep(time.Minute)
		page, err := d.machine.Node().Audit().List(d.Context(), audit.Filter{}, "", 1000)
		d.must(err)
		kept := fmt.Sprintf("%+v", page)
		for _, want := range []string{"create link", "open link", "link:" + b.ID, patient, "refused: unknown", "refused: 403"} {
			if !strings.Contains(kept, want) {
				d.Errorf("the audit log lacks %q", want)
			}
		}
		for w, err := range d.machine.Node().Catalog().WorkBetween(d.Context(), catalog.WorkShare, "", "") {
			d.must(err)
			kept += w.Key + string(w.Body)
		}
		for _, secret := range []string{b.secret[1:], b.cookies[0].Value} {
			if strings.Contains(kept, secret) || ring.Logged(secret) {
				d.Error("a secret is stored or logged")
			}
		}
	})
}

func TestBadRequestsMakeNoLink(t *testing.T) {
	inRing(t, 1, func(_ *nodetest.Ring, doors []*door) {
		d, one := doors[0], []string{first}
		d.storeCT(first, patient)
		for _, c := range []struct {
			q    share.Request
			want error
		}{
			{share.Request{}, status.ErrMalformed},
			{share.Request{Studies: []string{"*"}}, status.ErrMalformed},
			{share.Request{Studies: one, Valid: "7"}, status.ErrMalformed},
			{share.Request{Studies: one, Valid: "-1d"}, status.ErrMalformed},
			{share.Request{Studies: one, Valid: "366d"}, status.ErrMalformed},
			{share.Request{Studies: one, Note: "a\nb"}, status.ErrMalformed},
			{share.Request{Studies: []string{first, second}}, status.ErrNotFound},
			{share.Request{Studies: one, Profile: " "}, status.ErrMalformed},
			{share.Request{Studies: one, Profile: "missing"}, status.ErrNotFound},
		} {
			if _, err := d.links.Create(d.Context(), sender, "https://images.test", c.q); !errors.Is(err, c.want) {
				d.Errorf("%+v: got %v; want %v", c.q, err, c.want)
			}
		}
		if list, err := d.links.List(d.Context(), sender, ""); len(list) != 0 || err != nil {
			d.Errorf("got the links %v, %v", list, err)
		}
	})
}

func TestPINExpiryAndRevocationHoldAtEveryNode(t *testing.T) {
	inRing(t, 3, func(ring *nodetest.Ring, doors []*door) {
		d := doors[0]
		d.storeCT(first, patient)
		b := d.create(share.Request{Studies: []string{first}, PIN: true})
		if a := doors[1].open(b, ""); a.Code != "pin" {
			d.Errorf("without a PIN: %+v", a)
		}
		if a := doors[2].open(b, "x"); a.Code != "wrong_pin" || a.AttemptsLeft != share.AttemptsMax-1 {
			d.Errorf("with a wrong PIN: %+v", a)
		}
		doors[1].open(b, b.PIN[:3]+" "+b.PIN[3:])
		doors[2].get(b, "link", 200)

		answers := make([]answer, 3*share.AttemptsMax)
		var guesses sync.WaitGroup
		for i := range answers {
			guesses.Go(func() { answers[i] = doors[i%3].open(b, fmt.Sprint(i)) })
		}
		guesses.Wait()
		codes := map[string]int{}
		for _, a := range answers {
			codes[a.Code]++
		}
		if codes["wrong_pin"] != share.AttemptsMax-1 || len(codes) != 2 || d.open(b, b.PIN).Code != "locked" {
			d.Errorf("guesses at three nodes at once got %v; want %d judged and then a locked link", codes, share.AttemptsMax-1)
		}

		brief := d.create(share.Request{Studies: []string{first}, Valid: "1m"})
		d.open(brief, "")
		time.Sleep(time.Minute)
		doors[1].wantRefusal(brief, 410, "expired")

		island := doors[2]
		ring.Net.Isolate(island.machine.Name)
		ring.Await("the revocation", func() bool { _, err := d.links.Revoke(d.Context(), sender, share.IDOf(b.URL)); return err == nil })
		doors[1].wantRefusal(b, 410, "revoked")
		island.wantRefusal(b, 503, "unavailable")
		ring.Net.Heal()
		ring.Await("the island is back", func() bool { return island.ask(b, "GET", "link", "").Code != 503 })
		island.wantRefusal(b, 410, "revoked")

		list, err := island.links.List(d.Context(), sender, first)
		if err != nil || len(list) != 2 || list[0].State != share.Expired || list[1].State != share.Revoked || list[1].Opened != 1 {
			d.Errorf("got the list %+v, %v", list, err)
		}
	})
}

func TestADeidentifiedLinkShowsNothingOfThePatient(t *testing.T) {
	inRing(t, 1, func(_ *nodetest.Ring, doors []*door) {
		d := doors[0]
		image := d.storeCT(first, patient)
		d.store("mr-rle.dcm", dicom.RLELossless, first, "2", patient)
		d.store("mr-bigendian.dcm", dicom.ExplicitVRBigEndian, first, "3", patient)
		d.store("seg-liver.dcm", dicom.ExplicitVRLittleEndian, first, "4", patient)
		d.store("us-multiframe-jpeg.dcm", dicom.JPEGBaseline8Bit, first, "5", patient)
		b := d.create(share.Request{Studies: []string{first}, Profile: "basic", Download: true})
		a := d.open(b, "")
		if len(a.Studies) != 1 || a.Studies[0] == first || a.HeldBack != 1 {
			d.Fatalf("open: %+v; want a new UID, and the ultrasound loop held back", a)
		}
		get := func(path string) string {
			d.Helper()
			w := d.ask(b, "GET", path, "")
			if all := fmt.Sprint(w.Header(), w.Body); w.Code != 200 || strings.Contains(all, patient) || strings.Contains(all, first) {
				d.Fatalf("GET %s: %d, or it names the patient or the study: %.500q", path, w.Code, all)
			}
			return w.Body.String()
		}
		search := func(path string) (paths []string) {
			d.Helper()
			var matches []map[string]struct{ Value []any }
			d.must(json.Unmarshal([]byte(get("dicom-web/"+path)), &matches))
			for _, m := range matches {
				_, below, _ := strings.Cut(m["00081190"].Value[0].(string), b.ID+"/")
				paths = append(paths, below)
			}
			return paths
		}
		study := "studies/" + a.Studies[0]
		for path, want := range map[string]int{
			"studies?includefield=all": 1, "studies?PatientName=ANON*": 1, "studies?PatientID=" + patient: 0, "studies?StudyInstanceUID=" + first: 0,
			study + "/series": 4, study + "/series?Modality=MR": 2, "instances?offset=1&limit=2": 2, "instances?Modality=US": 0,
		} {
			if got := search(path); len(got) != want {
				d.Errorf("%s found %v; want %d", path, got, want)
			}
		}
		plain := d.create(share.Request{Studies: []string{first}})
		d.open(plain, "")
		for _, path := range search(study + "/instances?includefield=all") {
			for _, below := range []string{"", "?original=true", "/metadata", "/frames/1", "/rendered", "/thumbnail"} {
				get(path + below)
			}
			d.get(b, path+"/original", 403)
		}
		const asPNG = "/frames/1/rendered?accept=image/png"
		for _, cached := range []int64{0, 1 << 30} {
			d.links.CacheUpTo(cached)
			if get(search("instances?Modality=CT")[0]+asPNG) != d.get(plain, image+asPNG, 200) {
				d.Errorf("with objects cached up to %d bytes, the de-identified image differs from the stored one", cached)
			}
		}
		get("dicom-web/" + study + "/metadata")
		d.get(b, image+"/metadata", 403)
		d.get(b, strings.Replace(image, first, a.Studies[0], 1)+"/metadata", 404)
		if files := d.unzip(get("zip")); len(files) != 11 {
			d.Errorf("the ZIP has %d files; want four objects with their previews, and the three files of a disc", len(files))
		}

		// A mask lets the loop through, and applies to what is rendered.
		var loop []map[string]struct{ Value []any }
		d.must(json.Unmarshal([]byte(d.get(plain, "dicom-web/instances?Modality=US", 200)), &loop))
		rows, columns := int(loop[0]["00280010"].Value[0].(float64)), int(loop[0]["00280011"].Value[0].(float64))
		mask := deid.Mask{Station: "STATION", Rows: rows, Columns: columns, Regions: []deid.Region{{Width: columns, Height: rows / 2}}}
		_, err := d.projects.Add(d.Context(), sender, deid.Profile{Name: "masked", Masks: []deid.Mask{mask}})
		d.must(err)
		b = d.create(share.Request{Studies: []string{first}, Profile: "masked"})
		d.open(b, "")
		picture, err := png.Decode(strings.NewReader(get(search("instances?Modality=US")[0] + asPNG)))
		d.must(err)
		var lit [2]int
		for i := range rows / 2 * 2 * columns {
			if r, g, b, _ := picture.At(i%columns, i/columns).RGBA(); r+g+b > 0 {
				lit[i/columns/(rows/2)]++
			}
		}
		if lit[0] != 0 || lit[1] == 0 {
			d.Errorf("%d pixels are lit under the mask, and %d below it", lit[0], lit[1])
		}
		if err := d.projects.Remove(d.Context(), sender, "masked"); err == nil || !strings.Contains(err.Error(), b.ID) {
			d.Errorf("the removal of a profile that a link uses: %v", err)
		}
	})
}

func TestStoredLinksOpenAndAreRemoved(t *testing.T) {
	const first = "2.25.1001" // the study of the golden link
	inRing(t, 1, func(ring *nodetest.Ring, doors []*door) {
		d := doors[0]
		d.storeCT(first, patient)
		n := d.machine.Node()
		put := func(key, index, file string) {
			body, err := os.ReadFile("testdata/" + file)
			d.must(err)
			body = bytes.Replace(body, []byte("2100-01-01T00:00:00Z"), []byte(strings.TrimPrefix(index, "link ")), 1)
			d.must(n.Archive().Ring().Propose(d.Context(), catalog.PutWork{Kind: catalog.WorkShare, Key: key, Index: index, Body: body}))
		}
		b := &browser{secret: "goldensecretgoldensecretgoldense"}
		b.ID = "goldengoldengold"
		put(b.ID, "link 2100-01-01T00:00:00Z", "link-v1.json")
		put(b.ID+" usage", "usage", "usage-v1.json")
		if a := d.open(b, "654321"); a.AttemptsLeft != share.AttemptsMax-3 {
			d.Errorf("the third wrong PIN: %+v", a)
		}
		d.open(b, "123456")
		d.get(b, "zip", http.StatusOK)

		put("endedendedendedx", "link 1999-01-01T00:00:00Z", "link-v1.json")
		for study, want := range map[string]int{first: 3, second: 0} {
			if got, err := d.links.Erasable(d.Context(), identity.Erased{Studies: map[string]bool{study: true}}); len(got) != want || err != nil {
				d.Errorf("the erasure of %s removes %d records, %v; want %d", study, len(got), err, want)
			}
		}
		d.must(d.links.Sweep(d.Context()))
		list, err := d.links.List(d.Context(), sender, "")
		if err != nil || len(list) != 1 || list[0].ID != b.ID || list[0].Opened != 4 || list[0].Note != "second opinion" {
			d.Errorf("after a sweep: %+v, %v", list, err)
		}
	})
}

func TestADeidentifiedLinkLearnsOfAMergedID(t *testing.T) {
	inRing(t, 1, func(_ *nodetest.Ring, doors []*door) {
		const former = "88170042"
		d := doors[0]
		d.store("ct-small.dcm", dicom.ExplicitVRLittleEndian, first, "1", patient, func(set *dicom.Dataset) {
			set.SetStrings(dicom.BodyPartExamined, former)
		})
		b := d.create(share.Request{Studies: []string{first}, Profile: "basic"})
		listing := "dicom-web/studies/" + d.open(b, "").Studies[0] + "/instances?includefield=all"
		if !strings.Contains(d.get(b, listing, 200), former) {
			d.Fatal("a number that is nobody's ID was removed")
		}
		m := d.machine.Node().Member()
		d.must(m.Do(d.Context(), m.System(), catalog.Correct{Correction: catalog.Correction{
			ID: [16]byte{1}, Kind: catalog.MergePatient, Patient: catalog.PatientKey{ID: former}, To: catalog.PatientKey{ID: patient},
			Ahead: true, KeepOwn: true, Why: "test",
		}}))
		if strings.Contains(d.get(b, listing, 200), former) {
			d.Error("the link still shows the patient's former ID")
		}
	})
}
