package webclient

import (
	"bytes"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/remote"
	"osteon/raft/setting"
)

// serve returns a client of a TLS server that needs a token.
func serve(t *testing.T, handle http.HandlerFunc) *Client {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer secret" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		handle(w, r)
	}))
	t.Cleanup(server.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	settings := setting.WebPeer{URL: server.URL, Token: "secret", CA: string(ca)}
	if err := Check(settings); err != nil {
		t.Fatal(err)
	}
	client := New(settings, new(net.Dialer).DialContext)
	t.Cleanup(client.Close)
	return client
}

func TestListsAreCompleteDespiteCaps(t *testing.T) {
	for _, manner := range []string{"pages", "ignores offset", "refuses offset", "warns", "reorders"} {
		t.Run(manner, func(t *testing.T) {
			const studies = 47
			client := serve(t, func(w http.ResponseWriter, r *http.Request) {
				var matches []string
				for i := range studies {
					uid, wanted := fmt.Sprint("1.2.", 100+i), r.FormValue("0020000D")
					if ok, _ := path.Match(wanted, uid); ok || wanted == "" {
						matches = append(matches, fmt.Sprintf(`{"0020000D":{"vr":"UI","Value":["%s"]}}`, uid))
					}
				}
				offset, _ := strconv.Atoi(r.FormValue("offset"))
				switch {
				case manner == "refuses offset" && offset > 0:
					w.WriteHeader(http.StatusBadRequest)
					return
				case manner == "warns" && len(matches) > 10:
					w.Header().Set("Warning", "299 pacs: There are additional results that can be requested")
					offset = 0
				case manner == "ignores offset":
					offset = 0
				case manner == "reorders" && offset%2 == 1:
					slices.Reverse(matches)
				}
				fmt.Fprintf(w, "[%s]", strings.Join(matches[min(offset, len(matches)):min(offset+10, len(matches))], ","))
			})
			n := 0
			report, err := remote.Studies(t.Context(), client, new(dicom.Dataset), func(*dicom.Dataset) error { n++; return nil })
			if err != nil || n != studies || len(report.Gaps) > 0 {
				t.Errorf("listed %d of %d: %+v, %v", n, studies, report, err)
			}
		})
	}
}

func TestBadAnswersAreErrorsThatNameNoPatient(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a redirect was followed") }))
	defer other.Close()
	for want, handle := range map[string]http.HandlerFunc{
		"redirects":        func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, other.URL+"?DOE", http.StatusFound) },
		"not a JSON array": func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>DOE") },
		"truncated":        func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "[{}") },
		"403":              func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "DOE", http.StatusForbidden) },
	} {
		_, err := remote.Studies(t.Context(), serve(t, handle), dicom.ItemWith(dicom.PatientName, "DOE"), func(*dicom.Dataset) error { return nil })
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "DOE") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestSendReportsWhatIsNotConfirmed(t *testing.T) {
	client := serve(t, func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		w.WriteHeader(http.StatusAccepted)
		fmt.Fprint(w, `{"00081199":{"vr":"SQ","Value":[{"00081155":{"vr":"UI","Value":["1"]}}]},
			"00081198":{"vr":"SQ","Value":[{"00081155":{"vr":"UI","Value":["2"]},"00081197":{"vr":"US","Value":[272]}}]}}`)
	})
	empty, unreadable := func(io.Writer) error { return nil }, errors.New("unreadable")
	got, err := client.Send(t.Context(), []File{{"1", empty}, {"2", empty}, {"3", empty}})
	if want := []Refusal{{"2", 272}, {"3", 0}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v (%v), want %v", got, err, want)
	}
	if _, err := client.Send(t.Context(), []File{{"1", func(io.Writer) error { return unreadable }}}); !errors.Is(err, unreadable) {
		t.Errorf("a file that cannot be read: %v", err)
	}
}

func TestCheckRefusesBadSettings(t *testing.T) {
	for _, s := range []setting.WebPeer{
		{URL: "pacs/dw"}, {URL: "https://u:secret@pacs"}, {URL: "https://pacs/studies"}, {URL: "https://pacs?key=secret"},
		{URL: "https://pacs", User: "u"}, {URL: "https://pacs", Token: "secret\nX: y"}, {URL: "https://pacs", CA: "secret"},
		{URL: "https://pacs", TokenCommand: "/bin/echo token"}, {URL: "https://pacs", TokenCommand: "a", Token: "secret"},
		{URL: "https://pacs", ClientID: "c"}, {URL: "https://pacs", TokenURL: "http://login", ClientID: "c", ClientSecret: "secret"},
	} {
		if err := Check(s); err == nil || strings.Contains(err.Error(), "secret@") {
			t.Errorf("%+v: %v", s, err)
		}
	}
}

func FuzzAnswers(f *testing.F) {
	f.Add([]byte(`[{"0020000D":{"vr":"UI","Value":["1"]}}]`))
	f.Add([]byte("--b\r\n\r\nDICM\r\n--b--\r\n"))
	f.Fuzz(func(t *testing.T, answer []byte) {
		if pause := retryAfter(http.Header{"Retry-After": {string(answer)}}); pause < 0 || pause > retryAfterMax {
			t.Errorf("a pause of %v", pause)
		}
		_, receipt := refusalsIn(answer, nil)
		for _, err := range []error{
			receipt,
			readPlain(bytes.NewReader(answer), func(string, string, io.Reader) error { return nil }),
			readMatches(bytes.NewReader(answer), func(*dicom.Dataset, int) bool { return true }),
			readInstances("multipart/related; boundary=b", bytes.NewReader(answer), func(string, string, io.Reader) error { return nil }),
		} {
			if err != nil && !errors.Is(err, ErrAnswer) {
				t.Errorf("an error of no known kind: %v", err)
			}
		}
	})
}
