package admin

import (
	"regexp"
	"strings"
	"testing"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/audit/atna"
)

// A route's summary tells whether it changes anything. The audit repository must hear the same.
func TestTheRepositoryHearsWhatEachRouteDoes(t *testing.T) {
	reads := regexp.MustCompile(`^(Call|Check (a|an|that|the)|Compare|Count|List|Name|Preview|Report|Say|Show|Stream|Try|Verify) `)
	changeOrAlert := regexp.MustCompile(`EventActionCode="[CUD]"|"110113"`)
	for _, route := range table(handlers{}) {
		r := audit.Record{Action: string(route.Action), Operation: route.Method + " " + route.Path}
		if !route.Guarded() || r.Operation == "GET /v1/keys" {
			continue
		}
		isRead := route.Method == "GET" || route.Action.Reads() || reads.MatchString(route.Summary)
		isRead = isRead && route.Action != access.Restore // "Show rejected instances again."
		for _, r.Subjects = range [][]audit.Subject{nil, {{Study: "1.2", Patient: "P"}}} {
			messages, err := atna.Messages(&r)
			if err != nil {
				t.Fatal(err)
			}
			isSetting := !isRead && (route.Action == access.Admin || route.Action == access.Operate)
			if isSetting && len(messages) == 0 {
				t.Errorf("%s is not reported", r.Operation)
			}
			for _, m := range messages {
				if isRead && changeOrAlert.Match(m) || strings.Contains(string(m), `"110105"`) {
					t.Errorf("%s is reported as %s", r.Operation, m)
				}
			}
		}
	}
}
