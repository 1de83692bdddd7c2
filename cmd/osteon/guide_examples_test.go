//go:build full

package main

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A guideExample is a command that a page shows.
type guideExample struct {
	line     string
	isInline bool // it stands in a sentence or a table
	isDone   bool
}

var (
	guideContinued = regexp.MustCompile(` *\\\n *`)
	guideComment   = regexp.MustCompile(`(^| +)# .*`)
	guideSudo      = regexp.MustCompile(`^sudo (-u osteon )?`)
	guideInline    = regexp.MustCompile("`((?:sudo (?:-u osteon )?)?osteon\\s[^`]+)`")
	guideBlock     = regexp.MustCompile("(?m)^ *```.*\n((?s:.*?))^ *```|^\n((?:    .*\n)+)")
	// A block with such a line is a block of commands, and no output or configuration.
	guideShell = regexp.MustCompile(`(?m)^ *(osteon|sudo|curl|helm|kubectl) `)
)

// findExamples returns the commands in a page's code blocks, and then those in its text.
func findExamples(page string) (found []guideExample) {
	for _, m := range guideBlock.FindAllStringSubmatch(page, -1) {
		block := guideContinued.ReplaceAllString(m[1]+m[2], " ")
		if !guideShell.MatchString(block) {
			continue
		}
		for line := range strings.Lines(block) {
			if line = guideComment.ReplaceAllString(strings.TrimSpace(line), ""); line != "" {
				found = append(found, guideExample{line: guideSudo.ReplaceAllString(line, "")})
			}
		}
	}
	for _, m := range guideInline.FindAllStringSubmatch(page, -1) {
		line := guideSudo.ReplaceAllString(strings.Join(strings.Fields(m[1]), " "), "")
		found = append(found, guideExample{line: line, isInline: true})
	}
	return found
}

var (
	guideServer = regexp.MustCompile(`://([^/\s'"]+)|((?:\b[a-zA-Z][\w.-]*|[\d.]{7,}|\[[\w:]+\]):\d+)`)
	guideName   = regexp.MustCompile(`[\w.@-]+`)
	guideDomain = regexp.MustCompile(`^[^@]+\.(example|org|com|net|local)$`)
	guideQuoted = regexp.MustCompile(`'[^']*'|"[^"$` + "`" + `]*"`)
	// The test runs no other program for a page, and no pipeline.
	guideRunnable = regexp.MustCompile("^(osteon|curl|ssh-keygen) [^|;&$`]*&?$")
)

// foreignHost returns the first host in a command that is not among the test's own addresses.
func foreignHost(line string, own []string) string {
	for _, m := range guideServer.FindAllStringSubmatch(line, -1) {
		if !slices.Contains(own, m[1]+m[2]) {
			return m[1] + m[2]
		}
	}
	for _, name := range guideName.FindAllString(line, -1) {
		ip, err := netip.ParseAddr(name)
		if err == nil && !ip.IsLoopback() || guideDomain.MatchString(name) {
			return name
		}
	}
	return ""
}

func TestGuideExamplesAreFound(t *testing.T) {
	page := "Run `osteon a\nb`.\n\n    sudo -u osteon osteon c \\\n      --d  # why\n    mount e\n\n" +
		"    some output\n\n1. Then:\n\n   ```sh\n   # first\n   curl f\n   ```\n"
	want := []guideExample{
		{line: "osteon c --d"}, {line: "mount e"}, {line: "curl f"}, {line: "osteon a b", isInline: true},
	}
	if got := findExamples(page); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestGuideHostsMustBeMapped(t *testing.T) {
	for line, want := range map[string]string{
		"https://127.0.0.1:1/a --hours 19:00-06:00 1.2.840.1 it@example.org ids.csv": "",

		"--address 127.0.0.1:2": "127.0.0.1:2",
		"--smtp mail:25":        "mail:25",
		"ldaps://dc1/":          "dc1",
		"--from 192.0.2.1":      "192.0.2.1",
		"allow a.example.org":   "a.example.org",
	} {
		if got := foreignHost(line, []string{"127.0.0.1:1"}); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}
