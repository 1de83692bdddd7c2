package main

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"osteon/node/config"
)

func TestSetupEditsTheConfiguration(t *testing.T) {
	edit := func(text string, c setupCmd) (string, config.Config, error) {
		path := filepath.Join(t.TempDir(), "osteon.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		f, err := openSetupFile(path)
		if err != nil {
			t.Fatal(err)
		}
		cfg, err := c.configure(f, "/data")
		return string(f.text), cfg, err
	}
	failed, _, _ := edit("", setupCmd{Host: []string{"localhost"}, HL7TLS: "off"})
	usual := "hosts=[a.example] link.advertise=a.example:7400 http.listen=0.0.0.0:8443 http.tls_cert=ring"
	for text, want := range map[string]string{
		"":                                usual,
		"# only a comment\n":              usual,
		"\ufeffhttp:\r\nissuer: 030\r\n":  usual + " issuer=030",
		readPage(t, "deploy/osteon.yaml"): usual + " dimse.tls.cert=ring hl7.tls.cert=ring",
		failed:                            usual + " hl7.tls.listen=off",

		"http: {tls_cert: /c, tls_key: /k}\nlink: {listen: ':7500'}": "http.tls_cert=/c link.advertise=a.example:7500",
		"link: {advertise: '10.9.0.1:7400'}\ndimse: {aet: OLD}":      "link.advertise=10.9.0.1:7400 dimse.aet=NEW",

		"hl7: {listen: off}": "hl7.tls.listen=off dimse.tls.listen=0.0.0.0:2762",

		"proxies: [127.0.0.1]\nhttp: {listen: '127.0.0.1:8104'}": "http.listen=127.0.0.1:8104 http.tls_cert=",
	} {
		got, cfg, err := edit(text, setupCmd{Host: []string{"a.example"}, listenFlags: listenFlags{AET: "NEW"}})
		for pair := range strings.FieldsSeq(want) {
			if setting, value, _ := strings.Cut(pair, "="); err != nil || settingOf(cfg, setting) != value {
				t.Errorf("%q became\n%s(%v), want %s", text, got, err, pair)
			}
		}
	}
	c := setupCmd{Host: []string{"a.example"}}
	if got, _, _ := edit("issuer: NORTH # ask Ann\n", c); !strings.Contains(got, "NORTH # ask Ann") {
		t.Errorf("the admin's comment is lost:\n%s", got)
	}
	if _, _, err := edit("http: &both {}\nshare: *both\n", c); !errors.Is(err, errConfig) {
		t.Errorf("a shared section: got %v, want a refusal", err)
	}
	c.Witness = true
	got, cfg, err := edit(readPage(t, "deploy/osteon.yaml"), c)
	for _, p := range setupPorts[2:] {
		if err != nil || p.protocols(cfg) != nil {
			t.Errorf("a witness opens %s (%v):\n%s", p.setting, err, got)
		}
	}
}

func TestSetupAsksOnlyWhatNoFlagGave(t *testing.T) {
	token := config.Token{Secret: []byte{1}, Addresses: []string{"127.0.0.1:1"}, Site: "south"}.String()
	host := []string{"a.example"}
	for _, c := range []struct {
		flags   setupCmd
		answers []string
		site    string
	}{
		{setupCmd{}, []string{" A.example ", "", ""}, "a"},
		{setupCmd{Host: host}, []string{"", "north"}, "north"},
		{setupCmd{Host: host}, []string{token}, "south"},
		{setupCmd{Host: host, Join: token}, nil, "south"},
		{setupCmd{Host: host, Site: "north"}, nil, "north"},
	} {
		asked := 0
		err := c.flags.ask(func(question string) (string, error) {
			if asked++; asked > len(c.answers) {
				return "", errors.New("needless question: " + question)
			}
			return c.answers[asked-1], nil
		})
		if err = errors.Join(err, c.flags.complete()); err != nil || c.flags.Site != c.site || c.flags.Name != "a" {
			t.Errorf("answers %q: got %+v, %v", c.answers, c.flags, err)
		}
	}
}

func TestSetupKeepsAnEmptyListOfCovers(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "n")
	file := dir + ".yaml"
	if err := os.WriteFile(file, []byte("ca: {covers: []}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	must(t, nil, append(loopbackSetup(t, dir), "--config", file, "--host=127.0.0.1", "--no-start")...)
	if got, err := os.ReadFile(file); !bytes.Contains(got, []byte("covers: []")) {
		t.Errorf("setup widened the CA (%v):\n%s", err, got)
	}
	for covers, want := range map[string]string{"": "", "example.org": "ca.covers to []"} {
		c, cfg := setupCmd{Covers: []string{" None"}}, config.Config{CA: config.CAConfig{Covers: strings.Fields(covers)}}
		if err := c.readFlags(); err != nil || strings.Join(c.differences(cfg, ""), "") != want {
			t.Errorf("none against %q: got %q, %v; want %q", covers, c.differences(cfg, ""), err, want)
		}
	}
}

func TestSetupNamesLaterHostsWithoutAConsole(t *testing.T) {
	var r setupResult
	var out strings.Builder
	r.Addresses.LaterHosts = "b.example"
	if r.writeConsole(&out, config.Config{}); !strings.Contains(out.String(), "does not cover b.example") {
		t.Errorf("setup printed %q", &out)
	}
}

func TestSetupStartsTheService(t *testing.T) {
	var calls []string
	s := systemd{units: t.TempDir(), control: func(_ context.Context, args ...string) (string, error) {
		if args[0] == "is-active" {
			return "failed", errors.New("exit status 3")
		}
		calls = append(calls, strings.Join(args, " "))
		return "", nil
	}}
	for _, dir := range []string{packagedDir, "/srv/100% images"} {
		if l, err := s.start(t.Context(), dir); err != nil || l.ended(t.Context()) == nil {
			t.Errorf("%s: got %v, want a start whose failure is noticed", dir, err)
		}
	}
	const enable = "enable --now osteon.service"
	if want := []string{enable, "daemon-reload", enable}; !slices.Equal(calls, want) {
		t.Errorf("got %q, want %q", calls, want)
	}
	dropIn, _ := os.ReadFile(filepath.Join(s.units, "osteon.service.d", "setup.conf"))
	if !bytes.Contains(dropIn, []byte(`ReadWritePaths="/srv/100%% images"`)) {
		t.Errorf("the service cannot write to its directory:\n%s", dropIn)
	}
}

// loopbackSetup returns the arguments that set up a node in dir, with only its link open.
func loopbackSetup(t *testing.T, dir string) []string {
	return []string{"setup", "--dir", dir, "--link", freeAddress(t), "--plain-key",
		"--http=off", "--dimse=off", "--dimse-tls=off", "--hl7=off", "--hl7-tls=off"}
}

func TestSetupHarmsNothing(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "n")
	file := dir + ".yaml"
	base := append(loopbackSetup(t, dir), "--config", file, "--host=127.0.0.1", "--site=a", "--no-start")
	want := func(code int, text string, args ...string) {
		t.Helper()
		var out bytes.Buffer
		if got := run(slices.Concat(base, args), &out, &out); got != code || !strings.Contains(out.String(), text) {
			t.Fatalf("%q: exit code %d, want %d and %q:\n%s", args, got, code, text, &out)
		}
	}
	taken, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	_, port, _ := net.SplitHostPort(taken.LocalAddr().String())
	want(exitFailed, "UDP port "+port+" (other nodes) is in use", "--link", taken.LocalAddr().String())
	want(exitUsage, "--join is empty", "--join=")
	want(exitUsage, "without https://", "--host=https://pacs")
	if _, err := os.Stat(file); err == nil {
		t.Error("a refused setup wrote the configuration")
	}

	const own = "issuer: NORTH\n"
	shards := filepath.Join(dir, "shards")
	if err := errors.Join(os.WriteFile(file, []byte(own), 0o600), os.MkdirAll(shards, 0o700)); err != nil {
		t.Fatal(err)
	}
	want(exitUsage, "shards already exists")
	if got, _ := os.ReadFile(file); string(got) != own {
		t.Errorf("the configuration of a damaged node has changed:\n%s", got)
	}
	os.Remove(shards)

	want(exitOK, "osteon serve --config "+file)
	if got, err := os.ReadFile(file + ".bak"); string(got) != own {
		t.Errorf("the copy of the admin's file: %q, %v", got, err)
	}
	before, _ := os.ReadFile(file)
	os.Remove(file + ringMarkSuffix) // init and join leave no mark
	want(exitOK, "was already set up")
	want(exitUsage, "To set hosts", "--host=localhost")
	want(exitUsage, "To set dir", "--dir", dir+"2")
	want(exitUsage, "cannot change its name, site", "--site=b")
	want(exitUsage, "another ring", "--join", config.Token{Addresses: []string{taken.LocalAddr().String()}}.String())
	if err := os.Rename(dir, dir+".unmounted"); err != nil {
		t.Fatal(err)
	}
	want(exitUsage, "Mount its volume")
	os.Remove(file + ringMarkSuffix) // a reinstalled machine gets back only its configuration
	want(exitUsage, "Mount its volume")
	if after, _ := os.ReadFile(file); !bytes.Equal(before, after) {
		t.Errorf("the configuration has changed:\n%s", after)
	}

	// After a purge and a new installation, the data is there and the configuration is the packaged one.
	packaged := []byte(readPage(t, "deploy/osteon.yaml"))
	if err := errors.Join(os.Rename(dir+".unmounted", dir), os.WriteFile(file, packaged, 0o600)); err != nil {
		t.Fatal(err)
	}
	want(exitUsage, "cannot change its name, site", "--site=b")
	want(exitOK, "has a new configuration")
	want(exitOK, "was already set up")
	want(exitUsage, "To set hosts", "--host=localhost")
}

func TestSetupRunsNoNodeAsTheWrongUser(t *testing.T) {
	dir := t.TempDir()
	installed := filepath.Join(dir, "installed.yaml")
	if err := errors.Join(os.WriteFile(installed, nil, 0o600), os.WriteFile(dir+"/node", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, isRoot := range []bool{true, false} {
		g := Globals{Dir: dir, installed: installed}
		if err := g.chooseSetupFile(isRoot); (err != nil) != isRoot {
			t.Errorf("--dir beside the package, root %t: got %v", isRoot, err)
		}
	}
	other := machine{user: &syscall.Credential{Uid: uint32(os.Geteuid() + 1)}}
	if err := other.checkOwner(dir); err == nil {
		t.Error("setup would start the node of another user")
	}
}
