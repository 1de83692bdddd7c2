//go:build full && long && linux

package main

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// tangRecipe returns the block of docs/guide/root-key.md that contains a text.
func (l *lab) tangRecipe(text string) string {
	page, err := os.ReadFile("../../docs/guide/root-key.md")
	l.check(err)
	for _, block := range regexp.MustCompile(`(?m)(^ {7}.*\n)+`).FindAllString(string(page), -1) {
		if strings.Contains(block, text) {
			return regexp.MustCompile(`(?m)^ {7}`).ReplaceAllString(block, "")
		}
	}
	l.t.Fatalf("the manual has no block with %q", text)
	return ""
}

// bindToTang makes a secret for the Tang servers of the other guests, and moves the root key to it.
func (g *guest) bindToTang(file string) {
	l := g.lab
	words := []string{"secret1.jwe", file}
	for i, server := range slices.DeleteFunc(slices.Clone(l.guests), func(other *guest) bool { return other == g }) {
		words = append(words, fmt.Sprintf("TANG-%c", 'B'+i), server.line.address,
			fmt.Sprintf("THUMBPRINT-%c", 'B'+i), server.run("tang-show-keys"))
	}
	g.run("%s", strings.NewReplacer(words...).Replace(l.tangRecipe("clevis encrypt")))
	log := g.watchLog()
	g.run("sed -i '/^root_key:/,$d' %[1]s; cat >>%[1]s <<'END'\n%[2]sEND\nsync; systemctl restart osteon",
		labConfig, l.tangRecipe("clevis decrypt </etc/osteon/"+file))
	l.until("the root key has moved", func() (any, bool) { return log(), strings.Contains(log(), "root key moved") })
	l.awaitWhole()
}

// wantLocked wants a node to take no image, and to name the Tang servers that do not help it.
func (g *guest) wantLocked(servers ...*guest) {
	l := g.lab
	l.t.Helper()
	l.until(g.ID+" says why it is locked", func() (any, bool) {
		said, err := g.try("osteon status")
		return said, err != nil && strings.Contains(said, "does not unlock root.key") &&
			!slices.ContainsFunc(servers, func(s *guest) bool { return !strings.Contains(said, s.line.address) })
	})
	l.t.Log(g.run("osteon status || test $? = 4"))
	if conn, err := g.connect(":11112"); err == nil {
		conn.Close()
		l.t.Errorf("%s is locked, but its DICOM port is open", g.ID)
	}
}

// Each guest runs a Tang server, and its node needs the server of one other site.
func labTang(l *lab, north, south, east *guest) {
	l.each(func(g *guest) { g.run("tang-show-keys; sync") })
	l.each(func(g *guest) { g.bindToTang("secret1.jwe") })

	// All sites lose power. The first to return is like a stolen machine: only its own Tang server
	// answers, and its packets to the others vanish.
	cutPower(l.guests...)
	north.line.deafen(south.line, east.line)
	south.line.deafen(north.line)
	east.line.deafen(north.line, south.line)
	boot(north)
	north.run("tang-show-keys")
	north.wantLocked(south, east)

	// The second site boots while the third is silent. Both nodes unlock without help.
	l.lan.heal()
	east.line.deafen(north.line, south.line)
	boot(south)
	l.awaitReady(south.testNode)
	l.awaitReady(north.testNode)
	l.store(south)

	// All sites return in the same moment.
	l.lan.heal()
	cutPower(l.guests...)
	boot(l.guests...)
	l.awaitWhole()

	// After the manual's steps for a theft, an old secret is useless, even on the network.
	l.each(func(g *guest) { g.run("%s", l.tangRecipe("tangd-rotate-keys")) })
	l.each(func(g *guest) { g.bindToTang("secret2.jwe") })
	l.each(func(g *guest) { g.run("%s", l.tangRecipe("old-tang")) })
	if said, err := north.try("clevis decrypt </etc/osteon/secret1.jwe"); err == nil || !strings.Contains(said, "server") {
		l.t.Errorf("got %q and %v, want the servers to refuse the old secret", said, err)
	}
	l.each(func(g *guest) { g.run("sed -i '/previous:/,$d' %s; systemctl restart osteon", labConfig) })
}
