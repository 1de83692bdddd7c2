package node

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"osteon/dicomsvc/access"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/health"
	"osteon/raft/catalog"
)

// askHTTP sends a request to the node's HTTP listener, and returns the status and the body.
func askHTTP(t *testing.T, n *running, method, path string, header ...string) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.servers.HTTPAddress()+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Close = true
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(body)
}

func accessHealth(t *testing.T, n *running, check string) health.Health {
	for _, f := range n.health.Doctor(t.Context()).Findings {
		if f.Check == check {
			return f.Health
		}
	}
	return ""
}

func TestOnlyATrialAdmitsCallersWithoutAName(t *testing.T) {
	t.Parallel()
	n, _ := registryNode(t, func(c *config.Config) { c.HTTP.Trial, c.HTTP.Auth, c.Promiscuous = false, new(false), new(true) })
	for _, request := range []string{"GET /dicom-web/studies", "GET /changes", "GET /fhir/Patient", "GET /admin/v1/corrections", "DELETE /dicom-web/studies/1.2?force=true"} {
		method, path, _ := strings.Cut(request, " ")
		if status, _ := askHTTP(t, n, method, path); status != http.StatusUnauthorized {
			t.Errorf("%s gives %d", request, status)
		}
	}
	for _, path := range []string{"/healthz", "/readyz", "/metrics"} {
		if status, _ := askHTTP(t, n, "GET", path); status != http.StatusOK {
			t.Errorf("%s gives %d", path, status)
		}
	}
	for act, want := range map[access.Action]bool{access.Store: true, access.Query: false, access.Retrieve: false, access.Worklist: false} {
		if n.registry.Allow(catalog.Principal{Kind: catalog.PrincipalAE, Name: "STRANGER"}, act) != want {
			t.Errorf("an unregistered AE may %v: %v", act, !want)
		}
	}
}

func TestTheDoctorNamesADeviceWithEveryService(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(c *config.Config) { c.HTTP.Trial = false })
	for title, services := range map[string][]string{"NEW": nil, "OLD": config.ServiceNames(catalog.AllServices)} {
		if _, err := client.AddAE(t.Context(), admin.AEAdd{AE: config.AE{Title: title, Services: services}}); err != nil {
			t.Fatal(err)
		}
	}
	if !slices.ContainsFunc(n.health.Doctor(t.Context()).Findings, func(f health.Finding) bool {
		return f.Check == "device rights" && strings.HasSuffix(f.Found, ": OLD")
	}) {
		t.Error("no finding names OLD alone")
	}
}
