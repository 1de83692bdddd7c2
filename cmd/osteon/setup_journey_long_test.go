//go:build full && long && linux

package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"
)

var journeyPackage = flag.String("journey.package", "", "the Debian package, as a path within the repository")

const journeyHosts = `127.0.0.1 localhost
10.78.0.1 north.hospital.test
10.78.0.2 south.hospital.test
10.78.0.3 east.hospital.test
10.78.0.4 desk.hospital.test`

// TestJourney does what docs/guide/first-ring.md says, on three machines and a desk with a round
// trip of 25 ms between them. No systemd runs on these machines.
func TestJourney(t *testing.T) {
	if *journeyPackage == "" {
		t.Skip("run make journey")
	}
	needNamespaces(t)
	network := &wan{oneWay: 25 * time.Millisecond / 2}
	var machines []*testMachine
	for i := range 4 {
		m := bootMachine(t, network.attach(t, fmt.Sprintf("10.78.0.%d", i+1)))
		m.run("dpkg --no-triggers -i /src/%s; echo '%s' >/etc/hosts", *journeyPackage, journeyHosts)
		machines = append(machines, m)
	}
	north, south, east, desk := machines[0], machines[1], machines[2], machines[3]
	trust := func(from *testMachine) {
		desk.run(`echo '%s' >/run/ca.crt; db=$HOME/.pki/nssdb; rm -rf $db; mkdir -p $db
			certutil -d sql:$db -N --empty-password
			certutil -d sql:$db -A -t C,, -n osteon -i /run/ca.crt`, from.run("osteon ca export"))
	}
	const browse = "node /src/node/console/test/journey.js"

	said := north.run("osteon setup --host north.hospital.test --site north --plain-key --ca-covers hospital.test")
	north.run(`test -z "$(find /var/lib/osteon ! -user osteon -o -name recovery.key)"`)
	trust(north)
	var page struct {
		Lines                      []string
		Title, Host, Port, TLSPort string
	}
	invitation := regexp.MustCompile(`https://\S+#\S+`).FindString(said)
	if err := json.Unmarshal([]byte(desk.run("%s checklist '%s'", browse, invitation)), &page); err != nil {
		t.Fatal(err)
	}

	// A firewall is in the way at first.
	east.run(`nft 'add table inet wall; add chain inet wall in { type filter hook input priority 0; };
		add rule inet wall in udp sport 7400 drop; add rule inet wall in tcp sport 7400 drop'`)
	if out, err := east.try(strings.TrimPrefix(page.Lines[1], "sudo ") + " --plain-key"); err == nil || !strings.Contains(out, "neither UDP nor TCP") {
		t.Errorf("got %v, want the blocked protocol to be named:\n%s", err, out)
	}
	east.run("nft delete table inet wall")
	for i, m := range []*testMachine{south, east} {
		m.run("%s --plain-key", strings.TrimPrefix(page.Lines[i], "sudo "))
	}
	north.run("osteon setup --host north.hospital.test --site north | grep 'already set up'")
	// The CA file of the first node covers the later ones.
	desk.run("%s sign-in https://east.hospital.test:8443", browse)

	send := fmt.Sprintf("storescu -aet CT1 -aec %s %s", page.Title, page.Host)
	const sample = "/src/testdata/samples/ct-small.dcm"
	desk.run("%s %s %s", send, page.Port, sample)

	// The desk's CA file outlasts a key rotation.
	const caKey = "osteon ca export | openssl x509 -noout -pubkey"
	north.run("%s >/run/old; osteon key rotate --reason drill", caKey)
	north.await(3*time.Minute, caKey+" >/run/new; ! cmp /run/old /run/new")
	desk.run("%s %s %s +tla +cf /run/ca.crt", send, page.TLSPort, sample)
	desk.run("openssl s_client -brief -verify_return_error -CAfile /run/ca.crt -verify_hostname %[1]s %[1]s:2576", page.Host)
	desk.run("%s sign-in https://north.hospital.test:8443", browse)

	desk.run("/usr/bin/python3 -u -m aiosmtpd -n -l 10.78.0.4:25 >/run/mail 2>&1 &")
	desk.await(time.Minute, "ss -ltn | grep 10.78.0.4:25")
	north.run("osteon alert add it --smtp desk.hospital.test:25 --from pacs@hospital.test --to it@hospital.test")
	north.run("osteon status")
	north.powerOff()
	killed := time.Now()
	desk.await(3*time.Minute, "grep -i '^Subject:.*site north' /run/mail")
	t.Logf("the mail came after %s", time.Since(killed).Round(time.Second))
	desk.run("cat /run/mail")
	south.run("osteon export --all --out /run/images; find /run/images -type f | grep .")
}
