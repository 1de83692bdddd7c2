package share_test

import (
	"bytes"
	"crypto/ed25519"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/node/keys"
	"osteon/raft/catalog"
)

// approvers names two approvers, and returns the function by which both approve a request.
func (h *hospital) approvers() func(id [16]byte) {
	do := func(c catalog.Command) { h.Helper(); h.must(h.machine.Node().Member().Do(h.Context(), sender, c)) }
	signers := map[string]ed25519.PrivateKey{}
	for i, name := range []string{"privacy", "radiology"} {
		signers[name] = ed25519.NewKeyFromSeed(bytes.Repeat([]byte{byte(i)}, 32))
		do(catalog.PutRequest{Request: catalog.Request{
			ID: [16]byte{1, byte(i)}, Kind: catalog.AdmitApprover, Why: "test",
			Approver: catalog.Approver{Name: name, Key: [32]byte(signers[name].Public().(ed25519.PublicKey))},
		}})
	}
	approve := func(id [16]byte) {
		c := h.machine.Node().Catalog()
		r, err := c.Request(h.Context(), id)
		h.must(err)
		for name, key := range signers {
			signature := ed25519.Sign(key, catalog.SignedBytes(r.Text(c.RingTag())))
			do(catalog.AnswerRequest{ID: id, Approver: name, Signature: [64]byte(signature)})
		}
		h.ring.Await("the request is carried out", func() bool {
			r, err1 := c.Request(h.Context(), id)
			notes, err2 := c.ErasedStudies(h.Context())
			return err1 == nil && err2 == nil && r.State == catalog.RequestDone && len(notes) == 0
		})
	}
	limits := catalog.Limits{Delay: time.Second, PerDay: 10}
	do(catalog.PutRequest{Request: catalog.Request{ID: [16]byte{2}, Kind: catalog.SetLimits, Limits: limits, Why: "test"}})
	approve([16]byte{2})
	return approve
}

func TestAnErasureLosesNoUploadedFile(t *testing.T) {
	for name, scope := range map[string]string{"study": "", "patient": "7"} {
		t.Run(name, func(t *testing.T) {
			inEmptyHospital(t, 1, func(h *hospital) { eraseBesideUploads(h, scope) })
		})
	}
}

func eraseBesideUploads(h *hospital, person string) {
	const annas = "2.25.7000000000000000"
	approve, id := h.approvers(), [16]byte{3}
	h.storeCT(first, patient)
	anna := func(set *dicom.Dataset) { set.SetStrings(dicom.PatientID, "7") }
	h.api(200, "curator", "POST /import", string(h.image(annas, anna)))
	request := fmt.Sprintf(`{"id":"%x","kind":"erase","studies":[%q],"patient":%q,"why":"test"}`, id, annas, person)
	disc := h.zip(map[string][]byte{"ANNA": h.image(annas, anna), "OTHER": h.image(second)})
	u, hers := h.newLink("{}"), h.newLink(`{"patient":"7"}`)

	early, letter := u.send(disc), hers.send([]byte("a letter"))
	time.Sleep(jobsPass)
	refusal := h.api(409, "admin", "POST /requests", request)
	if !strings.Contains(refusal, early) || strings.Contains(refusal, letter) != (person != "") {
		h.Errorf("the refusal names the wrong uploads: %s", refusal)
	}
	h.api(200, "curator", "DELETE /uploads/"+early, "")
	h.api(200, "curator", "DELETE /uploads/"+letter, "")
	h.api(200, "admin", "POST /requests", request)

	// These come after the request. The files of the slow one are unknown when the study is erased.
	late, slow := u.send(disc), u.begin(len(disc))
	letter = hers.send([]byte("a letter"))
	time.Sleep(jobsPass)
	approve(id)
	u.do(200, "PUT files/"+slow+"/0", string(disc))
	time.Sleep(2 * jobsPass)
	want := []string{late, slow}
	if person != "" {
		want = append(want, letter)
	}
	slices.Sort(want)
	if got := h.awaited(); !slices.Equal(got, want) || len(h.waiting()) != 3 {
		h.Fatalf("the erasure waits for %q, want %q, and three uploads in %+v", got, want, h.waiting())
	}
	if time.Sleep(2 * jobsPass); !strings.Contains(fmt.Sprint(h.machine.Node().Archive().Ring().Jobs().Statuses()), "an erasure waits for it") {
		h.Error("nobody is warned")
	}

	certificate := func() keys.ErasureCertificate {
		return decode[keys.SignedCertificate](h, h.api(200, "admin", fmt.Sprintf("GET /requests/%x/certificate", id), "")).Certificate
	}
	finish := func() {
		h.ring.Await("the keys change", func() bool { return h.machine.Node().Keys().BeginEpoch(h.Context(), sender) == nil })
		h.ring.Await("the old keys are gone", func() bool {
			time.Sleep(time.Second)
			return certificate().Nodes[0].State == "destroyed"
		})
	}
	finish()
	if c := certificate(); c.Complete || !slices.Equal(c.Records, []string{"uploads"}) {
		h.Errorf("while uploads wait, the certificate is %+v", c)
	}
	if got := h.api(200, "curator", "GET /uploads/"+late+"/preview", ""); strings.Contains(got, annas) {
		h.Errorf("the preview offers the erased study: %s", got)
	}
	for upload, choice := range map[string]string{late: "{}", slow: fmt.Sprintf(`{"studies":[%q,%q]}`, annas, second)} {
		got := h.api(200, "curator", acceptance(upload), choice)
		if !h.finds(second) || h.finds(annas) || strings.Count(got, `"skipped"`) != 1 {
			h.Errorf("%s: want only the other study stored, got %s", choice, got)
		}
	}
	if person != "" { // the last upload waits for a person, however old it is
		finish()
		h.must(h.machine.Node().Archive().Ring().Records().Expire(h.Context(), time.Now().AddDate(0, 0, 91)))
		h.api(200, "curator", "DELETE /uploads/"+letter, "")
	}
	if c := certificate(); c.Complete || len(c.Records) > 0 {
		h.Errorf("while old copies have the keys of the uploads, the certificate is %+v", c)
	}
	if finish(); !certificate().Complete {
		h.Errorf("in the end, the certificate is %+v", certificate())
	}
}

func TestACertificateWaitsForUploadsThatAreNotReadYet(t *testing.T) {
	inEmptyHospital(t, 1, func(h *hospital) {
		approve, id := h.approvers(), [16]byte{3}
		h.storeCT(first, patient)
		u, disc := h.newLink("{}"), h.image(second)
		slow := u.begin(len(disc))
		h.api(200, "admin", "POST /requests", fmt.Sprintf(`{"id":"%x","kind":"erase","studies":[%q],"why":"test"}`, id, first))
		approve(id)
		waits := func() bool {
			return strings.Contains(h.api(200, "admin", fmt.Sprintf("GET /requests/%x/certificate", id), ""), `"uploads"`)
		}
		if !waits() {
			h.Error("the certificate ignores an upload that may hold the erased study")
		}
		u.do(200, "PUT files/"+slow+"/0", string(disc))
		time.Sleep(jobsPass)
		if u.begin(len(disc)); waits() {
			h.Error("the certificate waits for another study, or for a later upload")
		}
	})
}

// besideErasure runs a test while a request to erase the study first waits. erase carries it out.
func besideErasure(t *testing.T, test func(h *hospital, u uploader, erase func())) {
	inEmptyHospital(t, 1, func(h *hospital) {
		approve, id := h.approvers(), [16]byte{3}
		h.storeCT(first, patient)
		h.storeCT(second, patient)
		h.api(200, "admin", "POST /requests", fmt.Sprintf(`{"id":"%x","kind":"erase","studies":[%q],"why":"test"}`, id, first))
		test(h, h.newLink("{}"), func() { approve(id) })
	})
}

func TestNoDownloadHasErasedFiles(t *testing.T) {
	besideErasure(t, func(h *hospital, u uploader, erase func()) {
		send := func(study string) string {
			disc := h.zip(map[string][]byte{"IM": h.image(study), "viewer.dll": make([]byte, 1<<18)})
			return "GET /api/v1/uploads/" + u.send(disc) + "/content"
		}
		download := func(what, request string, want int, advice string, meanwhile ...func()) {
			got, text := h.call("a1"+httpPort, h.tokens["curator"], request, "", meanwhile...)
			if got != want || !strings.Contains(text, advice) {
				h.Errorf("%s: got %d %.80q, want %d %q", what, got, text, want, advice)
			}
		}
		erased, other := send(first), send(second)
		download("unread", erased, 409, "preview")
		time.Sleep(jobsPass)
		download("another study", other, 200, "", func() { download("running", erased, 0, "", erase) })
		download("marked", erased, 409, "discard")
	})
}

func TestNoImportHasErasedFiles(t *testing.T) {
	besideErasure(t, func(h *hospital, u uploader, erase func()) {
		disc := h.image(first)
		early, slow := u.send(disc), u.begin(len(disc))
		if got := h.api(200, "curator", acceptance(early), "{}"); !strings.Contains(got, "request to erase") {
			h.Errorf("an import races with the erasure of its study: %s", got)
		}

		parts := map[string][]byte{} // inner archives are imported one by one
		for i := range 5 {
			parts[fmt.Sprint(i, ".zip")] = h.zip(map[string][]byte{"IM": h.image(fmt.Sprint("2.25.8", i))})
		}
		running := acceptance(u.send(h.zip(parts)))
		_, got := h.call("a1"+httpPort, h.tokens["curator"], strings.Replace(running, " ", " /api/v1", 1), "{}", erase)
		if !strings.Contains(got, "review the upload again") {
			h.Errorf("an import goes on after an erasure: %.200s", got)
		} else if got = h.api(200, "curator", running, "{}"); strings.Contains(got, `"failed"`) {
			h.Errorf("the second import fails: %s", got)
		}

		u.do(200, "PUT files/"+slow+"/0", string(disc))
		if got := h.api(200, "curator", acceptance(slow), "{}"); !strings.Contains(got, "its study was erased") {
			h.Errorf("an unread upload brings an erased study back: %s", got)
		}
	})
}

func TestOnlyANewOrAdvancingErasureStopsAnImport(t *testing.T) {
	besideErasure(t, func(h *hospital, u uploader, erase func()) {
		n, studies := h.machine.Node(), 0
		during := func(what string, wantStop bool, event func()) {
			parts := map[string][]byte{} // inner archives are imported one by one
			for i := range 5 {
				studies++
				parts[fmt.Sprint(i, ".zip")] = h.zip(map[string][]byte{"IM": h.image(fmt.Sprint("2.25.8", studies))})
			}
			request := strings.Replace(acceptance(u.send(h.zip(parts))), " ", " /api/v1", 1)
			_, got := h.call("a1"+httpPort, h.tokens["curator"], request, "{}", event)
			stored := strings.Count(got, `"stored"`)
			if strings.Contains(got, "review the upload again") != wantStop || (stored < len(parts)) != wantStop {
				h.Errorf("%s: %d of %d files are stored: %s", what, stored, len(parts), got)
			}
		}
		during("a node reports its time", false, func() {
			h.must(n.Member().Do(h.Context(), sender, catalog.ReportNode{Node: n.Archive().Ring().Self(), At: time.Now()}))
		})
		erase()
		during("the keys change after an erasure", false, func() { h.must(n.Keys().BeginEpoch(h.Context(), sender)) })
		during("an erasure is requested", true, func() {
			h.api(200, "admin", "POST /requests", fmt.Sprintf(`{"id":"%032x","kind":"erase","studies":[%q],"why":"test"}`, 4, second))
		})
	})
}
