package idptest

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// insideNamespace is set in the environment of a test that InNamespace has started.
const insideNamespace = "OSTEON_TEST_IN_NAMESPACE"

// InNamespace reports whether the test runs in network and process namespaces of its own. If not,
// it runs the test again in such namespaces, and the caller must return. It needs root.
func InNamespace(t testing.TB) bool {
	t.Helper()
	if os.Getenv(insideNamespace) != "" {
		run(t, "ip", "link", "set", "lo", "up")
		return true
	}
	t.Setenv(insideNamespace, "1")
	t.Log(run(t, "unshare", "--net", "--pid", "--kill-child", os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$"))
	return false
}

func run(t testing.TB, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(program(t, name), args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", name, err, out)
	}
	return string(out)
}

// SambaPassword is the password of the domain's Administrator. It meets the rules for any account.
const SambaPassword = "Correct horse 7"

// StartSamba starts a domain controller for example.org, with the NetBIOS name HOSP, and returns the
// path of its certificate. Samba's ports are fixed, so the test must run [InNamespace].
func StartSamba(t testing.TB) (caFile string) {
	t.Helper()
	dir := t.TempDir()
	caFile = writeCertificate(t, dir)
	provision := []string{
		"domain", "provision", "--realm=EXAMPLE.ORG", "--domain=HOSP", "--host-name=dc1", "--server-role=dc",
		"--dns-backend=NONE", "--adminpass=" + SambaPassword, "--targetdir=" + dir,
		"--configfile=" + write(t, dir, "smb.conf", nil),
	}
	options := []string{
		"--option=interfaces=127.0.0.1", "--option=bind interfaces only=yes",
		"--option=vfs objects=dfs_samba4 acl_xattr xattr_tdb",
	}
	for name, path := range map[string]string{
		"tls keyfile": "key.pem", "tls certfile": "cert.pem", "tls cafile": "cert.pem",
		"pid directory": ".", "ncalrpc dir": "rpc", "log file": "log",
	} {
		options = append(options, "--option="+name+"="+filepath.Join(dir, path))
	}
	run(t, "samba-tool", append(provision, options...)...)
	var log bytes.Buffer
	cmd := exec.Command(program(t, "samba"), append(options, "--foreground", "--debug-stdout", "--model=single",
		"--option=server services=ldap", "--configfile="+filepath.Join(dir, "etc", "smb.conf"))...)
	cmd.Stdout, cmd.Stderr = &log, &log
	if stop, ended := start(t, cmd); !listens("127.0.0.1:3269", ended) {
		stop()
		t.Fatalf("samba did not start: %s", &log)
	}
	return caFile
}
