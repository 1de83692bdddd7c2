package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
	"time"

	"github.com/alecthomas/kong"
)

type manCmd struct {
	Out string `arg:"" name:"dir" help:"Directory to write to, such as /usr/local/share/man/man1. It is created if needed." type:"path" placeholder:"DIR"`
}

func (c manCmd) Run(g *Globals, parser *kong.Kong) error {
	if err := mkdirPublic(c.Out); err != nil {
		return fmt.Errorf("create the directory for the man pages: %w", err)
	}
	info, _ := debug.ReadBuildInfo()
	v := versionOf(info, commit)
	root := parser.Model.Node
	var files []string
	for _, n := range append([]*kong.Node{root}, visibleCommands(root)...) {
		path := filepath.Join(c.Out, manName(n)+".1")
		err := os.WriteFile(path, []byte(manPage(n, v)), 0o644)
		if err == nil {
			err = os.Chmod(path, 0o644) // the process's umask would hide the page from other users
		}
		if err != nil {
			return fmt.Errorf("write man page: %w", err)
		}
		files = append(files, path)
	}
	return g.print(map[string]any{"dir": c.Out, "files": files}, func(w io.Writer) {
		fmt.Fprintf(w, "%d man pages written to %s\n", len(files), c.Out)
	})
}

// mkdirPublic creates dir and its missing parents so that every user can read them, whatever the
// umask. Existing directories keep their mode.
func mkdirPublic(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := mkdirPublic(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	return os.Chmod(dir, 0o755)
}

// exitMeanings explains the exit codes; the index is the code.
var exitMeanings = [...]string{
	exitOK:       "Success.",
	exitFailed:   "The command failed.",
	exitUsage:    "The command line or the configuration is wrong.",
	exitNotFound: "The study, patient, node or other named object was not found.",
	exitRing:     "The node does not answer, or the ring is unavailable.",
	exitPartly:   "The command did only part of its work. The message says which part.",
}

const manIntroduction = `Osteon stores DICOM images on a ring: a group of nodes (servers) at one or more sites. Scanners and viewers connect to any node by DICOM or DICOMweb.
To try it on one machine, run osteon demo. To set up an archive, create the first node with osteon init, add others with osteon join, and run each with osteon serve.
Most other commands talk to a running node on the same machine, so run them as that node's user. Select the node with --dir or --config. Without either, they use /etc/osteon/osteon.yaml if it exists.`

func manName(n *kong.Node) string { return strings.ReplaceAll(n.FullPath(), " ", "-") }

// manPage returns the page of the root or of a top-level command, in roff with the man macros.
func manPage(n *kong.Node, v version) string {
	var p roff
	date := ""
	if at, err := time.Parse(time.RFC3339, v.Time); err == nil {
		date = at.Format(time.DateOnly)
	}
	fmt.Fprintf(&p, ".TH \"%s\" 1 \"%s\" \"osteon %s\" \"Osteon Manual\"\n.nh\n.ad l\n", roffEscape(strings.ToUpper(manName(n))), date, roffEscape(v.Version))
	root, summary := n, strings.TrimSuffix(n.Help, ".")
	if n.Parent != nil {
		root, summary = n.Parent, n.Tag.Get("brief")
	}
	fmt.Fprintf(&p, ".SH NAME\n%s \\- %s\n.SH SYNOPSIS\n", manName(n), roffEscape(summary))
	p.synopsis(n)
	p.WriteString(".SH DESCRIPTION\n")
	switch {
	case n == root:
		p.paragraphs(manIntroduction)
		p.commandIndex(root)
		p.WriteString(".SH EXAMPLES\n")
		for _, name := range []string{"demo", "status", "study list", "help"} {
			p.examples(examples[name][:1])
		}
	case n.Leaf():
		p.paragraphs(n.Help + "\n" + n.Detail)
		if len(n.Positional)+len(n.Flags) > 0 {
			p.WriteString(".SH OPTIONS\n")
			p.options(n)
		}
		p.WriteString(".SH EXAMPLES\n")
		p.examples(examples[n.Path()])
	default:
		p.paragraphs(n.Help + "\n" + n.Detail)
		p.subcommands(n)
	}
	p.WriteString(".SH GLOBAL OPTIONS\n")
	p.options(root)
	if n == root {
		p.item("--version", "Print the version. Same as osteon version.")
	}
	p.WriteString(".SH EXIT STATUS\n")
	for code, meaning := range exitMeanings {
		p.item(fmt.Sprint(code), meaning)
	}
	if n != root {
		p.WriteString(".SH SEE ALSO\n.BR osteon (1)\n")
	}
	// A heading begins a paragraph by itself.
	return paragraphAfterHeading.ReplaceAllString(p.String(), "$1")
}

var paragraphAfterHeading = regexp.MustCompile(`(?m)^(\.S[HS] .*\n)\.PP\n`)

// roff collects a man page. Its methods take plain text and escape it.
type roff struct{ strings.Builder }

func (p *roff) synopsis(n *kong.Node) {
	fmt.Fprintf(p, "\\fB%s\\fR%s\n", roffEscape(n.FullPath()), roffEscape(strings.TrimPrefix(n.Summary(), n.Path())))
}

// paragraphs writes each line of text that is not empty as a paragraph.
func (p *roff) paragraphs(text string) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" {
			fmt.Fprintf(p, ".PP\n%s\n", roffEscape(line))
		}
	}
}

func (p *roff) item(term, text string) {
	fmt.Fprintf(p, ".TP\n\\fB%s\\fR\n%s\n", roffEscape(term), roffEscape(text))
}

func (p *roff) options(n *kong.Node) {
	for _, arg := range n.Positional {
		p.item(arg.Summary(), describeValue(arg))
	}
	for _, f := range n.Flags {
		if !f.Hidden {
			p.item(f.String(), describeValue(f.Value))
		}
	}
}

func (p *roff) examples(list []example) {
	for _, e := range list {
		p.paragraphs(e.purpose)
		p.WriteString(".RS 4\n.nf\n")
		for _, line := range e.lines() {
			fmt.Fprintln(p, roffEscape(line))
		}
		p.WriteString(".fi\n.RE\n")
	}
}

func (p *roff) commandIndex(root *kong.Node) {
	p.WriteString(".SH COMMANDS\n")
	for _, group := range commandsByTask(root) {
		fmt.Fprintf(p, ".SS %s\n", roffEscape(group[0].Group.Title))
		for _, c := range group {
			p.item(manName(c)+"(1)", c.Help)
		}
	}
}

func (p *roff) subcommands(group *kong.Node) {
	p.WriteString(".SH COMMANDS\n")
	for _, c := range leafCommands(group) {
		fmt.Fprintf(p, ".SS %s\n", roffEscape(c.Path()))
		p.synopsis(c)
		p.paragraphs(c.Help + "\n" + c.Detail)
		p.options(c)
		p.WriteString(".PP\n.I Examples\n")
		p.examples(examples[c.Path()])
	}
}

// roffEscape makes text print as it is, so that commands can be copied from the page. Otherwise
// roff obeys backslashes and a leading dot, and prints hyphens and quotes as typographic marks.
func roffEscape(text string) string {
	var b strings.Builder
	for i, r := range text {
		switch escaped, ok := roffEscapes[r]; {
		case ok:
			b.WriteString(escaped)
		case r == '.' && i == 0:
			b.WriteString(`\&.`)
		case r > '~':
			fmt.Fprintf(&b, `\[u%04X]`, r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

var roffEscapes = map[rune]string{
	'\\': `\e`, '-': `\-`, '\'': `\(aq`, '"': `\(dq`, '`': `\(ga`, '^': `\(ha`, '~': `\(ti`, '\n': " ",
}
