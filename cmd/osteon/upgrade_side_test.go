//go:build full && long && linux

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
)

// An upgradeSide works at one node with one build, before or after the upgrade. It belongs to one
// subtest, so a part's checks must not use the side that stored the part.
type upgradeSide struct {
	*upgradeRun
	t       *testing.T
	ring    *testRing // reports to t, and cannot stop or start nodes
	program string
	at      *testNode
}

func (u *upgradeRun) side(t *testing.T, r *testRing, program string, at *testNode) *upgradeSide {
	return &upgradeSide{u, t, &testRing{t: t, dir: r.dir, nodes: r.nodes}, program, at}
}

// spawn starts a subtest. The parts mostly wait, so the limit of t.Parallel would only delay them.
func (s *upgradeSide) spawn(group *sync.WaitGroup, name string, f func(*upgradeSide)) {
	group.Go(func() {
		s.t.Run(name, func(t *testing.T) { f(s.side(t, s.ring, s.program, s.at)) })
	})
}

func (s *upgradeSide) noError(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// commandSlots limits how many commands run at once. The parts would otherwise starve the nodes of
// a small machine, and a node refuses a store if its partners answer late.
var commandSlots = make(chan struct{}, 2)

// execute runs this side's build, wants exit code 0, and returns the output.
func (s *upgradeSide) execute(args ...string) string {
	s.t.Helper()
	commandSlots <- struct{}{}
	defer func() { <-commandSlots }()
	ctx, cancel := context.WithTimeout(s.t.Context(), ringPatience)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, s.program, args...)
	cmd.Env, cmd.Stderr = cleanEnv(), &stderr
	out, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("osteon %v: %v\n%s%s", args, err, out, &stderr)
	}
	return string(out)
}

// command runs a command at this side's node, and returns its JSON.
func (s *upgradeSide) command(args ...string) string {
	s.t.Helper()
	return s.execute(append(args, "--json", "--dir", s.at.Dir)...)
}

func (s *upgradeSide) decode(into any, args ...string) {
	s.t.Helper()
	s.noError(json.Unmarshal([]byte(s.command(args...)), into))
}

// settle waits until every node has applied what this side's node has.
func (s *upgradeSide) settle() {
	s.t.Helper()
	s.ring.awaitApplied(append([]*testNode{s.at}, s.ring.nodes...)...)
}

// await polls until ok. A queue doubles its pause after each failure, so it may rest for about as
// long as its destination was down. The patience grows by that time.
func (s *upgradeSide) await(what string, ok func() bool) {
	s.t.Helper()
	limit := ringPatience + time.Since(s.began)
	for patience := newPatience(limit); !ok(); time.Sleep(500 * time.Millisecond) {
		if patience.over() {
			s.t.Fatalf("%s: not so after %s", what, limit.Round(time.Second))
		}
	}
}

// wantHTTP sends a request with a token and a DICOM JSON body, and returns the answer.
func (s *upgradeSide) wantHTTP(status int, token, method, path, body string) string {
	s.t.Helper()
	request, err := http.NewRequest(method, httpOf(s.at)+path, strings.NewReader(body))
	s.noError(err)
	request.Header.Set("Authorization", "Bearer "+token)
	request.Header.Set("Content-Type", "application/dicom+json")
	return s.wantAnswer(status, request, nil)
}

func (s *upgradeSide) wantAnswer(status int, request *http.Request, jar http.CookieJar) string {
	s.t.Helper()
	response, err := (&http.Client{Jar: jar, Timeout: ringPatience}).Do(request)
	s.noError(err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	s.noError(err)
	if response.StatusCode != status {
		s.t.Fatalf("%s %s: %s, want %d\n%.500q",
			request.Method, request.URL.Path, response.Status, status, body)
	}
	return string(body)
}

func (s *upgradeSide) wantText(what, text string, wanted ...string) {
	s.t.Helper()
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			s.t.Errorf("%s lacks %q: %.2000q", what, want, text)
		}
	}
}

// image returns the only image of a study. Study N has the Patient ID PN and the accession number
// AN, unless the pairs of tags and values say otherwise.
func (s *upgradeSide) image(study int, pairs ...any) instance {
	d := s.dataset(routedCT(s.t, study, 1)[0].data)
	for _, element := range dicom.ItemWith(pairs...).Elements {
		d.Set(element)
	}
	return instanceOfSet(s.t, d)
}

func (s *upgradeSide) dataset(data []byte) *dicom.Dataset {
	s.t.Helper()
	return setOf(s.t, received{syntax: dicom.ExplicitVRLittleEndian, data: data})
}

// storeImage stores an image, and waits until the node's catalog has its study.
func (s *upgradeSide) storeImage(study int, pairs ...any) instance {
	s.t.Helper()
	in := s.image(study, pairs...)
	s.ring.mustStore(s.at, in)
	s.ring.awaitApplied(s.at) // a study's report also counts the images that wait in the journal
	s.ring.awaitStudy(s.at, in.study)
	return in
}

// served returns an attribute of an instance as the node serves it.
func (s *upgradeSide) served(in instance, tag dicom.Tag) string {
	s.t.Helper()
	data, err := get(s.t.Context(), s.at, in)
	s.noError(err)
	return s.dataset(data).String(tag)
}

// associate opens an association for one SOP class. The caller closes it.
func (s *upgradeSide) associate(title, class string) *dimse.Client {
	s.t.Helper()
	client, err := callFrom(s.t.Context(), s.at, "", title, s.at.AET, []dul.ProposedContext{{
		ID: 1, AbstractSyntax: class, TransferSyntaxes: []string{dicom.ExplicitVRLittleEndian},
	}})
	s.noError(err)
	return client
}
