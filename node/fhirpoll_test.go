package node

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestAFHIRPollFollowsEveryChange(t *testing.T) {
	t.Parallel()
	f := newFHIRRing(t)
	// The poll goes on from the newest time that it has seen, as a health record's does.
	since := ""
	poll := func(want string) fhirValue {
		t.Helper()
		found := f.get(t, f.token, "ImagingStudy?_lastUpdated=gt"+since, 200)
		if got := strings.Join(slices.Sorted(slices.Values(found.ids())), " "); got != want {
			t.Errorf("the poll lists %q, want %q", got, want)
		}
		for _, e := range found.at("entry").v.([]any) {
			since = max(since, fhirValue{e}.at("resource.meta.lastUpdated").String())
		}
		time.Sleep(2 * time.Millisecond) // FHIR shows milliseconds
		return found
	}
	change := func(path, body string) {
		t.Helper()
		if code, text := askWith(t, f.running, f.token, "POST", "/api/v1"+path, body); code != 200 {
			t.Fatalf("%s: %d %s", path, code, text)
		}
	}
	await(t, "no study is provisional", func() bool { return f.Archive().Backlog().AwaitStudy(t.Context(), "2.25.88.8") == nil })
	since = "2001"
	poll("1 2 3 4 5 6 7 8")
	change("/corrections", `{"kind":"study correct","study":"2.25.88.1","values":{"AccessionNumber":"RIGHT"},"why":"test"}`)
	poll("1").want(t, map[string]string{"entry.0.resource.identifier.1.value": "RIGHT"})
	before := since
	change("/corrections", `{"kind":"study move","study":"2.25.88.2","to":"B^^^NORTH","new":true,"values":{"PatientName":"Other^Olga"},"why":"test"}`)
	poll("2").want(t, map[string]string{"entry.0.resource.subject.reference": "Patient/B..NORTH"})
	f.finds(t, f.token, map[string]string{"Patient?_lastUpdated=gt" + before: "B..NORTH"})
	hasLeft := func(patient string) {
		t.Helper()
		f.get(t, f.token, "ImagingStudy?patient="+patient+"&_lastUpdated=gt"+before, 200).want(t, map[string]string{
			"entry.0.resource.id": "2.25.88.2", "entry.0.resource.status": "entered-in-error", "entry.0.resource.subject.reference": "Patient/" + patient,
		})
	}
	hasLeft("P-1..NORTH")
	before = since
	change("/corrections/2/undo", `{"why":"test"}`)
	hasLeft("B..NORTH")
	poll("2").want(t, map[string]string{"entry.0.resource.subject.reference": "Patient/P-1..NORTH"})
	before = since
	change("/studies/2.25.88.3/reject", `{"code":"113037"}`)
	poll("3").want(t, map[string]string{"entry.0.resource.status": "entered-in-error", "entry.0.resource.numberOfInstances": "0"})
	f.finds(t, f.token, map[string]string{
		"ImagingStudy?patient=P-1..SOUTH&_lastUpdated=gt" + before: "3",
		"ImagingStudy?patient=P-1..NORTH&_lastUpdated=gt" + before: "",
		"ImagingStudy?status=available&_lastUpdated=gt" + before:   "",
		"ImagingStudy?patient=P-1..SOUTH":                          "",
	})
	change("/studies/2.25.88.3/restore", `{}`)
	poll("3").want(t, map[string]string{"entry.0.resource.status": "available"})
}
