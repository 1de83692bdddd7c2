package node

import (
	"bytes"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/status"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/health"
	"osteon/raft/catalog"
)

// auditLines lists the matching records, oldest first, with the fields that do not vary between runs.
func auditLines(t *testing.T, client *admin.Client, query string) (lines []string) {
	t.Helper()
	filter, err := url.ParseQuery(query)
	if err == nil {
		err = client.EachAuditRecord(t.Context(), filter, func(r audit.Record) error {
			user := r.User
			if r.Door == "socket" && user != "" {
				user = "(OS user)"
			}
			lines = append(lines, strings.Join(strings.Fields(fmt.Sprintln(
				r.Door, r.From, r.Kind, user, "|", r.Action, r.Operation, r.Object, r.Subjects, "|", r.Outcome, r.Requests, r.Instances)), " "))
			return nil
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	slices.Reverse(lines)
	return lines
}

// useDIMSE stores two instances as CT1, finds their study, gets it, and has it moved to WS1 and to nobody.
func useDIMSE(t *testing.T, n *running) {
	t.Helper()
	conn, err := net.Dial("tcp", n.servers.DIMSEAddress())
	if err != nil {
		t.Fatal(err)
	}
	class := object(1).String(dicom.SOPClassUID)
	asked := dul.RequestorConfig{CallingAE: "CT1", CalledAE: "OSTEON"}
	for i, abstract := range []string{class, dimse.StudyRootFind, dimse.StudyRootGet, dimse.StudyRootMove} {
		asked.Contexts = append(asked.Contexts, dul.ProposedContext{ID: byte(2*i + 1), AbstractSyntax: abstract, TransferSyntaxes: []string{dicom.ExplicitVRLittleEndian}})
	}
	asked.Roles = []dul.Role{{SOPClass: class, SCU: true, SCP: true}}
	client, err := dimse.Dial(t.Context(), conn, dimse.ClientConfig{Association: asked})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Release(t.Context())
	for i := 1; i <= 2; i++ {
		data, _ := object(i).Encode(nil, dicom.ExplicitVRLittleEndian)
		if r, err := client.Store(t.Context(), dimse.StoreArgs{
			SOPClass: class, SOPInstance: object(i).String(dicom.SOPInstanceUID), Syntax: dicom.ExplicitVRLittleEndian, Data: bytes.NewReader(data),
		}); err != nil || r.Status != dimse.StatusSuccess {
			t.Fatalf("store: %04X, %v", r.Status, err)
		}
	}
	keys := new(dicom.Dataset)
	keys.SetStrings(dicom.QueryRetrieveLevel, "STUDY")
	keys.SetStrings(dicom.StudyInstanceUID, "2.25.1")
	for _, err := range client.Find(t.Context(), dimse.QueryArgs{SOPClass: dimse.StudyRootFind, Identifier: keys}) {
		if err != nil {
			t.Fatal(err)
		}
	}
	take := func(context.Context, *dimse.StoreRequest) dimse.StoreResponse { return dimse.StoreResponse{} }
	if r, err := client.Get(t.Context(), dimse.QueryArgs{SOPClass: dimse.StudyRootGet, Identifier: keys}, take, nil); err != nil || r.Status != dimse.StatusSuccess {
		t.Fatalf("get: %04X, %v", r.Status, err)
	}
	for _, to := range []string{"WS1", "NOBODY"} {
		if _, err := client.Move(t.Context(), dimse.QueryArgs{SOPClass: dimse.StudyRootMove, Identifier: keys, Destination: to}, nil); err != nil {
			t.Fatal(err)
		}
	}
}

func TestEveryDoorIsOnRecord(t *testing.T) {
	t.Parallel()
	workstation, err := net.Listen("tcp", "127.0.0.1:0") // it hangs up on every caller
	if err != nil {
		t.Fatal(err)
	}
	defer workstation.Close()
	go func() {
		for conn, err := workstation.Accept(); err == nil; conn, err = workstation.Accept() {
			conn.Close()
		}
	}()
	no, ctx := false, t.Context()
	n, client := registryNode(t, func(c *config.Config) {
		c.Promiscuous, c.AEs = &no, []config.AE{{Title: "CT1"}, {Title: "WS1", Address: workstation.Addr().String()}}
	})
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	useDIMSE(t, n)
	conn, err := net.Dial("tcp", n.servers.DIMSEAddress())
	must(nil, err)
	if _, err := associate(t, conn, "STRANGER"); err == nil {
		t.Fatal("a stranger was let in")
	}
	await(t, "the rejection is on record", func() bool { return len(auditLines(t, client, "user=STRANGER")) > 0 })
	must(nil, client.Seal(ctx, "2.25.1"))
	for range 25 {
		askHTTP(t, n, "GET", "/dicom-web/studies/2.25.1/metadata")
		askHTTP(t, n, "GET", "/dicom-web/studies/2.25.1/series/2.25.1.1/instances/2.25.1.1.1")
		askHTTP(t, n, "GET", "/dicom-web/studies", "Authorization", "Bearer wrong")
	}
	askHTTP(t, n, "GET", "/dicom-web/studies")
	askHTTP(t, n, "GET", "/dicom-web/studies/2.25.404")
	tar, err := client.Export(ctx, "2.25.1")
	must(nil, err)
	must(io.Copy(io.Discard, tar))
	tar.Close()
	must(client.AddAE(ctx, admin.AEAdd{AE: config.AE{Title: "US1"}}))
	must(client.Correct(ctx, admin.CorrectionRequest{Kind: "study move", Study: "2.25.1", To: "Q", New: true, Values: map[string]string{"PatientName": "Q"}, Why: "mix-up"}))
	must(client.Corrections(ctx))
	must(nil, client.Delete(ctx, "2.25.1", admin.RemovalRequest{Force: true, Reason: "test"}))

	all := auditLines(t, client, "")
	for _, want := range []string{
		"dimse 127.0.0.1 ae CT1 | store C-STORE [{2.25.1 P }] | stored 2 2",
		"dimse 127.0.0.1 ae CT1 | query C-FIND QueryRetrieveLevel=STUDY, StudyInstanceUID=(hidden) [{2.25.1 P }] | success 1 1",
		"dimse 127.0.0.1 ae CT1 | retrieve C-GET [{2.25.1 P }] | success 1 2",
		"dimse 127.0.0.1 ae CT1 | retrieve C-MOVE WS1 [{2.25.1 P }] | instances not sent 1 0",
		"dimse 127.0.0.1 ae CT1 | retrieve C-MOVE [] | failed with status A702",
		"dimse 127.0.0.1 ae CT1 | retrieve C-MOVE NOBODY [] | refused: unknown destination 1 0",
		"dimse 127.0.0.1 ae STRANGER | sign-in association OSTEON [] | refused: the calling title is not registered 1 0",
		"dicomweb 127.0.0.1 anonymous | retrieve WADO-RS metadata [{2.25.1 P }] | success 25 50",
		"dicomweb 127.0.0.1 anonymous | retrieve WADO-RS download [{2.25.1 P }] | success 25 25",
		"dicomweb 127.0.0.1 anonymous | sign-in DICOMweb [] | refused: 401 Unauthorized 25 0",
		"dicomweb 127.0.0.1 anonymous | query QIDO-RS [{2.25.1 P }] | success 1 1",
		"dicomweb 127.0.0.1 anonymous | retrieve WADO-RS download [{2.25.404 }] | nothing found 1 0",
		"socket person (OS user) | operate POST /v1/studies/{uid}/seal [{2.25.1 P }] | success 1 0",
		"socket person (OS user) | retrieve GET /v1/studies/{uid}/export [{2.25.1 P }] | success 1 2",
		"socket person (OS user) | admin POST /v1/ae title=US1 [] | success 1 0",
		"POST /v1/corrections [{2.25.1 P } { Q }] | study move 1 0",
		"socket person (OS user) | curate GET /v1/corrections [{2.25.1 ",
		"socket person (OS user) | delete POST /v1/studies/{uid}/delete [{2.25.1 Q }] | success 1 0",
	} {
		if got := slices.DeleteFunc(slices.Clone(all), func(line string) bool { return !strings.Contains(line, want) }); len(got) != 1 {
			t.Errorf("%d records have %q", len(got), want)
		}
	}
	if t.Failed() {
		t.Log("\n" + strings.Join(all, "\n"))
	}
	if got := auditLines(t, client, "user=CT1&study=2.25.1&patient=P&since=1h&page-size=3"); len(got) != 4 {
		t.Errorf("CT1's records of the study: %q", got)
	}
	if got := auditLines(t, client, ""); !strings.Contains(got[len(got)-1], "| audit GET /v1/audit patient=P study=2.25.1 user=CT1 since=1h") {
		t.Errorf("the auditor's question is not on record: %q", got[len(got)-1])
	}

	token, err := client.CreateHTTPToken(ctx, admin.HTTPTokenRequest{Name: "officer", Roles: []string{"auditor"}})
	must(nil, err)
	code, text := askHTTP(t, n, "GET", "/api/v1/audit/csv?user=STRANGER", "Authorization", "Bearer "+token.Token)
	if rows, err := csv.NewReader(strings.NewReader(text)).ReadAll(); code != http.StatusOK || err != nil || len(rows) != 2 {
		t.Errorf("CSV: %d, %v: %s", code, err, text)
	}
	for _, query := range []string{"patient=", "since=soon", "page-token=x"} {
		if code, text := askHTTP(t, n, "GET", "/api/v1/audit?"+query, "Authorization", "Bearer "+token.Token); code != http.StatusBadRequest {
			t.Errorf("%s: %d %s", query, code, text)
		}
	}
	must(nil, n.Member().Do(ctx, n.Member().System(), catalog.Delete{Removal: catalog.Removal{Study: "2.25.1"}, Why: "30 days are over", Shown: true}))
	await(t, "the study's end is on record", func() bool {
		return slices.Contains(auditLines(t, client, "study=2.25.1"), "system | delete study deleted [{2.25.1 Q }] | deleted 1 0")
	})
}

func TestAuditRetention(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(*config.Config) {})
	if r, err := client.AuditRetention(t.Context()); err != nil || r.Years != 6 {
		t.Errorf("default: %+v, %v", r, err)
	}
	if _, err := client.SetAuditRetention(t.Context(), admin.AuditRetention{}); !errors.Is(err, config.ErrUsage) {
		t.Errorf("no years: %v", err)
	}
	if _, err := client.SetAuditRetention(t.Context(), admin.AuditRetention{Years: 10}); err != nil {
		t.Fatal(err)
	}
	if r, err := client.AuditRetention(t.Context()); err != nil || r.Years != 10 {
		t.Errorf("got %+v, %v", r, err)
	}
	if limit := auditLimit(n.member); limit.Before(n.env.Now().AddDate(-7, 0, 0)) {
		t.Errorf("records that expired under the shorter retention would count as missing: the limit is %v", limit)
	}
	if lines := auditLines(t, client, ""); !slices.ContainsFunc(lines, func(l string) bool { return strings.Contains(l, "years=10 [] | success") }) {
		t.Errorf("the change is not on record: %q", lines)
	}
}

func TestAuditFailurePolicy(t *testing.T) {
	t.Parallel()
	for policy, want := range map[string]int{"continue": http.StatusOK, "refuse": http.StatusServiceUnavailable} {
		t.Run(policy, func(t *testing.T) {
			n, client := registryNode(t, func(c *config.Config) { c.Audit.OnFailure = policy })
			if err := n.Audit().Close(); err != nil {
				t.Fatal(err)
			}
			if code, text := askHTTP(t, n, "GET", "/dicom-web/studies"); code != want {
				t.Errorf("search: %d %s", code, text)
			}
			if err := put(n.Node, 1); status.HTTP(err) != want {
				t.Errorf("store: %v", err)
			}
			if _, err := client.Status(t.Context()); err != nil {
				t.Errorf("status: %v", err)
			}
			if got := accessHealth(t, n, "audit records"); got != health.HealthBad {
				t.Errorf("doctor: %q", got)
			}
			if _, text := askHTTP(t, n, "GET", "/metrics"); !strings.Contains(text, `osteon_node_concern{check="audit records"} 2`) {
				t.Error("the metrics raise no alarm")
			}
		})
	}
}

func TestRestartRecordsAGap(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	if _, err := Init(t.Context(), cfg, config.Env{}, InitRequest{RingName: "test", NodeName: "a1", Site: "a"}); err != nil {
		t.Fatal(err)
	}
	start := func() *running {
		n := startNode(t, cfg)
		await(t, "node ready", func() bool { return n.Ready() == nil })
		return n
	}
	n := start()
	defer func() { n.end(t) }()
	if err := errors.Join(n.Audit().Close(), put(n.Node, 1)); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the second restart adds no gap
		n.end(t)
		n = start()
		if err := n.Audit().Sync(t.Context()); err != nil {
			t.Fatal(err)
		}
		page, err := n.Audit().List(t.Context(), audit.Filter{}, "", 100)
		gaps := slices.DeleteFunc(page.Records, func(r audit.Record) bool { return r.Operation != "records lost" })
		if err != nil || len(gaps) != 1 {
			t.Fatalf("records of the gap: %+v, %v", gaps, err)
		}
	}
}
