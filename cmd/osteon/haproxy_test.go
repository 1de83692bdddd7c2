//go:build full

package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"osteon/cmd/osteon/devring"
	"osteon/dicomsvc/dicomtest"
)

// haproxy balances connections over servers until the end of the test, each begun with a header of the PROXY protocol, and returns its address. It calls from
// source, and looks whether the servers listen.
func haproxy(t *testing.T, source string, servers ...string) (address string) {
	t.Helper()
	port, err := devring.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	address = fmt.Sprintf("127.0.0.1:%d", port)
	text := "defaults\n mode tcp\n timeout connect 5s\n timeout client 60s\n timeout server 60s\nlisten ring\n bind " + address + "\n source " + source + "\n"
	for i, server := range servers {
		text += fmt.Sprintf(" server n%d %s check inter 10s fastinter 100ms downinter 100ms send-proxy-v2\n", i, server)
	}
	config := filepath.Join(t.TempDir(), "haproxy.cfg")
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	speaks(t, exec.Command("haproxy", "-db", "-f", config))
	return address
}

// behindProxy: AEs that call by way of HAProxy, which holds the ring's virtual address, count with their own, over DIMSE and HTTP; one that no node has among its
// proxies cannot say where a caller is.
func behindProxy(t *testing.T, r *testRing, a, b *served) {
	t.Helper()
	virtual, web := haproxy(t, trustedProxy, a.DIMSE, b.DIMSE), haproxy(t, trustedProxy, a.HTTP, b.HTTP)
	stranger := haproxy(t, "127.0.0.1", a.DIMSE, b.DIMSE)
	store := func(calling, address string) (string, error) {
		host, port, _ := net.SplitHostPort(address)
		out, err := exec.Command(dcmtkPath(t, "storescu"), "-aet", calling, "-aec", "OSTEON", host, port, dicomtest.File(t, "ct-small.dcm")).CombinedOutput()
		return string(out), err
	}
	r.eventually("HAProxy listens", func() bool {
		for _, address := range []string{virtual, web, stranger} {
			conn, err := net.Dial("tcp", address)
			if err != nil {
				return false
			}
			conn.Close()
		}
		return true
	})
	must(t, nil, "ae", "add", "BALANCER", "--from", trustedProxy, "--dir", a.Dir)
	r.eventually("the other node knows it", func() bool { return osteon(t, "ae", "show", "BALANCER", "--dir", b.Dir).code == exitOK })
	for _, tt := range []struct {
		name, calling, address string
		ok                     bool
	}{
		{"by way of HAProxy", "CT1", virtual, true},
		{"under a title that only HAProxy's address may use", "BALANCER", virtual, false},
		{"by way of a proxy that nobody named", "CT1", stranger, false},
	} {
		for range 2 { // one at each node
			if out, err := store(tt.calling, tt.address); (err == nil) != tt.ok {
				t.Errorf("storescu %s: %v\n%s", tt.name, err, out)
			}
		}
	}
	for range 2 {
		if out, err := exec.Command("curl", "-sS", "--interface", "127.0.0.3", "http://"+web+"/dicom-web/studies").CombinedOutput(); err != nil || !strings.Contains(string(out), "a bearer token is required") {
			t.Errorf("curl by way of HAProxy: %v\n%s", err, out)
		}
	}
	for _, s := range []*served{a, b} {
		shown := osteon(t, "ae", "log", "--dir", s.Dir).out
		for _, text := range []string{"BALANCER -> OSTEON  from 127.0.0.1", "a PROXY protocol header", "DICOMweb  from 127.0.0.3"} {
			if !strings.Contains(shown, text) {
				t.Errorf("ae log of %s does not say %q:\n%s", s.ID, text, shown)
			}
		}
	}
}
