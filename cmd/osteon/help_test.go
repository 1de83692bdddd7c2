package main

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/alecthomas/kong"
)

// realParser returns the parser that the program uses.
func realParser(t testing.TB) *kong.Kong {
	t.Helper()
	parser, err := newParser(&cli{Globals: Globals{stdout: io.Discard, stderr: io.Discard}}, func(int) {})
	if err != nil {
		t.Fatal(err)
	}
	return parser
}

// typeLine runs a command line in this process.
func typeLine(line string) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	code = run(strings.Fields(line), &out, &errs)
	return code, out.String(), errs.String()
}

func TestOverviewShowsTheTopLevelByTask(t *testing.T) {
	_, want, _ := typeLine("help")
	if code, out, _ := typeLine(""); code != exitUsage || out != want {
		t.Errorf("bare osteon: exit code %d, printed %q; want the overview and a usage error", code, out)
	}
	for _, line := range []string{"help", "--help", "-h"} {
		if code, out, errs := typeLine(line); code != exitOK || out != want || errs != "" {
			t.Errorf("osteon %s: exit code %d, printed %q and %q; want the overview", line, code, out, errs)
		}
	}
	lines := strings.Split(strings.TrimSpace(want), "\n")
	if len(lines) > 52 {
		t.Errorf("the overview has %d lines, want at most 52", len(lines))
	}
	for _, line := range lines {
		if len(line) > 80 {
			t.Errorf("line wider than 80 columns: %s", line)
		}
	}
	for _, c := range visibleCommands(realParser(t).Model.Node) {
		_, section, _ := strings.Cut(want, "\n"+c.Group.Title+":\n")
		section, _, _ = strings.Cut(section, "\n\n")
		brief := c.Tag.Get("brief")
		if brief == "" || !strings.Contains(strings.Join(strings.Fields(section), " "), c.Name+" "+brief) {
			t.Errorf("%s is not described under %q:\n%s", c.Name, c.Group.Title, section)
		}
	}
}

func TestHelpLeadsToTheCommand(t *testing.T) {
	for _, c := range []struct {
		line string
		code int
		says []string
	}{
		{"help study list", exitOK, []string{"Usage: osteon study list", "--limit", "Examples:"}},
		{"help study show 1.2.3", exitOK, []string{"Usage: osteon study show"}},
		{"study --help", exitOK, []string{"Usage: osteon study <command>", "study verify", "Examples:", "osteon help study COMMAND"}},
		{"help drill run", exitOK, []string{"Default: 200."}},
		{"study", exitUsage, []string{"study verify", "expected one of", `run "osteon help study"`}},
		{"retention preset", exitUsage, []string{"retention preset apply", `run "osteon help retention preset"`}},
		{"study show", exitUsage, []string{"<uid>", `run "osteon help study show"`}},
		{"export --out x", exitUsage, []string{"--all", `run "osteon help export"`}},
		{"stauts", exitUsage, []string{"did you mean", `"status"`, `run "osteon help"`}},
		{"study lsit", exitUsage, []string{`did you mean "list"?`, `run "osteon help study"`}},
		{"help study lsit", exitUsage, []string{`did you mean "list"?`, `run "osteon help study"`}},
		{"survive rulez", exitUsage, []string{`did you mean "rules"?`, `run "osteon help survive"`}},
		{"status --raedy", exitUsage, []string{`did you mean "--ready"?`, `run "osteon help status"`}},
		{"status --version", exitUsage, []string{"unknown flag --version"}},
	} {
		code, said, silent := typeLine(c.line)
		if c.code != exitOK {
			said, silent = silent, said
		}
		if code != c.code || silent != "" || strings.Count(said, "or help, run") > 1 {
			t.Errorf("osteon %s: exit code %d, want %d; printed %q and %q", c.line, code, c.code, said, silent)
		}
		for _, want := range c.says {
			if !strings.Contains(strings.Join(strings.Fields(said), " "), want) {
				t.Errorf("osteon %s does not say %s:\n%s", c.line, want, said)
			}
		}
	}
}

// exampleArgs returns the arguments that a shell would pass for an example as help prints it.
func exampleArgs(e example) []string {
	line, _, _ := strings.Cut(strings.Join(e.lines(), "\n"), " > ")
	return shellWords(line)[1:]
}

// enterExampleDir changes to a directory with the files that the parser requires to exist.
func enterExampleDir(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.Mkdir("images", 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"certificate.json", "id_ed25519.pub", "before.json", "after.json"} {
		if err := os.WriteFile(name, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestEveryCommandHasExamplesThatParse(t *testing.T) {
	enterExampleDir(t)
	parser := realParser(t)
	paths := map[string]bool{}
	for _, n := range parser.Model.Leaves(false) {
		paths[n.Path()] = true
		if len(examples[n.Path()]) == 0 {
			t.Errorf("osteon %s has no example: add one to examples.go", n.Path())
		}
		var help strings.Builder
		if err := printHelp(&help, parser, n); err != nil {
			t.Fatal(err)
		}
		for _, e := range examples[n.Path()] {
			// A parser remembers which flags were set, so each example gets a new one.
			if parsed, err := realParser(t).Parse(exampleArgs(e)); err != nil {
				t.Errorf("%s: %v", e.command, err)
			} else if got := parsed.Selected().Path(); got != n.Path() || !strings.HasPrefix(e.command, "osteon ") {
				t.Errorf("%s: runs %s, want osteon %s", e.command, got, n.Path())
			}
			if !strings.Contains(help.String(), "# "+e.purpose+"\n  "+e.lines()[0]) {
				t.Errorf("the help of %s does not show %s", n.Path(), e.command)
			}
		}
	}
	for path := range examples {
		if !paths[path] {
			t.Errorf("examples.go names %q, which is no command", path)
		}
	}
}

func TestReasonWorksWhereverWhyDoes(t *testing.T) {
	enterExampleDir(t)
	parser := realParser(t)
	found := 0
	for _, n := range parser.Model.Leaves(false) {
		i := slices.IndexFunc(n.Flags, func(f *kong.Flag) bool { return f.Name == "why" || f.Name == "reason" })
		if i < 0 || len(examples[n.Path()]) == 0 {
			continue
		}
		found++
		args := exampleArgs(examples[n.Path()][0])
		if at := slices.Index(args, "--reason"); at >= 0 {
			args = slices.Delete(args, at, at+2)
		}
		var help strings.Builder
		if err := printHelp(&help, parser, n); err != nil {
			t.Fatal(err)
		}
		flagHelp, _, _ := strings.Cut(help.String(), "Examples:")
		for _, name := range []string{"--why", "--reason"} {
			parsed, err := realParser(t).Parse(append(slices.Clone(args), name, "ticket 7"))
			if err != nil {
				t.Errorf("osteon %s %s: %v", n.Path(), name, err)
			} else if got := parsed.Selected().Flags[i].Target.String(); got != "ticket 7" {
				t.Errorf("osteon %s %s: the command got %q", n.Path(), name, got)
			}
			if !strings.Contains(flagHelp, name) {
				t.Errorf("the help of %s does not mention %s", n.Path(), name)
			}
		}
	}
	if found < 25 {
		t.Errorf("found only %d commands that take a reason", found)
	}
}

func TestVersionNamesTheCommit(t *testing.T) {
	for _, pair := range [][2]string{{"--version", "version"}, {"--json --version", "version --json"}, {"--version --json", "version --json"}} {
		_, want, _ := typeLine(pair[1])
		if code, out, errs := typeLine(pair[0]); code != exitOK || out != want || out == "" {
			t.Errorf("osteon %s: exit code %d, %q, %q; want %q", pair[0], code, out, errs, want)
		}
	}
	const stamp, linked = "0123456789abcdef", "fedcba9876543210"
	stamped := &debug.BuildInfo{GoVersion: "go1", Main: debug.Module{Version: "v1.2.3"},
		Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: stamp}, {Key: "vcs.time", Value: "noon"}}}
	plain := &debug.BuildInfo{GoVersion: "go1", Main: debug.Module{Version: "(devel)"}}
	for _, c := range []struct {
		info   *debug.BuildInfo
		linked string
		want   version
	}{
		{nil, "", version{Version: "development"}},
		{plain, linked, version{"development", "go1", linked, ""}},
		{stamped, "", version{"development", "go1", stamp, "noon"}},
		{stamped, stamp, version{"development", "go1", stamp, "noon"}},
		{stamped, linked, version{"development", "go1", linked, ""}},
	} {
		if got := versionOf(c.info, c.linked); got != c.want {
			t.Errorf("linked %q: got %+v, want %+v", c.linked, got, c.want)
		}
	}
}

func TestManPagesCoverEveryCommand(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "man", "man1")
	defer syscall.Umask(syscall.Umask(0o077)) // as in main
	if code, _, errs := typeLine("man " + dir); code != exitOK {
		t.Fatalf("exit code %d: %s", code, errs)
	}
	for path, want := range map[string]os.FileMode{filepath.Dir(dir): 0o755, dir: 0o755, filepath.Join(dir, "osteon.1"): 0o644} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: %v, %v; want mode %v", path, info, err, want)
		}
	}
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(dir, name+".1"))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	for _, top := range visibleCommands(realParser(t).Model.Node) {
		if !strings.Contains(read("osteon"), `osteon\-`+top.Name+"(1)") {
			t.Errorf("osteon.1 does not refer to %s", top.Name)
		}
		page := read("osteon-" + top.Name)
		for _, n := range leafCommands(top) {
			wanted := []string{n.FullPath(), n.Help, exitMeanings[exitPartly]}
			for _, f := range n.Flags {
				if !f.Hidden {
					wanted = append(wanted, "--"+f.Name)
				}
			}
			for _, e := range examples[n.Path()] {
				wanted = append(wanted, e.lines()...)
			}
			for _, want := range wanted {
				if !strings.Contains(page, roffEscape(want)) {
					t.Errorf("osteon-%s.1 lacks %s", top.Name, want)
				}
			}
		}
	}
	if got, want := roffEscape(".a\\b --c 'd^' é\n.e"), `\&.a\eb \-\-c \(aqd\(ha\(aq \[u00E9] .e`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if code, _, errs := typeLine("man " + filepath.Join(dir, "osteon.1", "below")); code != exitFailed || !strings.Contains(errs, "not a directory") {
		t.Errorf("man below a file: exit code %d, %q", code, errs)
	}
}

func TestCompletions(t *testing.T) {
	root := realParser(t).Model.Node
	for line, want := range map[string]completions{
		"osteon stu":                        {words: []string{"study"}},
		"osteon --dir study --json stu":     {words: []string{"study"}},
		"osteon help study ver":             {words: []string{"verify"}},
		"osteon bench ba":                   {},
		"osteon repair ":                    {words: []string{"status", "pause", "resume"}},
		"osteon --ver":                      {words: []string{"--version"}},
		"osteon drill --lo":                 {words: []string{"--lose"}},
		"osteon node drain b2 --rea":        {words: []string{"--reason"}},
		"osteon study reject 1.2 --for q":   {words: []string{"quality"}},
		"osteon study reject 1.2 --for=s":   {words: []string{"--for=safety"}},
		"osteon ae add CT --allow store,wo": {words: []string{"store,worklist"}},
		`osteon qc resolve --why "a b" 1 k`: {words: []string{"keep"}},
		"osteon status -c ":                 {kind: "files"},
		"osteon status --dir=":              {kind: "dirs"},
		"osteon worklist add a.wl ":         {kind: "files"},
		"osteon study show ":                {},
		"osteon fly ":                       {},
	} {
		got := complete(root, line)
		for i, word := range got.words {
			got.words[i], _, _ = strings.Cut(word, "\t")
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, want %+v", line, got, want)
		}
	}
}

// Whatever is typed, the answer has one candidate a line, and each continues the typed word.
func FuzzComplete(f *testing.F) {
	for _, line := range []string{"", "osteon ", `osteon ae add "a b\" --allow=store,`, "osteon help -", "osteon ae add --allow 'a\nb',"} {
		f.Add(line)
	}
	root := realParser(f).Model.Node
	f.Fuzz(func(t *testing.T, line string) {
		words := shellWords(line)
		for _, word := range complete(root, line).words {
			if !strings.HasPrefix(word, words[len(words)-1]) || strings.Contains(word, "\n") {
				t.Errorf("%q: offered %q", line, word)
			}
		}
	})
}

func TestOlderDuplicatesAreOutOfSight(t *testing.T) {
	for _, line := range []string{"ae owed", "hl7 queue", "key export", "route queue", "route retry", "route cancel", "study undo"} {
		group, _, _ := strings.Cut(line, " ")
		if _, out, _ := typeLine("help " + group); strings.Contains(out, "  "+line+" ") || !strings.Contains(out, "Commands:") {
			t.Errorf("the help of %s lists %s:\n%s", group, line, out)
		}
		if code, out, _ := typeLine("help " + line); code != exitOK || !strings.Contains(strings.Join(strings.Fields(out), " "), "newer command") {
			t.Errorf("the help of %s does not name its successor:\n%s", line, out)
		}
	}
}
