package life

import (
	"cmp"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"osteon/dicomsvc/dicom"
)

// outside plays the systems that the ring calls: an identity provider, an old archive, and the
// destinations of sends and of a de-identifying route.
type outside struct {
	mu       sync.Mutex
	old      []*dicom.Dataset
	moved    string            // by C-MOVE
	open     bool              // the destinations take studies
	received map[string]string // by destination
}

var providerKey = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))

// instanceUID finds the Media Storage SOP Instance UID in a file.
var instanceUID = regexp.MustCompile(`(?s)\x02\x00\x03\x00UI.\x00([0-9.]+)`)

var b64 = base64.RawURLEncoding.EncodeToString

// patientToken returns a SMART token, as a patient portal gets it.
func patientToken(c *chart) string {
	claims := object{"iss": "http://" + outsideAddress, "aud": "osteon", "sub": "portal", "iat": time.Now().Unix(), "exp": 947000000, "patient": c.String(), "scope": "patient/*.read"}
	signed := b64([]byte(`{"alg":"EdDSA"}`)) + "." + b64(must(json.Marshal(claims)))
	return signed + "." + b64(ed25519.Sign(providerKey, []byte(signed)))
}

func (o *outside) with(f func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	f()
}

func (o *outside) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	system, rest, _ := strings.Cut(r.URL.Path[1:], "/")
	answer := httptest.NewRecorder() // virtual time stands still while anybody waits for the mutex
	o.with(func() {
		switch self := "http://" + outsideAddress; {
		case system == "OLD":
			o.serveOld(answer, rest, r.URL.Query())
		case r.Method == http.MethodGet:
			answer.Header().Set("Content-Type", "application/json")
			json.NewEncoder(answer).Encode(object{
				"issuer": self, "authorization_endpoint": self + "/auth", "token_endpoint": self + "/token", "jwks_uri": self + "/keys",
				"keys": []object{{"kty": "OKP", "crv": "Ed25519", "x": b64(providerKey.Public().(ed25519.PublicKey))}},
			})
		case !o.open:
			answer.Header().Set("Retry-After", "3600")
			answer.WriteHeader(http.StatusServiceUnavailable)
		default:
			o.received[system] += string(body)
			var stored []object
			for _, file := range strings.Split(string(body), "DICM")[1:] {
				stored = append(stored, object{"00081155": element("UI", instanceUID.FindStringSubmatch(file)[1])})
			}
			json.NewEncoder(answer).Encode(object{"00081199": object{"vr": "SQ", "Value": stored}})
		}
	})
	maps.Copy(w.Header(), answer.Header())
	w.WriteHeader(answer.Code)
	answer.Body.WriteTo(w)
}

func element(vr string, value any) object { return object{"vr": vr, "Value": []any{value}} }

// serveOld answers QIDO-RS and WADO-RS. Each study has one image.
func (o *outside) serveOld(w http.ResponseWriter, path string, q url.Values) {
	from, to, isRange := strings.Cut(cmp.Or(q.Get("StudyDate"), q.Get("00080020")), "-")
	if !isRange {
		to = from
	}
	uid, id := studyUID.FindString(path+q.Encode()), cmp.Or(q.Get("PatientID"), q.Get("00100020"))
	found := where(o.old, func(d *dicom.Dataset) bool {
		date := d.String(dicom.StudyDate)
		return (uid == "" || uid == d.String(dicom.StudyInstanceUID)) && (id == "" || id == d.String(dicom.PatientID)) && from <= date && date <= cmp.Or(to, date)
	})
	if !strings.HasSuffix(path, "s") {
		w.Header().Set("Content-Type", `multipart/related; type="application/dicom"; boundary=part`)
		for _, d := range found {
			meta := dicom.AppendMeta(nil, ctImage, d.String(dicom.SOPInstanceUID), dicom.ExplicitVRLittleEndian, "2.25.1", "OLD", "")
			fmt.Fprintf(w, "--part\r\nContent-Type: application/dicom\r\n\r\n%s%s\r\n", meta, encode(d))
		}
		fmt.Fprint(w, "--part--\r\n")
		return
	}
	offset, _ := strconv.Atoi(q.Get("offset"))
	matches := []object{}
	for _, d := range found[min(offset, len(found)):] {
		m := object{"00100010": element("PN", object{"Alphabetic": d.String(dicom.PatientName)}), "00201208": element("IS", 1), "00201209": element("IS", 1)}
		for _, el := range d.Elements {
			if vr := el.VR.String(); strings.Contains("UI LO DA CS SH", vr) {
				m[fmt.Sprintf("%08X", uint32(el.Tag))] = element(vr, d.String(el.Tag))
			}
		}
		matches = append(matches, m)
	}
	w.Header().Set("Content-Type", "application/dicom+json")
	json.NewEncoder(w).Encode(matches)
}
