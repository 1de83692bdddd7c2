package node

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/node/admin"
	"osteon/node/config"
)

// Following the Link headers yields each study once, with and without a filter.
func TestAPIPagesThroughStudies(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(*config.Config) {})
	var want []string
	for i := 1; i <= 5; i++ {
		d, uid := object(i), fmt.Sprintf("2.25.%d", i)
		d.SetStrings(dicom.StudyInstanceUID, uid)
		d.SetStrings(dicom.SeriesInstanceUID, uid+".1")
		data, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
		if err == nil {
			_, err = n.Archive().Put(t.Context(), ingest.PutRequest{TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(data)})
		}
		if err != nil {
			t.Fatal(err)
		}
		want = append(want, uid)
	}
	await(t, "the catalog has every study", func() bool {
		uids, err := n.Catalog().StudiesAfter(t.Context(), "", 10)
		return err == nil && len(uids) == len(want)
	})
	token, err := client.CreateHTTPToken(t.Context(), admin.HTTPTokenRequest{Name: "script", Roles: []string{"admin"}})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range [][3]string{
		{"GET", "/api/v1/studies?page-size=2"},
		{"GET", "/api/v1/studies?limit=2"},
		{"GET", "/api/v1/studies-after?page-size=2"},
		{"POST", "/api/v1/search/studies", `{"limit": 2, "patient": "*"}`},
	} {
		var got []string
		pages := 0
		for next := c[1]; next != "" && pages < 10; pages++ {
			request, _ := http.NewRequestWithContext(t.Context(), c[0], "http://"+n.servers.HTTPAddress()+next, strings.NewReader(c[2]))
			request.Header.Set("Authorization", "Bearer "+token.Token)
			request.Close = true
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			var body json.RawMessage
			err = json.NewDecoder(response.Body).Decode(&body)
			response.Body.Close()
			if err != nil || response.StatusCode != http.StatusOK {
				t.Fatalf("%s: %s, %s, %v", next, response.Status, body, err)
			}
			got = append(got, studyUID.FindAllString(string(body), -1)...)
			next, _, _ = strings.Cut(strings.TrimPrefix(response.Header.Get("Link"), "<"), ">")
		}
		if slices.Sort(got); pages != 3 || !slices.Equal(got, want) {
			t.Errorf("%s: %d pages with %q, want 3 with %q", c[1], pages, got, want)
		}
	}
}

var studyUID = regexp.MustCompile(`2\.25\.\d+`)
