//go:build full

package node

import (
	"os/exec"
	"strings"
	"testing"

	"osteon/node/config"
)

// An attacker who blocks TLS 1.3 makes the client retry with TLS 1.2 and say so (RFC 7507).
// The node refuses that retry. Go's TLS client cannot send the signal, so OpenSSL does.
func TestB27DowngradeIsRefused(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Fatalf("openssl is needed (apt-get install openssl): %v", err)
	}
	s := newSecuredNode(t, func(*config.Config) {})
	modern := s.servers.TLSAddresses()[0]
	out, err := exec.Command("openssl", "s_client", "-connect", modern, "-tls1_2", "-fallback_scsv").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "inappropriate fallback") {
		t.Errorf("a downgrade to TLS 1.2: %v\n%s", err, out)
	}
	s.refusedWith("downgrade", "inappropriate protocol fallback")
}
