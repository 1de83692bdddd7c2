//go:build full && linux

package main

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/node/auth/authtest"
)

// A guideWorld is the hospital in which one script runs: its machines, and the systems around them.
// They share a network that has no way out.
type guideWorld struct {
	t         *testing.T
	dir       string            // every machine has it as guideHome
	words     map[string]string // the values of placeholders and example hosts
	addresses []string          // all that a command may name
	env       []string
	peers     *host // of the other systems
	machines  map[string]*guideMachine
	machine   *guideMachine // where commands run now
}

// guideHome is the working directory of all commands.
const guideHome = "/srv/admin"

func newGuideWorld(t *testing.T, script string) *guideWorld {
	network := newLAN(t)
	dir, err := os.MkdirTemp("", "osteon-") // short enough for the admin socket
	w := &guideWorld{t: t, dir: dir, words: map[string]string{}, machines: map[string]*guideMachine{}}
	w.check(err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	w.check(os.Chmod(dir, 0o755))
	w.peers = network.attach()
	w.own("PEERS", w.peers.address)
	ca := authtest.NewCA(t, "hospital")
	pair := ca.Issue(func(c *x509.Certificate) {
		c.IPAddresses, c.DNSNames = []net.IP{net.ParseIP(w.peers.address)}, []string{"*.example.org"}
	})
	authtest.WritePair(t, pair, w.path("server.crt"), w.path("server.key"))
	w.append(w.path("ca.pem"), string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Cert.Raw})))
	w.env = []string{
		"PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=" + guideHome,
		"GOMAXPROCS=1", "GOGC=400", // hundreds of short commands then take less CPU time
		"SSL_CERT_FILE=" + guideHome + "/ca.pem", "CURL_CA_BUNDLE=" + guideHome + "/ca.pem",
	}
	w.append(w.path(".curlrc"), "silent\nshow-error\nfail\n")
	w.append(w.path("received"), "")
	w.append(w.path("hosts"), "127.0.0.1 localhost\n")
	w.startDevice()
	w.startWeb(pair)
	w.startMail()
	for _, m := range regexp.MustCompile(`(?m)^on (\S+)`).FindAllStringSubmatch("on a1\n"+script, -1) {
		if w.machines[m[1]] == nil {
			w.machines[m[1]] = w.install(m[1], network.attach())
		}
	}
	w.machine = w.machines["a1"]
	return w
}

func (w *guideWorld) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *guideWorld) path(name string) string { return filepath.Join(w.dir, name) }

// append adds text to a file that all users may read. Servers call it too, so it does not end the test.
func (w *guideWorld) append(path, text string) {
	f, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err == nil {
		_, err = f.WriteString(text)
		err = errors.Join(err, f.Chmod(0o644), f.Close())
	}
	if err != nil {
		w.t.Error(err)
	}
}

// own gives scripts a name for one of the test's addresses.
func (w *guideWorld) own(name, address string) string {
	w.words[name], w.addresses = address, append(w.addresses, address)
	return address
}

// arrange carries out a line of a script that is no command.
func (w *guideWorld) arrange(verb, rest string) {
	switch verb {
	case "on":
		w.machine = w.machines[rest]
	case "config":
		w.setConfig(w.must("cat "+guideConfigFile) + rest + "\n")
	case "env":
		w.env = append(w.env, rest)
	case "ring":
		w.createRing()
	case "start":
		w.start()
	case "stop":
		w.stop()
	case "store":
		w.store(w.image(rest))
	case "file":
		name, image, _ := strings.Cut(rest, " ")
		w.append(w.path(name), string(part10Of(w.image(image))))
	case "hl7":
		w.sendHL7(rest)
	case "providers":
		w.startProviders()
	default:
		w.t.Fatalf("unknown line in the script: %s %s", verb, rest)
	}
}

// createRing runs the first command of "First ring", and registers the scanner that store plays.
func (w *guideWorld) createRing() {
	line := findExamples(readPage(w.t, "docs/guide/first-ring.md"))[0].line
	w.must(strings.NewReplacer("pacs1.", w.machine.ID+".", "north", "a").Replace(line))
	w.must("osteon ae add TEST --allow store,query,retrieve,worklist --from " + w.peers.address)
}

// store sends an image. A busy machine may miss ack.wait, so only a run that judges time minds a refusal.
func (w *guideWorld) store(in instance) {
	ring, node := &testRing{t: w.t}, &w.machine.testNode
	ring.eventually("the image is stored", func() bool {
		response, err := store(w.t.Context(), node, in)
		if isBusy := response.Status&0xFF00 == 0xA700; err == nil && isBusy && !judgesTime {
			return false
		}
		if err != nil || response.Status != dimse.StatusSuccess {
			w.t.Fatalf("store at %s: status %04XH %q, %v", node.ID, response.Status, response.ErrorComment, err)
		}
		return true
	})
	ring.awaitStudy(node, in.study)
}

var guideTags = map[string]dicom.Tag{
	"uid": dicom.StudyInstanceUID, "id": dicom.PatientID, "issuer": dicom.IssuerOfPatientID,
	"name": dicom.PatientName, "born": dicom.PatientBirthDate, "sex": dicom.PatientSex,
	"accession": dicom.AccessionNumber, "description": dicom.StudyDescription,
	"modality": dicom.Modality, "type": dicom.ImageType,
}

// image returns the CT image that a text such as "7 id=4711" describes.
func (w *guideWorld) image(text string) instance {
	fields := strings.Fields(text)
	number, err := strconv.Atoi(fields[0])
	w.check(err)
	in := noiseInstance(number, 1, 1, 2000, 1)
	d, err := dicom.Decode(in.data, in.syntax, dicom.Limits{})
	w.check(err)
	for _, field := range fields[1:] {
		key, value, _ := strings.Cut(field, "=")
		d.SetStrings(guideTags[key], value)
	}
	in.study = d.String(dicom.StudyInstanceUID)
	return encoded(in, d)
}
