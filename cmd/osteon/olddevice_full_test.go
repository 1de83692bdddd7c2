//go:build full

package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"osteon/cmd/osteon/devring"
	"osteon/dicomsvc/dicomtest"
	"osteon/node/admin"
)

// A person stores with a password over TLS, and a device with the retired AES profile receives the study.
func TestAPersonStoresAndAnOldDeviceReceives(t *testing.T) {
	t.Parallel()
	keys := authority{t: t, dir: t.TempDir()}
	keys.ca("hospital")
	keys.issue("hospital", "osteon", "IP:127.0.0.1")
	keys.issue("hospital", "ct1", "")
	port, err := devring.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	r, s, secure := &testRing{t: t, dir: keys.dir}, newServed(t, keys.dir, "a1", "a"), fmt.Sprintf("127.0.0.1:%d", port)
	s.config = keys.file("a1.yaml")
	for path, text := range map[string]string{
		s.config:              fmt.Sprintf("dimse: {tls: {listen: '%s', cert: %s, key: %s}}\n", secure, keys.file("osteon.pem"), keys.file("osteon.key")),
		keys.file("password"): "correct horse",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	must(t, nil, append([]string{"init", "--name", "a1", "--site", "a"}, s.flags()...)...)
	s.serve(t)
	at := func(args ...string) []string { return append(args, "--dir", s.Dir) }
	r.eventually("a1 is ready", func() bool { return osteon(t, at("status")...).code == exitOK })
	must(t, nil, at("ca", "add", "hospital", keys.file("hospital.pem"))...)
	must(t, nil, at("ae", "add", "CT1", "--address", secureStorescp(t, keys, "ct1", "+pa"), "--ca", "hospital", "--tls-dial", "--user-required", "--allow", "store,query,retrieve")...)
	for _, user := range []string{"rita --role clinician", "tom --role clinician --totp"} {
		must(t, nil, at(strings.Fields("user add "+user+" --password-file "+keys.file("password"))...)...)
	}

	dcmtk := func(program, address string, options []string, files ...string) (string, error) {
		host, port, _ := net.SplitHostPort(address)
		out, err := exec.Command(dcmtkPath(t, program), append(append(options, "-aec", "OSTEON", host, port), files...)...).CombinedOutput()
		return string(out), err
	}
	store := func(address, user, password string) (string, error) {
		options := []string{"-aet", "CT1", "-usr", user, "-pwd", password, "-rsp"}
		if address == secure {
			options = append(options, keys.options("ct1")...)
		}
		return dcmtk("storescu", address, options, dicomtest.File(t, "ct-small.dcm"))
	}
	var rejection string
	for _, tt := range []struct{ address, user, password, why string }{
		{secure, "rita", "wrong", "rita was refused: the password is wrong"},
		{secure, "nobody", "correct horse", "no user has this name"},
		{secure, "tom", "correct horse", "second factor"},
		{s.DIMSE, "rita", "correct horse", "only over TLS"},
	} {
		out, err := store(tt.address, tt.user, tt.password)
		if rejection == "" {
			rejection = out
		}
		if err == nil || out != rejection {
			t.Errorf("%+v: %v\n%s\nwant the same rejection as the first:\n%s", tt, err, out, rejection)
		}
		r.eventually("ae log says "+tt.why, func() bool { return strings.Contains(osteon(t, at("ae", "log")...).out, tt.why) })
	}
	if out, err := store(secure, "rita", "correct horse"); err != nil {
		t.Fatalf("storescu with a password: %v\n%s", err, out)
	}
	r.eventually("the audit log names the person", func() bool {
		return strings.Contains(osteon(t, at("audit", "list", "--user", "rita")...).out, "CT1 for rita")
	})

	r.eventually("ae test gives the remedy", func() bool {
		test := osteon(t, at("ae", "test", "CT1")...)
		return strings.Contains(test.out+test.err, "osteon ae set CT1 --tls-ciphers legacy")
	})
	must(t, nil, at("ae", "set", "CT1", "--tls-ciphers", "legacy")...)
	must(t, nil, at("ae", "test", "CT1")...)
	var list []admin.StudyLine
	r.eventually("the study is listed", func() bool {
		must(t, &list, at("study", "list")...)
		return len(list) == 1
	})
	out, err := dcmtk("movescu", s.DIMSE, []string{"-S", "-aem", "CT1", "-k", "QueryRetrieveLevel=STUDY", "-k", "StudyInstanceUID=" + list[0].Study})
	if files, _ := os.ReadDir(keys.file("received")); err != nil || len(files) != 1 {
		t.Errorf("movescu: %d files, %v\n%s", len(files), err, out)
	}
}
