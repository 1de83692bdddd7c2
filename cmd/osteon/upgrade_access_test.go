//go:build full && long && linux

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/audit/replica"
	"osteon/dicomsvc/dicom"
	"osteon/node/people"
)

func (s *upgradeSide) newToken(name, role string, flags ...string) string {
	s.t.Helper()
	var made struct{ Token string }
	create := []string{"token", "create", "--http", "--name", name, "--role", role}
	s.decode(&made, append(create, flags...)...)
	return made.Token
}

// wantStudies wants a search by QIDO-RS to find exactly the studies of some images.
func (s *upgradeSide) wantStudies(token, query string, images ...instance) {
	s.t.Helper()
	found := s.wantHTTP(http.StatusOK, token, "GET", "/dicom-web/studies?"+query, "")
	if n := strings.Count(found, `"0020000D"`); n != len(images) {
		s.t.Errorf("the search %q finds %d studies, want %d", query, n, len(images))
	}
	for _, in := range images {
		s.wantText("the answer to the search", found, in.study)
	}
}

func oldTokens(old *upgradeSide) upgradeChecks {
	viewer := old.newToken("viewer", "read", "--view", "PatientID=P5000")
	revoked := old.newToken("revoked", "read")
	old.command("token", "revoke", "revoked")
	check := func(now *upgradeSide) {
		now.storeImage(5001)
		now.wantStudies(viewer, "", now.storeImage(5000))
		now.wantHTTP(http.StatusForbidden, viewer, "GET", "/api/v1/users", "")
		now.wantHTTP(http.StatusUnauthorized, revoked, "GET", "/dicom-web/studies", "")
	}
	return upgradeChecks{upgraded: check, restored: check}
}

// login wants a status for a sign-in. The ticket is empty unless the sign-in succeeds.
func (s *upgradeSide) login(status int, user, password string) (ticket people.Ticket) {
	s.t.Helper()
	body := strings.NewReader(fmt.Sprintf(`{"user":%q,"password":%q}`, user, password))
	request, err := http.NewRequest("POST", httpOf(s.at)+"/api/v1/login", body)
	s.noError(err)
	request.Header.Set("Content-Type", "application/json")
	s.noError(json.Unmarshal([]byte(s.wantAnswer(status, request, nil)), &ticket))
	return ticket
}

func oldUsers(old *upgradeSide) upgradeChecks {
	const password = "correct horse battery"
	for _, name := range []string{"alice", "bob", "carol"} {
		old.command("user", "add", name, "--role", "clinician", "--view", "PatientID=P5100",
			"--password-file", savedAs(old.t, password))
	}
	old.command("user", "remove", "bob")
	old.command("user", "set", "carol", "--totp")
	open := old.login(http.StatusOK, "alice", password)
	revoked := old.login(http.StatusOK, "alice", password)
	old.command("session", "revoke", revoked.Session)

	accounts := func(now *upgradeSide) {
		ticket := now.login(http.StatusOK, "alice", password)
		if !slices.Equal(ticket.Roles, []string{"clinician"}) {
			now.t.Errorf("alice has the roles %q, want clinician", ticket.Roles)
		}
		now.storeImage(5101)
		now.wantStudies(ticket.Token, "", now.storeImage(5100))
		now.wantHTTP(http.StatusForbidden, ticket.Token, "GET", "/api/v1/users", "")
		now.login(http.StatusUnauthorized, "alice", "another password")
		now.login(http.StatusUnauthorized, "bob", password)
		now.login(http.StatusUnauthorized, "carol", password) // she needs a code too
		if got := httpStatus(now.t, now.at, "/dicom-web/studies", ""); got != 401 {
			now.t.Errorf("an anonymous search gets status %d, want 401", got)
		}
	}
	const whoami = "/api/v1/whoami"
	return upgradeChecks{
		upgraded: func(now *upgradeSide) {
			accounts(now)
			caller := now.wantHTTP(http.StatusOK, open.Token, "GET", whoami, "")
			now.wantText("the old session", caller, "alice", "clinician")
			now.wantHTTP(http.StatusUnauthorized, revoked.Token, "GET", whoami, "")
			now.command("user", "remove", "alice")
			now.wantHTTP(http.StatusUnauthorized, open.Token, "GET", whoami, "")
		},
		restored: func(now *upgradeSide) {
			accounts(now)
			now.wantHTTP(http.StatusUnauthorized, open.Token, "GET", whoami, "")
		},
	}
}

func oldAuditLog(old *upgradeSide) upgradeChecks {
	in := old.storeImage(5200)
	token := old.newToken("audited", "read")
	old.wantHTTP(http.StatusOK, token, "GET", "/dicom-web/studies/"+in.study, "")
	retrieval := func(s *upgradeSide, flag, value string) audit.Record {
		var records []audit.Record
		s.decode(&records, "audit", "list", flag, value)
		for _, record := range records {
			if record.Action == "retrieve" && strings.Contains(record.User, "audited") {
				return record
			}
		}
		return audit.Record{}
	}
	var want audit.Record
	old.await("the audit log has the retrieval", func() bool {
		want = retrieval(old, "--study", in.study)
		return want.Instances == 1
	})
	var before replica.Report
	old.decode(&before, "audit", "verify")

	check := func(now *upgradeSide) {
		for flag, value := range map[string]string{
			"--study": in.study, "--patient": "P5200", "--user": want.User,
		} {
			if got := retrieval(now, flag, value); !reflect.DeepEqual(got, want) {
				now.t.Errorf("audit list %s finds %+v, want %+v", flag, got, want)
			}
		}
		var got replica.Report
		now.decode(&got, "audit", "verify")
		if !got.Intact || got.Entries < before.Entries || len(got.Checked) != len(now.ring.nodes) {
			now.t.Errorf("audit verify reports %+v; the old build reported %+v", got, before)
		}
	}
	return upgradeChecks{upgraded: check, restored: check}
}

// A heldLink is a share link in the browser of its recipient.
type heldLink struct {
	ID, URL, PIN string
	cookies      http.CookieJar
}

func (s *upgradeSide) share(study string, flags ...string) (link heldLink) {
	s.t.Helper()
	s.decode(&link, append([]string{"share", "create", study}, flags...)...)
	link.cookies, _ = cookiejar.New(nil) // it never fails
	return link
}

func (s *upgradeSide) openLink(status int, link heldLink, pin string) {
	s.t.Helper()
	_, secret, _ := strings.Cut(link.URL, "#")
	body := strings.NewReader(fmt.Sprintf(`{"secret":%q,"pin":%q}`, secret, pin))
	request, err := http.NewRequest("POST", httpOf(s.at)+"/share/"+link.ID+"/open", body)
	s.noError(err)
	s.wantAnswer(status, request, link.cookies)
}

func (s *upgradeSide) readLink(status int, link heldLink, path string) string {
	s.t.Helper()
	request, err := http.NewRequest("GET", httpOf(s.at)+"/share/"+link.ID+path, nil)
	s.noError(err)
	return s.wantAnswer(status, request, link.cookies)
}

func oldShareLinks(old *upgradeSide) upgradeChecks {
	in, other := old.storeImage(5300), old.storeImage(5301)
	link := old.share(in.study, "--pin", "--download", "--note", "Second opinion")
	old.openLink(http.StatusOK, link, link.PIN)
	revoked := old.share(in.study)
	old.command("share", "revoke", revoked.ID)

	return upgradeChecks{upgraded: func(now *upgradeSide) {
		const studies = "/dicom-web/studies/"
		if !strings.Contains(now.readLink(http.StatusOK, link, studies+in.study), string(in.data)) {
			now.t.Error("the old cookie does not get the link's image")
		}
		now.readLink(http.StatusForbidden, link, studies+other.study)
		now.wantText("the list of links", now.command("share", "list"), link.ID, "Second opinion")
		now.openLink(http.StatusUnauthorized, link, "")
		now.openLink(http.StatusOK, link, link.PIN)
		now.openLink(http.StatusGone, revoked, "")
		now.command("share", "revoke", link.ID)
		now.readLink(http.StatusGone, link, studies+in.study)
	}}
}

// oldProfile wants a profile to keep its rules, its key and the way back from its pseudonyms.
func oldProfile(old *upgradeSide) upgradeChecks {
	old.command("deidentify", "profile", "add", "trial", "--replace", "AccessionNumber=TRIAL-1")
	in := old.storeImage(5400)
	export := func(s *upgradeSide) *dicom.Dataset {
		dir := filepath.Join(s.t.TempDir(), "out")
		s.command("export", in.study, "--deidentify-profile", "trial", "--out", dir)
		files := slices.Collect(maps.Values(exportedFiles(s.t, dir)))
		files = slices.DeleteFunc(files, func(f []byte) bool {
			return part10Set(s.t, bytes.NewReader(f)).String(dicom.Modality) != "CT"
		})
		if len(files) != 1 {
			s.t.Fatalf("the export has %d images, want 1", len(files))
		}
		d := part10Set(s.t, bytes.NewReader(files[0]))
		if d.String(dicom.AccessionNumber) != "TRIAL-1" || d.String(dicom.PatientID) == "P5400" {
			s.t.Error("the export does not follow the profile")
		}
		return d
	}
	before := export(old)
	samePseudonyms := func(now *upgradeSide) {
		after := export(now)
		tags := []dicom.Tag{dicom.PatientID, dicom.StudyInstanceUID, dicom.SOPInstanceUID}
		for _, tag := range tags {
			if got, want := after.String(tag), before.String(tag); got != want {
				now.t.Errorf("the profile gives %v the value %q, and gave it %q", tag, got, want)
			}
		}
	}
	return upgradeChecks{
		upgraded: func(now *upgradeSide) {
			// The result comes first, because another export would record the way back again.
			const comprehensiveSR = "1.2.840.10008.5.1.4.1.1.88.33"
			result := resultFor(now.t, before, comprehensiveSR, "SR", "2.25.540001", 0)
			now.ring.mustStore(now.at, result)
			result.study = in.study
			if got := now.served(result, dicom.PatientID); got != "P5400" {
				now.t.Errorf("the result is filed under %q, want P5400", got)
			}
			samePseudonyms(now)
		},
		restored: func(now *upgradeSide) {
			now.storeImage(5400)
			samePseudonyms(now)
		},
	}
}
