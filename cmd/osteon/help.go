package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"osteon/cmd/osteon/term"
)

const (
	// helpColumnsMax keeps help readable in a wide terminal.
	helpColumnsMax = 100
	// groupExamplesMax is how many examples the help of a group of commands shows.
	groupExamplesMax = 3
)

type helpCmd struct {
	Words []string `arg:"" optional:"" name:"command" help:"Command to explain, such as study list. Default: list the top-level commands."`
}

func (c helpCmd) Run(g *Globals, parser *kong.Kong) error {
	n := parser.Model.Node
	for _, word := range c.Words {
		if n.Leaf() {
			break // the rest are the command's own arguments
		}
		next := subcommand(n, word)
		if next == nil {
			return withHelpHint(fmt.Errorf("%w: %w", term.ErrUsage, unknownCommand(parser, n, word)), n)
		}
		n = next
	}
	return printHelp(g.stdout, parser, n)
}

// subcommand returns the child of n that has the name, or nil.
func subcommand(n *kong.Node, name string) *kong.Node {
	if i := slices.IndexFunc(n.Children, func(c *kong.Node) bool { return c.Name == name }); i >= 0 {
		return n.Children[i]
	}
	return nil
}

// visibleCommands returns the children of n that help lists.
func visibleCommands(n *kong.Node) []*kong.Node {
	return slices.DeleteFunc(slices.Clone(n.Children), func(c *kong.Node) bool { return c.Hidden })
}

// leafCommands returns the visible commands that can be run at or below n.
func leafCommands(n *kong.Node) []*kong.Node {
	if n.Leaf() {
		return []*kong.Node{n}
	}
	return n.Leaves(true)
}

// selected returns the last command that was parsed, or the root if there was none.
func selected(parsed *kong.Context) *kong.Node {
	if n := parsed.Selected(); n != nil {
		return n
	}
	return parsed.Model.Node
}

// printHelp prints the overview for the root, and kong's help followed by examples for a command.
func printHelp(w io.Writer, parser *kong.Kong, n *kong.Node) error {
	if n.Parent == nil {
		_, err := io.WriteString(w, overview(n))
		return err
	}
	redirected := *parser
	redirected.Stdout = w
	options := kong.HelpOptions{Compact: true, FlagsLast: true, WrapUpperBound: helpColumnsMax, ValueFormatter: describeValue}
	// Kong would repeat the overview's heading above the subcommands.
	top := n
	for top.Parent.Parent != nil {
		top = top.Parent
	}
	defer func(g *kong.Group) { top.Group = g }(top.Group)
	top.Group = nil
	if err := kong.DefaultHelpPrinter(options, &kong.Context{Kong: &redirected, Path: []*kong.Path{{Command: n}}}); err != nil {
		return err
	}

	var b strings.Builder
	shown := examples[n.Path()]
	for _, leaf := range n.Leaves(true) {
		if own := examples[leaf.Path()]; len(own) > 0 && len(shown) < groupExamplesMax {
			shown = append(shown, own[0])
		}
	}
	b.WriteString("\nExamples:")
	for _, e := range shown {
		fmt.Fprintf(&b, "\n  # %s\n  %s\n", e.purpose, strings.Join(e.lines(), "\n  "))
	}
	if !n.Leaf() {
		fmt.Fprintf(&b, "\nRun \"%s COMMAND\" for the flags and examples of a command.\n", helpCommand(n))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// overview lists the top-level commands by task, in two columns so that they fit on a screen.
func overview(root *kong.Node) string {
	var b strings.Builder
	fmt.Fprintf(&b, "Usage: osteon <command> [flags]\n%s\nA ring is one archive: a group of nodes (servers) at one or more sites.\n", root.Help)
	for _, group := range commandsByTask(root) {
		fmt.Fprintf(&b, "\n%s:\n", group[0].Group.Title)
		for pair := range slices.Chunk(group, 2) {
			line := " "
			for _, c := range pair {
				line += fmt.Sprintf(" %-11s %-27s", c.Name, c.Tag.Get("brief"))
			}
			fmt.Fprintln(&b, strings.TrimRight(line, " "))
		}
	}
	b.WriteString("\nFlags: --dir, --config or --url selects the node. --json prints JSON.\n" +
		"Run \"osteon help COMMAND\" for details and examples. New here? Run \"osteon demo\".\n")
	return b.String()
}

// commandsByTask splits the top-level commands into their groups, in the order of declaration.
func commandsByTask(root *kong.Node) (groups [][]*kong.Node) {
	for _, c := range visibleCommands(root) {
		if len(groups) == 0 || groups[len(groups)-1][0].Group.Key != c.Group.Key {
			groups = append(groups, nil)
		}
		groups[len(groups)-1] = append(groups[len(groups)-1], c)
	}
	return groups
}

// describeValue returns the help of a flag or argument, with the facts that kong leaves out: other
// names of the flag, and a default that a placeholder hides.
func describeValue(v *kong.Value) string {
	text := kong.DefaultHelpValueFormatter(v)
	if v.Flag == nil {
		return text
	}
	if v.Default != "" && v.Flag.PlaceHolder != "" && !strings.Contains(strings.ToLower(text), "default") {
		text += " Default: " + v.Default + "."
	}
	for _, alias := range v.Flag.Aliases {
		text += " Same as --" + alias + "."
	}
	return text
}

// groupGlobalFlags makes help list the global flags after a command's own.
func groupGlobalFlags(parser *kong.Kong) error {
	parser.Model.HelpFlag.Help = "Show this help."
	group := &kong.Group{Key: "global", Title: "Global flags:"}
	for _, f := range parser.Model.Flags {
		f.Group = group
	}
	return nil
}

// aliasReason makes --reason and --why two names of one flag in every command that has just one.
func aliasReason(parser *kong.Kong) error {
	for _, n := range parser.Model.Leaves(false) {
		flags := slices.Concat(n.AllFlags(false)...)
		switch why, reason := findFlag(flags, "--why"), findFlag(flags, "--reason"); {
		case why != nil && reason == nil:
			why.Aliases = append(why.Aliases, "reason")
		case reason != nil && why == nil:
			reason.Aliases = append(reason.Aliases, "why")
		}
	}
	return nil
}

// flagSpellings returns every way to type a flag, dashes included.
func flagSpellings(f *kong.Flag) []string {
	names := []string{"--" + f.Name}
	for _, alias := range f.Aliases {
		names = append(names, "--"+alias)
	}
	if f.Short != 0 {
		names = append(names, "-"+string(f.Short))
	}
	return names
}

// findFlag returns the flag that word spells, or nil.
func findFlag(flags []*kong.Flag, word string) *kong.Flag {
	if i := slices.IndexFunc(flags, func(f *kong.Flag) bool { return slices.Contains(flagSpellings(f), word) }); i >= 0 {
		return flags[i]
	}
	return nil
}

// helpCommand returns the command line that prints the help of n.
func helpCommand(n *kong.Node) string {
	return strings.TrimSpace("osteon help " + n.Path())
}

// hintedError is a usage error that ends with the help command to run.
type hintedError struct {
	error
	command string
}

func (e hintedError) Unwrap() error { return e.error }

func (e hintedError) Error() string {
	cause := e.error.Error()
	if strings.HasSuffix(cause, "?") {
		return fmt.Sprintf("%s For help, run %q", cause, e.command)
	}
	return fmt.Sprintf("%s; for help, run %q", cause, e.command)
}

// withHelpHint adds the help command of n to a usage error that has none. Other errors pass.
func withHelpHint(err error, n *kong.Node) error {
	if !errors.Is(err, term.ErrUsage) || errors.As(err, new(hintedError)) {
		return err
	}
	return hintedError{err, helpCommand(n)}
}

// explainParseError turns kong's error into a usage error. If only the subcommand is missing, it
// first prints the help of the group to standard error.
func explainParseError(g *Globals, err error) error {
	var failed *kong.ParseError
	if !errors.As(err, &failed) {
		return fmt.Errorf("%w: %w", term.ErrUsage, err)
	}
	parsed := failed.Context
	n := selected(parsed)
	if group := n.Parent; group != nil && group.DefaultCmd == n && !slices.Contains(parsed.Args, n.Name) {
		// Kong offered a mistyped subcommand to the default command, and so has no suggestion.
		if word, ok := strings.CutPrefix(err.Error(), "unexpected argument "); ok {
			n, err = group, unknownCommand(parsed.Kong, group, word)
		}
	}
	if !n.Leaf() && parsed.Error == nil && !g.JSON {
		if printHelp(g.stderr, parsed.Kong, n) == nil {
			fmt.Fprintln(g.stderr)
		}
	}
	return withHelpHint(fmt.Errorf("%w: %w", term.ErrUsage, err), n)
}

// unknownCommand returns kong's error for a word that is no subcommand of group. The error
// suggests similar names.
func unknownCommand(parser *kong.Kong, group *kong.Node, word string) error {
	defer func(n *kong.Node) { group.DefaultCmd = n }(group.DefaultCmd)
	group.DefaultCmd = nil
	traced, err := kong.Trace(parser, append(strings.Fields(group.Path()), "--", word))
	if err == nil && traced.Error != nil {
		return traced.Error
	}
	return fmt.Errorf("unexpected argument %s", word)
}
