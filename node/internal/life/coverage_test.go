package life

import (
	"encoding/csv"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"osteon/node/admin"
	"osteon/raft/catalog"
)

// This file fails when the product has a kind of record, a door or a route that the stories lack. Add an
// act or a check for it. List it in leftOut only if it cannot show or change whose something is.

// leftOut lists them by reason.
var leftOut = map[string][]string{
	"it names no patient and no study": {
		"GET /api/v1/studies/{uid}/revision", // a sum
		"GET /api/v1/deidentify/profiles/{name}", "POST /api/v1/migrations/{source}/pause", "POST /api/v1/migrations/{source}/resume",
		"PUT /api/v1/patient/placeholders", "DELETE /api/v1/migrations/{source}", kindName(catalog.WorkCutoff), kindName(catalog.WorkHL7Seen),
	},
	"it changes only when or from where something goes": {
		"POST /api/v1/warm", "POST /api/v1/sends/retry", "POST /api/v1/sends/cancel", "POST /api/v1/queue/cancel",
	},
	"it answers with counts, and changes only whether a study is complete": {
		"POST /api/v1/incomplete/accept", "POST /api/v1/incomplete/excused",
	},
	"it repeats what another archive says, to a curator without limits": {
		"POST /api/v1/ae/{title}/find", "POST /api/v1/ae/{title}/studies", "POST /api/v1/ae/{title}/fetch", "POST /api/v1/ae/{title}/inventory",
		"POST /api/v1/ae/{title}/report", "POST /api/v1/dry-run/migrations", "GET /api/v1/migrations/{source}/failures",
	},
	"it is one entry of a list that the stories read":           {"GET /api/v1/hl7/messages/{id}", "GET /api/v1/mpps/{uid}"},
	"it holds UIDs only":                                        {kindName(catalog.WorkSubscription), kindName(catalog.WorkHidden), kindName(catalog.WorkDelivered)},
	"it holds entries only up to edition 5":                     {kindName(catalog.WorkOwed), kindName(catalog.WorkOutbound)},
	"the stories pass it within an act, and it leaves no trace": {kindName(catalog.WorkErased), kindName(catalog.WorkEmergency), "the door owner of a link", "the door owner of a send"},
}

func kindName(k catalog.WorkKind) string { return fmt.Sprintf("the kind of record %d", k) }

func (w *world) noteKinds() {
	for _, kind := range catalog.KindsOfWork() {
		if w.seen[kindName(kind.Kind)] {
			continue
		}
		for range w.desk.Node().Catalog().Records(w.ctx, kind.Kind, "", "") {
			w.seen[kindName(kind.Kind)] = true
			break
		}
	}
}

// noteDoors takes from the audit log which doors the story has passed.
func (w *world) noteDoors() {
	rows := must(csv.NewReader(strings.NewReader(w.ask(root, "GET /api/v1/audit/csv", nil).text)).ReadAll())
	for _, row := range rows {
		w.seen["the door "+row[slices.Index(rows[0], "door")]] = true
	}
}

// doors returns the values of the product's constants Door and DoorX.
func doors() (names []string) {
	source, constant := os.DirFS("../../.."), regexp.MustCompile(`\sDoor\w* += "(.+)"`)
	for _, top := range []string{"dicomsvc", "node"} {
		must(0, fs.WalkDir(source, top, func(path string, _ fs.DirEntry, err error) error {
			if strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
				for _, m := range constant.FindAllSubmatch(must(fs.ReadFile(source, path)), -1) {
					names = append(names, "the door "+string(m[1]))
				}
			}
			return err
		}))
	}
	return names
}

func checkCoverage(t *testing.T, seen map[string]bool, routes []admin.Route) {
	wanted := append(doors(), "a routed study", "a trusted resend", "a rendered image", "a whole erasure", "a study under the receiver's own ID")
	for _, a := range slices.AppendSeq(slices.Clone(acts), maps.Values(disasters)) {
		wanted = append(wanted, a.name)
	}
	for _, kind := range catalog.KindsOfWork() {
		wanted = append(wanted, kindName(kind.Kind))
	}
	requests := slices.Collect(maps.Keys(seen))
	for _, r := range where(routes, showsPatients) {
		name := r.Method + " /api" + r.Path
		pattern := regexp.MustCompile("^" + regexp.MustCompile(`{.*?}`).ReplaceAllString(name, "[^/]+") + "$")
		wanted, seen[name] = append(wanted, name), slices.ContainsFunc(requests, pattern.MatchString)
	}
	excused := slices.Concat(slices.Collect(maps.Values(leftOut))...)
	for _, name := range wanted {
		if !seen[name] && !slices.Contains(excused, name) {
			t.Errorf("no story has %s", name)
		}
	}
	for _, name := range excused {
		if !slices.Contains(wanted, name) {
			t.Errorf("the product no longer has %s; remove it from leftOut", name)
		}
	}
}
