package node

import (
	"net/http"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/node/admin"
	"osteon/node/config"
)

// announce completes a performed step that lists the study's instance, and one that never comes.
func (s roleStudy) announce(t *testing.T, n *running) {
	t.Helper()
	begun, series := dicom.ItemWith(dicom.PerformedProcedureStepStatus, "IN PROGRESS"), new(dicom.Dataset)
	dicom.SetItems(begun, dicom.ScheduledStepAttributesSequence, dicom.ItemWith(dicom.StudyInstanceUID, s.uid))
	dicom.SetItems(series, dicom.ReferencedImageSequence,
		dicom.ItemWith(dicom.ReferencedSOPInstanceUID, s.uid+".1.1"), dicom.ItemWith(dicom.ReferencedSOPInstanceUID, s.uid+".1.2"))
	ended := dicom.ItemWith(dicom.PerformedProcedureStepStatus, "COMPLETED")
	dicom.SetItems(ended, dicom.PerformedSeriesSequence, series)
	if err := n.Archive().CreatePerformed(t.Context(), n.socketCaller(), s.uid+".9", begun); err != nil {
		t.Fatal(err)
	}
	if err := n.Archive().SetPerformed(t.Context(), n.socketCaller(), s.uid+".9", ended); err != nil {
		t.Fatal(err)
	}
}

func TestALimitedCuratorAcceptsOnlyHerOwnStudies(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(c *config.Config) { c.HTTP.Auth = new(true) })
	for _, s := range []roleStudy{northStudy, southStudy} {
		s.arrive(t, n)
		s.announce(t, n)
	}
	await(t, "both studies are incomplete", func() bool {
		list, err := client.IncompleteStudies(t.Context(), "")
		return err == nil && len(list) == 2
	})
	north := roleToken(t, client, admin.HTTPTokenRequest{Name: "north", Roles: []string{"curator"}, Issuers: []string{"NORTH"}})
	ask := func(method, path, body string, want int) string {
		t.Helper()
		code, text := askWith(t, n, north, method, "/api/v1/incomplete"+path, body)
		if code != want {
			t.Fatalf("%s %s %s: %d %s", method, path, body, code, text)
		}
		return text
	}
	if text := ask("GET", "", "", http.StatusOK); !northStudy.namedIn(text) || southStudy.namedIn(text) {
		t.Errorf("the list is %s", text)
	}
	ask("POST", "/accept", `{"studies":["`+northStudy.uid+`","`+southStudy.uid+`"]}`, http.StatusForbidden)
	ask("POST", "/accept", `{"studies":[]}`, http.StatusBadRequest)
	ask("POST", "/excused", `{"device":"CT1","excused":true}`, http.StatusForbidden)
	ask("POST", "/accept", `{"studies":["`+northStudy.uid+`"]}`, http.StatusOK)
	if list, err := client.IncompleteStudies(t.Context(), ""); err != nil || len(list) != 1 || list[0].Summary.Study != southStudy.uid {
		t.Errorf("the list is %+v, error %v", list, err)
	}
	await(t, "the acceptance is on record", func() bool {
		return strings.Contains(strings.Join(auditLines(t, client, "study="+northStudy.uid), "\n"), "accept as complete")
	})
}
