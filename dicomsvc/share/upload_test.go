package share_test

import (
	"bytes"
	"encoding/json"
	"image"
	"image/png"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/share"
	"osteon/dicomsvc/share/internal/pieces"
	"osteon/node"
	"osteon/node/statefile"
	"osteon/raft/setting"
)

func acceptance(upload string) string {
	return "POST /uploads/" + upload + "/accept?patient=" + patient
}

func TestAnUploadEntersTheArchiveOnlyThroughACurator(t *testing.T) {
	inHospital(t, 1, func(h *hospital) {
		u := h.newLink(`{"patient":"` + patient + `"}`)
		id := u.send(h.zip(map[string][]byte{
			"IMAGE": h.image(second), "report.pdf": []byte("%PDF-1.4\n1\n%%EOF\n"), "bill.pdf": []byte("%PDF-1.4\n2\n%%EOF\n"),
			"NOTE": h.image(earlier, func(set *dicom.Dataset) {
				dicom.SetItems(set, dicom.ConceptNameCodeSequence, dicom.ItemWith(dicom.CodeValue, "113037"))
			}),
		}))
		for _, token := range []string{"clinician", "limited", "operator"} {
			if strings.Contains(h.api(200, token, "GET /access", ""), "reviews_uploads") {
				h.Errorf("the console would ask for the uploads as %s, and be denied", token)
			}
			for _, request := range []string{
				"GET /uploads", "GET /uploads/" + id + "/preview", "GET /uploads/" + id + "/content", "DELETE /uploads/" + id, acceptance(id),
			} {
				h.api(403, token, request, "{}")
			}
		}
		h.api(403, "operator", "POST /upload-links", "{}")
		h.api(404, "limited", "POST /upload-links", `{"patient":"`+patient+`"}`)
		h.api(404, "curator", "DELETE /upload-links/"+u.id, "")
		h.api(400, "curator", "POST /uploads/"+id+"/accept", "{}")
		h.api(404, "curator", acceptance(id)+"X", "{}")
		preview := h.api(200, "curator", "GET /uploads/"+id+"/preview", "")
		if strings.Count(preview, `"optional":true`) != 2 || h.finds(second) || len(h.holders(id)) != 1 {
			h.Fatalf("want two optional documents and nothing stored, after the preview %s", preview)
		}

		senderSees := func() string {
			return u.do(200, "GET link", "") + u.do(200, "GET files/"+id, "") + u.do(409, "DELETE files/"+id, "")
		}
		before := senderSees()
		result := h.api(200, "curator", acceptance(id), `{"documents":["`+outsider+`.zip/report.pdf"]}`)
		if strings.Count(result, `"stored"`) != 2 || !h.finds(second) || h.finds(earlier) || len(h.waiting()) > 0 {
			h.Errorf("want the image and the report stored, and the upload gone; got %s", result)
		}
		if after := senderSees(); after != before {
			h.Errorf("the sender sees %s after the acceptance, and %s before", after, before)
		}

		damaged := u.send(h.zip(map[string][]byte{"GOOD": h.image("2.25.7"), "CUT": h.image("2.25.8")[:3000]}))
		if h.api(200, "curator", acceptance(damaged), "{}"); !h.finds("2.25.7") || len(h.waiting()) != 1 {
			h.Error("want the good file stored, and the upload kept")
		}
		h.api(200, "curator", "DELETE /uploads/"+damaged, "")
		if time.Sleep(jobsPass); len(h.holders(id))+len(h.holders(damaged)) > 0 {
			h.Error("the pieces of ended uploads stay")
		}
		log := h.api(200, "admin", "GET /audit/csv", "")
		for _, operation := range []string{"create", "begin", "finish", "preview", "accept", "discard"} {
			if !strings.Contains(log, operation+" upload") {
				h.Errorf("the audit log lacks %q", operation)
			}
		}
		if h.ring.Logged(outsider) || h.ring.Logged(u.secret) || strings.Contains(log, u.secret) {
			h.Error("a log has the patient or the secret")
		}
	})
}

func TestUploadsKeepPeopleApart(t *testing.T) {
	inHospital(t, 1, func(h *hospital) {
		person := func(id, name, born string) func(*dicom.Dataset) {
			return func(set *dicom.Dataset) {
				set.SetStrings(dicom.PatientID, id)
				set.SetStrings(dicom.PatientName, name)
				set.SetStrings(dicom.PatientBirthDate, born)
			}
		}
		anna, bob := person("7", "Adler^Anna", "19700203"), person("7", "Brown^Bob", "19810405")
		const annas = "2.25.7000000000000000"
		h.api(200, "curator", "POST /import", string(h.image(annas, anna)))
		u := h.newLink("{}")

		both := u.send(h.zip(map[string][]byte{"A": h.image(second), "B": h.image(earlier, bob)}))
		h.api(409, "curator", acceptance(both), "{}")
		if h.api(200, "curator", acceptance(both), `{"studies":[]}`); h.finds(second) || h.finds(earlier) {
			h.Error("a study is imported unchosen")
		}
		h.api(200, "curator", acceptance(both), `{"studies":["`+second+`"]}`)
		if !h.finds(second) || h.finds(earlier) || len(h.waiting()) != 1 {
			h.Error("want one study stored, and the other waiting")
		}

		clash, own := u.send(h.image(annas, bob)), u.send(h.image(annas, anna))
		sameImage := u.send(h.image(annas, bob, func(set *dicom.Dataset) { set.SetStrings(dicom.StudyInstanceUID, "2.25.71") }))
		for id, want := range map[string]string{clash: "under the patient 7", sameImage: "another study", own: "duplicate"} {
			got := h.api(200, "curator", "GET /uploads/"+id+"/preview", "")
			if !strings.Contains(got, want) || strings.Contains(got, "duplicate") != (id == own) {
				h.Errorf("got the preview %s, want %q", got, want)
			}
		}
		if got := h.api(200, "curator", acceptance(clash), "{}"); !strings.Contains(got, "new UIDs") {
			h.Errorf("a study with a taken UID gives %s", got)
		}

		wantPreview := func(token, query string, file []byte, want string) {
			h.Helper()
			got := h.api(200, token, "POST /import/preview"+query, string(file))
			if !strings.Contains(got, want) || strings.Contains(got, "duplicate") != (want == "duplicate") {
				h.Errorf("%s gets the preview %s, want %q", token, got, want)
			}
		}
		elsewhere := func(set *dicom.Dataset) { set.SetStrings(dicom.StudyInstanceUID, "2.25.71") }
		wantPreview("curator", "", h.image(annas, anna), "duplicate")
		wantPreview("curator", "", h.image(annas, bob), "under the patient 7")
		wantPreview("curator", "?patient=7", h.image(annas, bob), "under the patient 7")
		wantPreview("curator", "", h.image(annas, bob, elsewhere), "another study")
		wantPreview("limited", "", h.image(annas, bob), "under another patient")
		moved := h.image("2.25.72", person("8", "Lund^Cy", "19630809"))
		h.api(200, "curator", "POST /import", string(moved))
		time.Sleep(2 * jobsPass)
		h.api(200, "curator", "POST /corrections", `{"kind":"study move","study":"2.25.72","to":"7","why":"test"}`)
		wantPreview("curator", "", moved, "duplicate")
		joined := h.image("2.25.73", anna)
		h.api(200, "curator", "POST /import", string(joined))
		time.Sleep(2 * jobsPass)
		h.api(200, "curator", "POST /corrections", `{"kind":"series move","study":"2.25.73","toStudy":"2.25.72","why":"test"}`)
		wantPreview("curator", "", joined, "duplicate")
		wantPreview("curator", "", h.image("2.25.73", bob), "same UID")

		request := `{"id":"` + strings.Repeat("a", 32) + `","kind":"erase","patient":"7","why":"test"}`
		if got := h.api(409, "admin", "POST /requests", request); !strings.Contains(got, "(upload "+own+")") {
			h.Errorf("got the refusal %s, want only Anna's upload in it", got)
		}
		erased := record.Erased{Studies: map[string]bool{annas: true}}
		h.must(h.machine.Node().Archive().Ring().Records().Erase(h.Context(), erased))
		if got := h.awaited(); len(h.waiting()) != 4 || !slices.Equal(got, []string{own}) {
			h.Errorf("Anna's erasure waits for %q, want %s and none of Bob's uploads", got, own)
		}
	})
}

func TestAnUploadLinkReadsNothingAndChecksItsInput(t *testing.T) {
	inHospital(t, 1, func(h *hospital) {
		for _, request := range []string{`{"quota":"0"}`, `{"quota":"2TB"}`, `{"quota":"big"}`, `{"valid":"2y"}`, `{"note":"a\nb"}`} {
			h.api(400, "clinician", "POST /upload-links", request)
		}
		u, other := h.newLink("{}"), h.newLink(`{"quota":"10B"}`)
		var answers []string
		for _, study := range []string{first, second} { // the archive has only the first
			file := h.image(study)
			id := u.begin(len(file))
			answers = append(answers, strings.ReplaceAll(u.do(200, "PUT files/"+id+"/0", string(file)), id, "")+
				u.do(403, "GET dicom-web/studies/"+study, ""))
			u.do(403, "GET files/"+id+"/0", "")
			other.do(404, "GET files/"+id, "")
		}
		if answers[0] != answers[1] {
			h.Errorf("a known and a new study get the answers %q", answers)
		}
		uploader{h, u.id, other.secret}.do(404, "GET link", "")
		h.want(404, "", "POST /share/"+u.id+"/open", `{"secret":"`+u.secret+`"}`)
		h.want(401, u.secret, "GET /api/v1/uploads", "")
		for _, offer := range []string{"", offerOf(0), offerOf(-1), `{"name":"a","size":99000000000}`, `{"size":1}`} {
			u.do(400, "POST files", offer)
		}
		u.do(409, "PUT files/"+u.begin(pieces.Bytes+1)+"/1", "x")

		id := other.begin(10)
		other.do(413, "POST files", offerOf(1))
		other.do(400, "PUT files/"+id+"/0", "eleven long")
		other.do(400, "PUT files/"+id+"/-1", "")
		h.api(409, "curator", acceptance(id), "{}")
		other.do(200, "DELETE files/"+id, "")
		id = other.begin(10)
		h.machine.Disk.SetFree(900<<20, 4<<30)
		other.do(503, "PUT files/"+id+"/0", "0123456789")
		h.machine.Disk.SetFree(1<<39, 1<<40)
		other.do(409, "PUT files/"+id+"/0", "different!")
		other.do(200, "PUT files/"+id+"/0", "0123456789")
		other.do(200, "PUT files/"+id+"/0", "different!")
		h.api(200, "curator", "GET /uploads/"+id+"/preview", "")
		if got := h.api(200, "curator", "GET /uploads/"+id+"/content", ""); got != "0123456789" {
			h.Errorf("the upload has become %q", got)
		}
	})
}

func TestUploadsAcrossNodes(t *testing.T) {
	inHospital(t, 3, func(h *hospital) {
		succeeded := func(times int, bearer, request, body string) int32 {
			var n atomic.Int32
			var calls sync.WaitGroup
			for _, at := range slices.Repeat(h.ring.Nodes(), times) {
				calls.Go(func() {
					if status, _ := h.call(at.Name+httpPort, bearer, request, body); status == 200 {
						n.Add(1)
					}
				})
			}
			calls.Wait()
			return n.Load()
		}
		small, u := h.newLink(`{"quota":"100B"}`), h.newLink("{}")
		if n := succeeded(4, small.secret, "POST /share/upload/"+small.id+"/files", offerOf(30)); n != 3 {
			h.Errorf("a quota of 100 bytes took %d uploads of 30", n)
		}
		request := strings.Replace(acceptance(u.send(h.image(earlier))), " ", " /api/v1", 1)
		if n := succeeded(1, h.tokens["curator"], request, "{}"); n != 1 {
			h.Errorf("%d curators accepted one upload", n)
		}

		disc := h.zip(map[string][]byte{"IMAGE": h.image(second), "filler": make([]byte, pieces.Bytes)})
		id := u.begin(len(disc))
		u.do(200, "PUT files/"+id+"/0", string(disc[:pieces.Bytes]))
		h.machine = h.ring.Node("b1")
		u.do(200, "PUT files/"+id+"/1", string(disc[pieces.Bytes:]))
		holders := h.holders(id)
		if len(holders) != 2 {
			h.Fatalf("%d nodes have the upload, want 2", len(holders))
		}
		h.ring.Await("three nodes vote", func() bool {
			servers := h.machine.Node().Ring().Servers()
			return servers[0].Voter && servers[1].Voter && servers[2].Voter
		})
		holders[0].Kill()
		holders[0].Wipe()
		h.machine = holders[1]
		time.Sleep(jobsPass)
		h.ring.Await("the lost copy is replaced", func() bool { time.Sleep(time.Second); return len(h.holders(id)) == 2 })
		h.must(statefile.Write(h.machine.Env().FS, piecePath(h.machine, id), []byte("damaged")))
		if got := h.api(200, "curator", "GET /uploads/"+id+"/content", ""); got != string(disc) {
			h.Error("the upload has changed")
		}
		h.machine.Disk.SetFree(900<<20, 4<<30)
		u.do(503, "PUT files/"+u.begin(1)+"/0", "x") // one copy is less than the page promises
	})
}

func TestAnUploadOutlivesAPowerCutARotationAndARestore(t *testing.T) {
	inHospital(t, 1, func(h *hospital) {
		u := h.newLink("{}")
		kept, lost := u.send(h.image(second)), u.send(h.image(earlier))
		h.machine.PowerCut(0)
		h.machine.Start()
		h.ring.AwaitReady()
		keys := h.machine.Node().Keys()
		h.ring.Await("a rotation begins", func() bool { return keys.Rotate(h.Context(), sender, "test") == nil })
		h.ring.Await("the rotation is done", func() bool {
			r, err := keys.Rotation(h.Context())
			return err == nil && r.Done
		})
		time.Sleep(jobsPass)
		erased := record.Erased{Studies: map[string]bool{earlier: true}}
		h.must(h.machine.Node().Archive().Ring().Records().Erase(h.Context(), erased))
		key := h.machine.BeginBackups()
		time.Sleep(2 * jobsPass)
		h.must(h.machine.Env().FS.Remove(piecePath(h.machine, lost)))
		h.machine.Ransack("shards", "backup", "journal", "uploads")
		h.machine.RestoreInPlace(node.RestoreRequest{Identity: key})
		time.Sleep(jobsPass)
		u.do(503, "GET link", "")
		h.api(200, "admin", "POST /restore/finish", "{}")
		time.Sleep(jobsPass)
		u.do(200, "GET link", "")
		h.api(200, "curator", acceptance(kept), "{}")
		h.api(409, "curator", acceptance(lost), "{}")
		if got := h.awaited(); !slices.Equal(got, []string{lost}) {
			h.Errorf("after the restore, the erasure waits for %q, want %s", got, lost)
		}
		if left := h.waiting(); !h.finds(second) || len(left) != 1 || left[0].State != "missing" {
			h.Errorf("want one upload stored and one missing; got %+v", left)
		}
	})
}

func TestWhatEndsLinksAndUploads(t *testing.T) {
	inHospital(t, 1, func(h *hospital) {
		store := h.machine.Node().Archive().Ring().Records()
		wantLeft := func(after string, n int) {
			h.Helper()
			if left := h.waiting(); len(left) != n {
				h.Fatalf("after %s: got %+v, want %d uploads", after, left, n)
			}
		}
		brief, revoked := h.newLink(`{"valid":"1m"}`), h.newLink(`{"patient":"`+patient+`"}`)
		small := h.newLink(`{"quota":"9B"}`)
		brief.send(h.zip(map[string][]byte{"IMAGE": h.image(second), "OTHER": h.image("2.25.73")}))
		brief.send(h.image(earlier))
		brief.send([]byte("names nobody"))
		revoked.send([]byte("expected for the patient"))
		late := brief.begin(1)
		small.begin(9)
		h.api(200, "clinician", "DELETE /upload-links/"+revoked.id, "")
		revoked.do(410, "POST files", offerOf(1))
		time.Sleep(2 * jobsPass)
		brief.do(410, "PUT files/"+late+"/0", "x")
		small.do(413, "POST files", offerOf(9))
		h.must(store.Expire(h.Context(), time.Now().Add(25*time.Hour)))
		small.send([]byte("nine long"))
		h.api(200, "admin", "DELETE /http-tokens/clinician", "")
		small.do(410, "GET link", "")
		h.must(store.EndOrphans(h.Context()))
		h.must(store.Expire(h.Context(), time.Now().AddDate(0, 0, 89)))
		wantLeft("the end of all links", 5)
		h.ring.SetClocks(25 * time.Hour)
		time.Sleep(2 * jobsPass)
		if n := strings.Count(h.api(200, "curator", "GET /qc", ""), `"kind":"waiting-upload"`); n < 5 {
			h.Errorf("%d of 5 uploads are questions", n)
		}

		h.must(store.Erase(h.Context(), record.Erased{Studies: map[string]bool{second: true}}))
		wantLeft("the erasure of a study", 5)
		h.must(store.Expire(h.Context(), time.Now().AddDate(0, 0, 91)))
		wantLeft("91 days", 5)
	})
}

func TestLetterhead(t *testing.T) {
	inHospital(t, 1, func(h *hospital) {
		logo := func(width int) []byte {
			var out bytes.Buffer
			h.must(png.Encode(&out, image.NewGray(image.Rect(0, 0, width, 2))))
			return out.Bytes()
		}
		set := func(status int, token string, l share.Letterhead) string {
			h.Helper()
			body, _ := json.Marshal(l)
			return h.api(status, token, "PUT /letterhead", string(body))
		}
		largest := append(logo(8), make([]byte, 160<<10)...)[:160<<10]
		good := share.Letterhead{Name: "Hôpital <Nord>", Contact: "Radiology\r\n+41 44 000 00 00", Logo: largest}
		set(403, "curator", good)
		want := set(200, "admin", good)
		for _, bad := range []share.Letterhead{
			{Name: "a\nb"}, {Name: strings.Repeat("é", 121)}, {Contact: strings.Repeat("é", 501)},
			{Logo: []byte("<svg/>")}, {Logo: logo(5000)}, {Logo: logo(8)[:50]}, {Logo: append(largest, 0)},
		} {
			set(400, "admin", bad)
		}
		for _, link := range []string{"aaaaaaaaaaaaaaaa", "upload/aaaaaaaaaaaaaaaa"} {
			if got := h.want(200, "", "GET /share/"+link+"/letterhead", ""); got != want || !strings.Contains(got, `y\n+41`) {
				h.Errorf("%s: got %.200s, want %.200s", link, got, want)
			}
		}
		const version1 = `{"version":1,"name":"N","contact":"C","logo":"AQID"}`
		h.must(h.machine.Node().Member().Do(h.Context(), sender, setting.Letterhead.Put([]byte(version1)), setting.Edition.Put(5)))
		if got := h.api(200, "clinician", "GET /letterhead", ""); got != `{"name":"N","contact":"C","logo":"AQID"}`+"\n" {
			h.Errorf("version 1 is read as %s", got)
		}
		set(409, "admin", good)
		h.api(409, "admin", "POST /upload-links", "{}")
	})
}
