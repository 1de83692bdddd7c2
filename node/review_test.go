package node

import (
	"encoding/json"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"osteon/dicomsvc/curate"
	"osteon/node/admin"
	"osteon/node/config"
)

func TestHeldAndRejectedStudiesAreListed(t *testing.T) {
	t.Parallel()
	yes := true
	n, client := registryNode(t, func(c *config.Config) { c.HTTP.Auth = &yes })
	northStudy.arrive(t, n)
	southStudy.arrive(t, n)
	ctx := t.Context()
	all := roleToken(t, client, admin.HTTPTokenRequest{Name: "all", Roles: []string{"curator"}})
	north := roleToken(t, client, admin.HTTPTokenRequest{Name: "north", Roles: []string{"curator"}, Issuers: []string{"NORTH"}})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ask := func(token, method, path, body string, into any) {
		t.Helper()
		code, text := askWith(t, n, token, method, "/api/v1"+path, body)
		if code != http.StatusOK {
			t.Fatalf("%s %s: %d %s", method, path, code, text)
		}
		must(json.Unmarshal([]byte(text), into))
	}
	wantRejected := func(token, query string, want ...string) []curate.RejectedStudy {
		t.Helper()
		var list []curate.RejectedStudy
		ask(token, "GET", "/rejected"+query, "", &list)
		var got []string
		for _, study := range list {
			for _, series := range study.Series {
				got = append(got, study.Summary.Study+" "+series.Series+" "+strings.Join(series.Codes, ","))
			}
		}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("rejected%s: got %q, want %q", query, got, want)
		}
		return list
	}
	wantRejected(all, "")

	_, err := client.Correct(ctx, admin.CorrectionRequest{
		Kind: "patient correct", Patient: southStudy.id(), Values: map[string]string{"PatientName": "Right^Name"}, Why: "typo",
	})
	must(err)
	for _, s := range []roleStudy{northStudy, southStudy} {
		_, err := client.Hold(ctx, s.uid, admin.RemovalRequest{Reason: "claim"})
		must(err)
		must(client.Reject(ctx, s.uid, admin.RemovalRequest{Code: "113037"}))
	}
	northLine, southLine := "2.25.77001 2.25.77001.1 113037", "2.25.77002 2.25.77002.1 113037"
	south := wantRejected(all, "", northLine, southLine)[1]
	if s := south.Summary; s.PatientName != "Right^Name" || s.Patient != southStudy.id() || !s.Hidden || south.Series[0].Instances != 1 {
		t.Errorf("a rejected study of a corrected patient: %+v", south)
	}
	wantRejected(all, "?page-size=1", northLine)
	wantRejected(all, "?page-size=1&page-token="+northStudy.uid, southLine)
	wantRejected(north, "", northLine)

	for _, c := range []struct {
		token, query string
		count        int
		first        roleStudy
	}{{all, "", 2, northStudy}, {all, "?page-size=1", 1, northStudy}, {all, "?page-token=" + northStudy.uid, 1, southStudy}, {north, "", 1, northStudy}} {
		var held []curate.HeldStudy
		ask(c.token, "GET", "/holds"+c.query, "", &held)
		if len(held) != c.count || held[0].Summary.Patient != c.first.id() || held[0].Holds[0].Reason != "claim" {
			t.Errorf("holds%s: %+v", c.query, held)
		}
	}
	for token, want := range map[string]int{all: 2, north: 1} {
		var list []curate.StudySummary
		ask(token, "POST", "/summaries", `{"studies": ["2.25.77001", "2.25.77002", "2.25.9", ""]}`, &list)
		if len(list) != want || list[0].Study != northStudy.uid {
			t.Errorf("summaries: got %+v, want %d", list, want)
		}
	}
	if code, text := askWith(t, n, all, "POST", "/api/v1/summaries", `{"studies": [`+strings.Repeat(`"1.2",`, 200)+`"1.2"]}`); code != http.StatusBadRequest {
		t.Errorf("201 summaries: %d %s", code, text)
	}

	// A moved series is listed under the study that shows it.
	must(client.Restore(ctx, northStudy.uid, admin.RemovalRequest{}))
	must(client.Restore(ctx, southStudy.uid, admin.RemovalRequest{}))
	_, err = client.Correct(ctx, admin.CorrectionRequest{
		Kind: "series move", Study: southStudy.uid, Series: southStudy.uid + ".1", ToStudy: northStudy.uid, Why: "wrong study",
	})
	must(err)
	wantRejected(all, "")
	must(client.Reject(ctx, northStudy.uid, admin.RemovalRequest{Series: southStudy.uid + ".1", Code: "113001"}))
	if list := wantRejected(all, "", "2.25.77001 2.25.77002.1 113001"); list[0].Summary.Hidden {
		t.Errorf("a study that still shows a series is called hidden: %+v", list)
	}
}
