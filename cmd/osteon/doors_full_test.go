//go:build full && linux

package main

import (
	"archive/zip"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomweb"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/scp"
	"osteon/dicomsvc/verdict"
	"osteon/node/listen"
)

// A doorRow is a line of testdata/doors.txt, which explains its columns.
type doorRow struct{ door, promise, request string }

// A doorAnswer is what a caller's program, and the person behind it, can tell from an answer.
type doorAnswer struct {
	isSuccess, isPart bool
	isZIP             bool
	said              string // the codes, comments and warnings
	inside            string // the notices within a file, a resource or a record
}

// A doorState is the state of a study, with the patterns by which an answer may name it.
type doorState struct {
	name   string
	study  instance
	reason *regexp.Regexp // nil: the answer says nothing
	isPart bool
}

var (
	saysShort   = regexp.MustCompile(`images-missing|announced images`)
	saysInDoubt = regexp.MustCompile(`node-unheard|do(es)? not answer`)
	saysStale   = regexp.MustCompile(`\bstale\b|behind the`)
)

// doors asks one node through all of its doors.
type doors struct {
	t     *testing.T
	node  *testNode
	rows  []doorRow
	links map[string]string // by Study Instance UID: the path and the cookie
}

func TestEveryDoorSaysWhatItsAnswerLacks(t *testing.T) {
	t.Parallel()
	r := startRing(t, 3, 2, "--seal-quiet", "1h", "--ae", "WS="+startStorescp(t, "WS").address)
	a, c := r.node("a1"), r.node("c1")
	d := &doors{t: t, node: a, rows: readDoorRows(t), links: map[string]string{}}
	d.wantRowsForAll()

	whole, short, open := doorImage(t, 1), doorImage(t, 2), doorImage(t, 3)
	r.mustStore(a, whole)
	r.mustStore(a, short)
	r.mustStore(c, open)
	shift{&clinic{t: t, node: a}}.perform(2, 40)
	for _, in := range []instance{whole, short, open} {
		if got := osteon(t, "study", "seal", in.study, "--dir", a.Dir); got.code != 0 {
			t.Fatalf("seal: %+v", got)
		}
		d.makeLink(in.study)
	}
	d.ask(doorState{name: "whole", study: open})
	d.ask(doorState{"short", short, saysShort, true})

	r.kill(r.site("c")...)
	r.eventually("site a has a leader, and has missed site c", func() bool {
		return osteon(t, "study", "seal", whole.study, "--dir", a.Dir).code == 0 && d.web("GET /dicom-web/studies/"+open.study, "").isPart
	})
	d.ask(doorState{name: "finished, without a site", study: whole})
	d.ask(doorState{"in doubt", open, saysInDoubt, true})

	r.kill(r.site("b")...)
	r.eventually("site a is stale", func() bool { return saysStale.MatchString(d.web("GET /dicom-web/studies", "").said) })
	d.ask(doorState{name: "stale", study: whole, reason: saysStale})
}

// doorImage returns the only image of a study, which every door can render and de-identify.
func doorImage(t *testing.T, study int) instance {
	in := examOf(t, study, fmt.Sprintf("A%d - Roe%c^Ann 19700101 F", study, 'a'+study), dicom.PhotometricInterpretation, "MONOCHROME2", dicom.BurnedInAnnotation, "NO")
	d, err := dicom.Decode(in.data, in.syntax, dicom.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	for tag, n := range map[dicom.Tag]int{
		dicom.SamplesPerPixel: 1, dicom.Rows: 5, dicom.Columns: 10, dicom.BitsAllocated: 16, dicom.BitsStored: 16, dicom.HighBit: 15, dicom.PixelRepresentation: 0,
	} {
		d.SetInt(tag, n)
	}
	if in.data, err = d.Encode(nil, in.syntax); err != nil {
		t.Fatal(err)
	}
	return in
}

func readDoorRows(t *testing.T) (rows []doorRow) {
	text, err := os.ReadFile("testdata/doors.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if columns := strings.Split(line+"|", "|"); len(columns) > 2 && !strings.HasPrefix(line, "#") {
			rows = append(rows, doorRow{strings.TrimSpace(columns[1]), strings.TrimSpace(columns[0]), strings.TrimSpace(columns[2])})
		}
	}
	return rows
}

// wantRowsForAll compares the rows with the doors that the program has.
func (d *doors) wantRowsForAll() {
	all := map[string]bool{}
	for _, row := range scp.Tables()[0].Rows {
		all["dimse "+row[0]] = true
	}
	for _, row := range dicomweb.Tables()[0].Rows {
		for path := range strings.SplitSeq(row[2], "<br>") {
			all["web "+row[1]+" "+strings.Trim(path, "`")] = true
		}
	}
	var api struct {
		Paths map[string]map[string]struct {
			Action string `json:"x-action"`
		}
	}
	d.decode("GET /api/v1/openapi.json", "", &api)
	for path, methods := range api.Paths {
		for method, route := range methods {
			if slices.Contains([]string{"query", "retrieve", "send", "share"}, route.Action) {
				all["api "+strings.ToUpper(method)+" "+path] = true
			}
		}
	}
	var fhir struct {
		Rest []struct{ Resource []struct{ Type string } }
	}
	d.decode("GET /fhir/metadata", "", &fhir)
	for _, resource := range fhir.Rest[0].Resource {
		all["fhir "+resource.Type] = true
	}
	parser, err := newParser(new(cli), func(int) {})
	if err != nil {
		d.t.Fatal(err)
	}
	var addCommands func(path string, command *kong.Node)
	addCommands = func(path string, command *kong.Node) {
		if len(command.Children) == 0 {
			all[path] = true
		}
		for _, child := range command.Children {
			addCommands(path+" "+child.Name, child)
		}
	}
	addCommands("osteon", parser.Model.Node)

	without := maps.Clone(all)
	for _, row := range d.rows {
		if delete(without, row.door); !all[row.door] && !strings.HasPrefix(row.door, "link ") {
			d.t.Errorf("testdata/doors.txt has a row for %q, which is no door", row.door)
		}
	}
	if len(without) > 0 {
		d.t.Fatalf("these doors need a row in testdata/doors.txt:\n%s", strings.Join(slices.Sorted(maps.Keys(without)), "\n"))
	}
}

// ask holds the answer of each door against its promise.
func (d *doors) ask(s doorState) {
	for _, row := range d.rows {
		if row.promise == "none" || strings.HasSuffix(row.promise, "*") && s.name == "stale" {
			continue
		}
		promise, reason := strings.TrimSuffix(row.promise, "*"), s.reason
		got := d.answer(row, s.study)
		wantsPart := s.isPart && promise == "part"
		if got.isPart != wantsPart || got.isSuccess == wantsPart {
			d.t.Errorf("%s, %s %s: got %+v; want a part: %t", s.name, row.door, row.request, got, wantsPart)
		}
		switch {
		case s.isPart && promise == "current": // it may name the reason
		case reason == nil:
			if all := got.said + " " + got.inside; saysShort.MatchString(all) || saysInDoubt.MatchString(all) || saysStale.MatchString(all) {
				d.t.Errorf("%s, %s %s: a needless warning: %+v", s.name, row.door, row.request, got)
			}
		case s.isPart && (promise == "inside" || got.isZIP) && !reason.MatchString(got.inside), !reason.MatchString(got.said + " " + got.inside):
			d.t.Errorf("%s, %s %s: got %+v; want it to say %q", s.name, row.door, row.request, got, reason)
		}
	}
}

func (d *doors) answer(row doorRow, in instance) doorAnswer {
	fill := strings.NewReplacer("{study}", in.study, "{uid}", in.study, "{series}", in.series, "{instance}", in.uid, "{frames}", "1",
		"{path}", "7FE00010", "{patient}", "A"+in.study[len(in.study)-1:], "{out}", d.t.TempDir()+"/out").Replace
	kind, door, _ := strings.Cut(fill(row.door), " ")
	request := fill(row.request)
	method, path, _ := strings.Cut(door, " ")
	switch kind {
	case "dimse":
		return d.dimse(door, request, in)
	case "web":
		return d.web(method+" /dicom-web"+path+request, "")
	case "fhir":
		return d.web("GET /fhir/"+door+request, "")
	case "link":
		prefix, cookie, _ := strings.Cut(d.links[in.study], " ")
		return d.web(method+" "+prefix+path, "", "Cookie", cookie)
	case "osteon":
		got := osteon(d.t, append(strings.Fields(door+" "+request), "--dir", d.node.Dir)...)
		return doorAnswer{isSuccess: got.code == 0, isPart: got.code == 5, said: got.err, inside: got.out}
	}
	if door == "POST /api/v1/batches" {
		return d.batch(request)
	} else if strings.HasPrefix(request, "?") {
		return d.web(door+request, "")
	}
	return d.web(door, request)
}

func (d *doors) fetch(request, body string, header ...string) (*http.Response, []byte) {
	method, path, _ := strings.Cut(request, " ")
	client := http.DefaultClient
	if path == "/api/v1/sends" { // a send needs a name, which the admin socket gives
		path, client = "/v1/sends", &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", listen.AdminSocket(d.node.Dir))
		}}}
	}
	r, err := http.NewRequestWithContext(d.t.Context(), method, "http://"+d.node.HTTP+path, strings.NewReader(body))
	if err != nil {
		d.t.Fatal(err)
	}
	r.Header = http.Header{"Accept": {"*/*"}, "Content-Type": {"application/json"}}
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	response, err := client.Do(r)
	if err != nil {
		d.t.Fatalf("%s: %v", request, err)
	}
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	if err != nil {
		d.t.Fatalf("%s: %v", request, err)
	}
	return response, content
}

func (d *doors) decode(request, body string, into any) {
	if response, content := d.fetch(request, body); response.StatusCode != http.StatusOK || json.Unmarshal(content, into) != nil {
		d.t.Fatalf("%s: %s %.300s", request, response.Status, content)
	}
}

func (d *doors) web(request, body string, header ...string) doorAnswer {
	response, content := d.fetch(request, body, header...)
	got := doorAnswer{
		isSuccess: response.StatusCode == http.StatusOK || response.StatusCode == http.StatusNoContent,
		isPart:    response.StatusCode == http.StatusPartialContent,
		said:      strings.Join(response.Header.Values(verdict.CodeField), " "),
	}
	if files, err := zip.NewReader(bytes.NewReader(content), int64(len(content))); err == nil {
		content, got.isZIP = nil, true
		for _, name := range []string{"MISSING.TXT", "README.TXT"} {
			if f, err := files.Open(name); err == nil {
				text, _ := io.ReadAll(f) // a failure shows as a missing notice
				content = append(content, text...)
			}
		}
	}
	if text := strings.Join(strings.Fields(string(content)), " "); !got.isSuccess && !got.isPart {
		got.inside = fmt.Sprintf("%s %.300q", response.Status, text)
	} else {
		got.inside = cmp.Or(saysShort.FindString(text), saysInDoubt.FindString(text))
	}
	return got
}

// batch starts a batch, fetches its ZIP if it has one, and waits until its study has an outcome.
func (d *doors) batch(request string) (got doorAnswer) {
	var progress struct {
		ID                    string
		Done, Partial, Failed int
	}
	d.decode("POST /api/v1/batches", request, &progress)
	path := "GET /api/v1/batches/" + progress.ID
	if strings.Contains(request, `"download"`) {
		got = d.web(path+"/zip?part=1", "")
	}
	(&testRing{t: d.t}).eventually("the batch has an outcome", func() bool {
		d.decode(path, "", &progress)
		return progress.Done+progress.Partial+progress.Failed > 0
	})
	_, problems := d.fetch(path+"/problems", "")
	return doorAnswer{isSuccess: progress.Done == 1, isPart: progress.Partial == 1, isZIP: got.isZIP, said: string(problems), inside: got.inside}
}

func (d *doors) makeLink(study string) {
	got := osteon(d.t, "share", "create", study, "--download", "--dir", d.node.Dir)
	link := regexp.MustCompile(`(/share/\w+)/?#(\S+)`).FindStringSubmatch(got.out)
	if link == nil {
		d.t.Fatalf("share create: %+v", got)
	}
	response, _ := d.fetch("POST "+link[1]+"/open", fmt.Sprintf(`{"secret":%q}`, link[2]))
	cookie, _, _ := strings.Cut(response.Header.Get("Set-Cookie"), ";")
	d.links[study] = link[1] + " " + cookie
}

var (
	dcmtkStatus  = regexp.MustCompile(`DIMSE Status +: 0x([0-9a-f]{4})`)
	dcmtkFailed  = regexp.MustCompile(`Failed Suboperations +: (\d+)`)
	dcmtkComment = regexp.MustCompile(`\(0000,0902\) LO \[(.*)\]`)
)

// dimse runs one of DCMTK's programs. Without a request, it asks for the image by our own client,
// because DCMTK has no program for that service.
func (d *doors) dimse(service, request string, in instance) doorAnswer {
	if request == "" {
		return d.ownDIMSE(service, in)
	}
	words := strings.Fields(request)
	if words[0] == "getscu" {
		words = append(words, "-od", d.t.TempDir())
	}
	out, _ := d.node.run(d.t.Context(), dcmtkPath(d.t, words[0]), slices.Concat([]string{"-d"}, words[1:], d.node.target())...) // its exit code follows the status
	last := func(pattern *regexp.Regexp) string {
		all := pattern.FindAllSubmatch(out, -1)
		if len(all) == 0 {
			return ""
		}
		return string(all[len(all)-1][1])
	}
	failed, _ := strconv.Atoi(last(dcmtkFailed)) // C-FIND has none
	status := last(dcmtkStatus)
	return doorAnswer{isSuccess: status == "0000", isPart: status == "b000" && (failed > 0 || words[0] == "findscu"), said: status + " " + last(dcmtkComment)}
}

func (d *doors) ownDIMSE(service string, in instance) doorAnswer {
	var class string
	for uid, name := range dicom.ServiceClasses {
		if name == service {
			class = uid
		}
	}
	ctx := d.t.Context()
	client, err := connect(ctx, d.node, append(contextFor(in), dul.ProposedContext{ID: 3, AbstractSyntax: class, TransferSyntaxes: []string{in.syntax}}),
		dul.Role{SOPClass: in.class, SCP: true})
	if err != nil {
		d.t.Fatal(err)
	}
	defer client.Close()
	args := dimse.QueryArgs{SOPClass: class, Destination: "WS", Identifier: dicom.ItemWith(dicom.QueryRetrieveLevel, "IMAGE", dicom.SOPInstanceUID, in.uid)}
	var response dimse.Response
	if strings.HasSuffix(service, "MOVE") {
		response, err = client.Move(ctx, args, nil)
	} else {
		response, err = client.Get(ctx, args, func(_ context.Context, sub *dimse.StoreRequest) dimse.StoreResponse {
			_, _ = io.Copy(io.Discard, sub.Data) // a failure ends the association
			return dimse.StoreResponse{Status: dimse.StatusSuccess}
		}, nil)
	}
	return doorAnswer{isSuccess: err == nil && response.Status == dimse.StatusSuccess && response.Counters.Completed == 1, said: response.ErrorComment}
}
