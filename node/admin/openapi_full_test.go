//go:build full

package admin

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// lintRules makes each of Redocly's recommended rules an error, with two exceptions. A route that
// only redirects has no 2xx answer. And http.ServeMux prefers a fixed segment to a parameter, and
// refuses paths that are still ambiguous.
const lintRules = `extends: [recommended-strict]
rules:
  operation-2xx-response: off
  no-ambiguous-paths: off
`

func TestOpenAPIDocumentPassesRedocly(t *testing.T) {
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	redocly := filepath.Join(cache, "osteon-test-clients", "node_modules", ".bin", "redocly")
	if _, err := os.Stat(redocly); err != nil {
		t.Fatalf("redocly is not installed; run .ci/deps: %v", err)
	}
	document, err := openAPIDocument(table(handlers{}))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, text := range map[string][]byte{"openapi.json": document, "redocly.yaml": []byte(lintRules)} {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	lint := exec.CommandContext(t.Context(), redocly, "lint", "--format", "stylish", "openapi.json")
	lint.Dir, lint.Env = dir, append(os.Environ(), "REDOCLY_TELEMETRY=off", "REDOCLY_SUPPRESS_UPDATE_NOTICE=true")
	if out, err := lint.CombinedOutput(); err != nil {
		t.Errorf("redocly lint: %v\n%s", err, out)
	}
}
