//go:build full

package main

import (
	"crypto"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"osteon/cmd/osteon/devring"
	"osteon/dicomsvc/dicomtest"
	"osteon/node/admin"
)

// authority makes certificates with openssl, as an admin would.
type authority struct {
	t   *testing.T
	dir string
}

func (a authority) file(name string) string { return filepath.Join(a.dir, name) }

func (a authority) openssl(args ...string) {
	a.t.Helper()
	if out, err := exec.Command("openssl", args...).CombinedOutput(); err != nil {
		a.t.Fatalf("openssl %v: %v\n%s", args, err, out)
	}
}

// ca makes name.pem and name.key of a CA.
func (a authority) ca(name string) {
	a.t.Helper()
	a.openssl("req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN="+name, "-keyout", a.file(name+".key"), "-out", a.file(name+".pem"))
}

// issue makes name.pem and name.key, signed by a CA, without a Subject Alternative Name unless san is one.
func (a authority) issue(ca, name, san string) {
	a.t.Helper()
	a.openssl("req", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN="+name, "-keyout", a.file(name+".key"), "-out", a.file(name+".csr"))
	args := []string{"x509", "-req", "-in", a.file(name + ".csr"), "-CA", a.file(ca + ".pem"), "-CAkey", a.file(ca + ".key"), "-CAcreateserial", "-days", "1", "-out", a.file(name + ".pem")}
	if san != "" {
		if err := os.WriteFile(a.file("san"), []byte("subjectAltName="+san), 0o600); err != nil {
			a.t.Fatal(err)
		}
		args = append(args, "-extfile", a.file("san"))
	}
	a.openssl(args...)
}

// options are those of DCMTK for a certificate.
func (a authority) options(name string) []string {
	return []string{"+tls", a.file(name + ".key"), a.file(name + ".pem"), "+cf", a.file("hospital.pem")}
}

// pair reads name.pem and name.key.
func (a authority) pair(name string) tls.Certificate {
	a.t.Helper()
	pair, err := tls.LoadX509KeyPair(a.file(name+".pem"), a.file(name+".key"))
	if err != nil {
		a.t.Fatal(err)
	}
	return pair
}

// webToken makes a file with a JSON Web Token for the user jane, signed by name.key.
func (a authority) webToken(name string) (path string) {
	a.t.Helper()
	encode := base64.RawURLEncoding.EncodeToString
	word := encode([]byte(`{"alg":"RS256"}`)) + "." + encode(fmt.Appendf(nil, `{"iss":"idp","aud":"osteon","sub":"jane","exp":%d}`, time.Now().Add(time.Hour).Unix()))
	digest := sha256.Sum256([]byte(word))
	signature, err := a.pair(name).PrivateKey.(crypto.Signer).Sign(nil, digest[:], crypto.SHA256)
	if err != nil {
		a.t.Fatal(err)
	}
	path = a.file(name + ".jwt")
	if err := os.WriteFile(path, []byte(word+"."+encode(signature)), 0o600); err != nil {
		a.t.Fatal(err)
	}
	return path
}

// securePair starts a ring of two nodes that speak DICOM and DICOMweb over TLS, the latter to pages of an origin too, and returns their ports for DICOM over TLS.
func securePair(t *testing.T, keys authority, origin string) (r *testRing, nodes [2]*served, ports [2]string) {
	t.Helper()
	r = &testRing{t: t, dir: keys.dir}
	for i, id := range []string{"a1", "b1"} {
		s := newServed(t, keys.dir, id, id[:1])
		port, err := devring.FreePort()
		if err != nil {
			t.Fatal(err)
		}
		ports[i] = fmt.Sprint(port)
		s.config = keys.file(id + ".yaml")
		cert, key := keys.file("osteon.pem"), keys.file("osteon.key")
		text := fmt.Sprintf("promiscuous: false\ndimse: {tls: {listen: '127.0.0.1:%d', cert: %s, key: %s}, users: {jwt_keys: %s, jwt_issuer: idp, jwt_audience: osteon}}\nhttp: {auth: true, tls_cert: %s, tls_key: %s, origins: ['%s']}\n", port, cert, key, keys.file("idp.pem"), cert, key, origin)
		if err := os.WriteFile(s.config, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		nodes[i] = s
	}
	a, b := nodes[0], nodes[1]
	must(t, nil, append([]string{"init", "--name", "a1", "--site", "a"}, a.flags()...)...)
	a.serve(t)
	r.eventually("a1 is ready", func() bool { return osteon(t, "status", "--dir", a.Dir).code == exitOK && a.readyOverTLS(keys) })
	must(t, nil, append([]string{"join", newToken(t, &a.testNode), "--name", "b1", "--site", "b"}, b.flags()...)...)
	b.serve(t)
	r.eventually("b1 is ready", func() bool { return b.readyOverTLS(keys) })
	return r, nodes, ports
}

// readyOverTLS asks /readyz with the CA's certificate.
func (s *served) readyOverTLS(keys authority) bool {
	pem, _ := os.ReadFile(keys.file("hospital.pem"))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	client := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}}
	response, err := client.Get("https://" + s.HTTP + "/readyz")
	if err != nil {
		return false
	}
	defer response.Body.Close()
	io.Copy(io.Discard, response.Body)
	return response.StatusCode == http.StatusOK
}

// TestDICOMOverTLS: with DCMTK's certificates and ciphers an AE stores at one node of a ring, is sent what it stored by the other, over TLS too, and is
// refused with another AE's certificate, without one, and in plain; a renewed certificate counts without a restart; openssl finds no old version.
// DICOMweb is served over every version of HTTP.
// Behaviours 15, 16, 66.
func TestDICOMOverTLS(t *testing.T) {
	t.Parallel()
	keys := authority{t: t, dir: t.TempDir()}
	keys.ca("hospital")
	keys.ca("other")
	keys.issue("hospital", "osteon", "IP:127.0.0.1")
	keys.issue("hospital", "ct1", "")
	keys.issue("hospital", "mr1", "")
	keys.issue("other", "stranger", "")
	keys.issue("hospital", "idp", "")
	site := newWebSite(t)
	r, nodes, ports := securePair(t, keys, site.URL)
	a, b := nodes[0], nodes[1]

	run := func(program string, args ...string) (string, error) {
		cmd := exec.Command(dcmtkPath(t, program), args...)
		cmd.Env = append(os.Environ(), "TCP_NODELAY=1")
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	peer := secureStorescp(t, keys, "ct1")
	must(t, nil, "ca", "add", "hospital", keys.file("hospital.pem"), "--dir", a.Dir)
	must(t, nil, "ae", "add", "CT1", "--address", peer, "--ca", "hospital", "--certificate-name", "ct1", "--tls-required", "--tls-dial", "--dir", a.Dir)
	r.eventually("the other node knows the AE", func() bool { return osteon(t, "ae", "show", "CT1", "--dir", b.Dir).code == exitOK })
	if test := osteon(t, "ae", "test", "CT1", "--dir", b.Dir); test.code != exitOK {
		t.Errorf("ae test: %s%s", test.out, test.err)
	}

	sample := dicomtest.File(t, "ct-small.dcm")
	store := func(port string, options ...string) (string, error) {
		return run("storescu", append(options, "-aet", "CT1", "-aec", "OSTEON", "127.0.0.1", port, sample)...)
	}
	if out, err := store(ports[0], keys.options("ct1")...); err != nil {
		t.Fatalf("storescu over TLS: %v\n%s", err, out)
	}
	if out, err := store(ports[1], append(keys.options("ct1"), "+px")...); err != nil {
		t.Errorf("storescu with the BCP 195 profile: %v\n%s", err, out)
	}
	var list []admin.StudyLine
	r.eventually("the study is at the other node", func() bool {
		must(t, &list, "study", "list", "--dir", b.Dir)
		return len(list) == 1
	})
	// DCMTK's movescu speaks no TLS: a viewer that need not asks in plain for a C-MOVE to one that is called over it.
	must(t, nil, "ae", "add", "VIEWER", "--from", "127.0.0.1", "--allow", "query,retrieve", "--dir", b.Dir)
	host, port, _ := net.SplitHostPort(b.DIMSE)
	if out, err := run("movescu", "-S", "-aet", "VIEWER", "-aec", "OSTEON", "-aem", "CT1", "-k", "QueryRetrieveLevel=STUDY",
		"-k", "StudyInstanceUID="+list[0].Study, host, port); err != nil {
		t.Errorf("movescu to a destination over TLS: %v\n%s", err, out)
	}
	if files, _ := os.ReadDir(keys.file("received")); len(files) != 1 {
		t.Errorf("%d files arrived over TLS, want 1", len(files))
	}

	_, plain, _ := net.SplitHostPort(a.DIMSE)
	for _, tt := range []struct {
		name, port string
		options    []string
		says       string
	}{
		{"another AE's certificate", ports[0], keys.options("mr1"), "names none of ct1"},
		{"another CA's", ports[0], append(keys.options("stranger"), "+cf", keys.file("other.pem")), "neither pinned nor signed"},
		{"none", ports[0], []string{"+tla", "-ic"}, ""},
		{"plain", plain, nil, "over TLS only"},
		{"the ciphers of the retired AES profile", ports[0], append(keys.options("ct1"), "+pa"), "no cipher suite"},
	} {
		if out, err := store(tt.port, tt.options...); err == nil {
			t.Errorf("%s: stored\n%s", tt.name, out)
		}
		r.eventually("ae log says "+tt.says, func() bool { return strings.Contains(osteon(t, "ae", "log", "--dir", a.Dir).out, tt.says) })
	}
	for _, version := range []string{"-tls1", "-tls1_1"} {
		cmd := exec.Command("openssl", "s_client", version, "-cipher", "ALL:@SECLEVEL=0", "-connect", "127.0.0.1:"+ports[0])
		if out, err := cmd.CombinedOutput(); err == nil {
			t.Errorf("openssl %s: connected\n%s", version, out)
		}
	}

	// A user proves himself by a token of the ring, and may do what its role says.
	for _, tt := range []struct {
		role string
		ok   bool
	}{{"store", true}, {"read", false}} {
		var made admin.NewHTTPToken
		must(t, &made, "token", "create", "--http", "--name", tt.role+"er", "--role", tt.role, "--dir", a.Dir)
		out, err := store(ports[0], append(keys.options("ct1"), "-usr", made.Name, "-pwd", made.Token, "-rsp")...)
		if (err == nil) != tt.ok {
			t.Errorf("storescu in the name of somebody with role %s: %v\n%s", tt.role, err, out)
		}
		if out, err := store(ports[0], append(keys.options("ct1"), "-usr", made.Name, "-pwd", "wrong")...); err == nil {
			t.Errorf("storescu with a wrong passcode:\n%s", out)
		}
	}

	// Or by what others say of him, if that can be checked here.
	nonsense := keys.file("nonsense")
	if err := os.WriteFile(nonsense, []byte("nonsense"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		option, value string
		ok            bool
	}{
		{"-usr", "jane", true}, {"--jwt", keys.webToken("idp"), true}, {"--jwt", keys.webToken("stranger"), false}, {"--saml", nonsense, false}, {"--kerberos", nonsense, false},
	} {
		if out, err := store(ports[1], append(keys.options("ct1"), tt.option, tt.value, "-rsp")...); (err == nil) != tt.ok || err != nil && !strings.Contains(out, "Rejected Permanent") {
			t.Errorf("storescu %s %s: %v\n%s", tt.option, tt.value, err, out)
		}
	}

	webVersions(t, r, keys, nodes, site)

	// Renewed by another key, at both nodes; nobody starts anything again.
	keys.issue("hospital", "osteon", "IP:127.0.0.1,DNS:renewed")
	r.eventually("the renewed certificate is shown", func() bool {
		conn, err := tls.Dial("tcp", "127.0.0.1:"+ports[1], &tls.Config{InsecureSkipVerify: true})
		if err != nil {
			return false
		}
		defer conn.Close()
		return len(conn.ConnectionState().PeerCertificates[0].DNSNames) == 1
	})
	if out, err := store(ports[1], keys.options("ct1")...); err != nil {
		t.Errorf("storescu after the renewal: %v\n%s", err, out)
	}
}

// secureStorescp runs DCMTK's storescp over TLS with a certificate; what it gets is in received.
func secureStorescp(t *testing.T, keys authority, name string, options ...string) (address string) {
	t.Helper()
	port, err := devring.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(keys.file("received"), 0o700); err != nil {
		t.Fatal(err)
	}
	args := append(keys.options(name), "--accept-all", "--aetitle", "CT1", "--output-directory", keys.file("received"), fmt.Sprint(port))
	speaks(t, exec.Command(dcmtkPath(t, "storescp"), append(options, args...)...))
	return fmt.Sprintf("127.0.0.1:%d", port)
}
