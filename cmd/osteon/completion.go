package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// completeRequest is the argument with which the shell scripts ask for completions. It is followed
// by the command line up to the cursor. The scripts know no commands, so they survive an upgrade.
const completeRequest = "__complete"

type completionCmd struct {
	Shell string `arg:"" help:"Your shell: bash, zsh or fish." enum:"bash,zsh,fish"`
}

// Run ignores --json: a shell must be able to load the script while OSTEON_JSON is set.
func (c completionCmd) Run(g *Globals) error {
	_, err := io.WriteString(g.stdout, completionScripts[c.Shell])
	return err
}

var completionScripts = map[string]string{
	"bash": `# bash completion for osteon
_osteon() {
	local kind word rest
	COMPREPLY=()
	{
		read -r kind
		while IFS=$'\t' read -r word rest; do
			# Readline replaces only the text after the equals sign of --flag=value.
			[[ $COMP_WORDBREAKS == *=* ]] && word=${word#*=}
			COMPREPLY+=("$word")
		done
	} <<<"$("${1/#\~\//$HOME/}" __complete "${COMP_LINE:0:COMP_POINT}" 2>/dev/null)"
	case $kind in
	files) compopt -o default ;;
	dirs) compopt -o dirnames ;;
	esac
}
complete -F _osteon osteon
`,
	"zsh": `#compdef osteon
_osteon() {
	local -a answer described
	local line="${(j: :)words[1,CURRENT-1]} $PREFIX"
	answer=("${(@f)$(${~words[1]} __complete "$line" 2>/dev/null)}")
	case $answer[1] in
	files) compset -P 1 '--*='; _files ;;
	dirs) compset -P 1 '--*='; _files -/ ;;
	*)
		for line in $answer[2,-1]; do described+=("${line/$'\t'/:}"); done
		_describe osteon described
		;;
	esac
}
if [[ $funcstack[1] == _osteon ]]; then _osteon "$@"; else compdef _osteon osteon; fi
`,
	"fish": `# fish completion for osteon
function __osteon_complete
	set -l program (commandline -opc)[1]
	type -q $program; or return
	set -l answer ($program __complete (commandline -cp | string collect) 2>/dev/null)
	set -l flag (string match -r -- '^--[^=]*=' (commandline -ct))
	set -l path (string replace -r -- '^--[^=]*=' '' (commandline -ct))
	switch "$answer[1]"
		case files
			string join \n -- "$flag"(__fish_complete_path "$path")
		case dirs
			string join \n -- "$flag"(__fish_complete_directories "$path")
		case '*'
			string join \n -- $answer[2..-1]
	end
end
complete -c osteon -f -a '(__osteon_complete)'
`,
}

// completions is the answer to a shell.
type completions struct {
	kind  string   // "files" or "dirs" if the shell should complete a path; empty otherwise
	words []string // the candidates, each optionally followed by a tab and a description
}

// print writes the kind on the first line and then one candidate a line.
func (c completions) print(w io.Writer) {
	fmt.Fprintln(w, cmp.Or(c.kind, "words"))
	for _, word := range c.words {
		fmt.Fprintln(w, word)
	}
}

// offer adds word if it continues the typed text.
func (c *completions) offer(typed, word, help string) {
	if !strings.HasPrefix(word, typed) || strings.ContainsAny(word, "\t\n") {
		return
	}
	if sentence, _, _ := strings.Cut(help, ". "); sentence != "" {
		word += "\t" + strings.TrimSuffix(sentence, ".")
	}
	c.words = append(c.words, word)
}

// complete returns the completions of the last word of a command line. It asks no node.
func complete(root *kong.Node, line string) (c completions) {
	words := shellWords(line)
	if len(words) < 2 {
		return c
	}
	typed := words[len(words)-1]
	n, arguments := root, 0
	var pending *kong.Flag // the flag whose value comes next
	for _, word := range words[1 : len(words)-1] {
		switch next := subcommand(n, word); {
		case pending != nil:
			pending = nil
		case strings.HasPrefix(word, "-") && word != "-":
			if f := findFlag(acceptedFlags(n), word); f != nil && !f.IsBool() {
				pending = f
			}
		case n == root && word == "help": // followed by commands, as the root is
		case next != nil && arguments == 0:
			n = next
		default:
			arguments++
		}
	}

	name, value, joined := strings.Cut(typed, "=")
	switch f := findFlag(acceptedFlags(n), name); {
	case pending != nil:
		return completeValue(pending.Value, "", typed)
	case joined && f != nil:
		return completeValue(f.Value, name+"=", value)
	case strings.HasPrefix(typed, "-"):
		for _, f := range acceptedFlags(n) {
			for _, spelling := range flagSpellings(f) {
				c.offer(typed, spelling, f.Help)
			}
		}
		if n == root {
			c.offer(typed, "--version", "Print the version.")
		}
	case !n.Leaf() && arguments == 0:
		for _, child := range visibleCommands(n) {
			c.offer(typed, child.Name, cmp.Or(child.Tag.Get("brief"), child.Help))
		}
	case arguments < len(n.Positional):
		return completeValue(n.Positional[arguments], "", typed)
	case len(n.Positional) > 0 && n.Positional[len(n.Positional)-1].IsCumulative():
		return completeValue(n.Positional[len(n.Positional)-1], "", typed)
	}
	return c
}

// acceptedFlags returns the visible flags that may follow n.
func acceptedFlags(n *kong.Node) []*kong.Flag {
	if n.DefaultCmd != nil && n.DefaultCmd.Tag.Default == "withargs" {
		n = n.DefaultCmd
	}
	return slices.Concat(n.AllFlags(true)...)
}

// completeValue completes the value of a flag or argument; prefix is the rest of the word before
// it. A values tag lists the choices of a value that the command checks by itself, without an enum.
func completeValue(v *kong.Value, prefix, typed string) (c completions) {
	switch choices := cmp.Or(v.Enum, v.Tag.Get("values")); {
	case choices != "":
		done := "" // the finished items of a list
		if v.IsSlice() {
			done = typed[:strings.LastIndex(typed, ",")+1]
		}
		for choice := range strings.SplitSeq(choices, ",") {
			if choice != "" {
				c.offer(prefix+typed, prefix+done+choice, "")
			}
		}
	case v.Tag.Type == "existingdir" || v.Tag.PlaceHolder == "DIR":
		c.kind = "dirs"
	case v.Tag.Type == "path" || v.Tag.Type == "existingfile" || strings.Contains(v.Tag.PlaceHolder, "FILE"):
		c.kind = "files"
	}
	return c
}

// shellWords splits a command line at spaces and removes quotes and backslashes. The last word is
// the one at the cursor: it is empty after a space, and its quote may still be open.
func shellWords(line string) (words []string) {
	var word strings.Builder
	var quote rune
	started, escaped := false, false
	for _, r := range line {
		switch {
		case escaped:
			if escaped = false; r != '\n' {
				word.WriteRune(r)
				started = true
			}
		case r == '\\' && quote != '\'':
			escaped = true
		case quote != 0 && r == quote:
			quote = 0
		case quote == 0 && (r == '\'' || r == '"'):
			quote, started = r, true
		case quote == 0 && (r == ' ' || r == '\t' || r == '\n'):
			if started {
				words = append(words, word.String())
			}
			word.Reset()
			started = false
		default:
			word.WriteRune(r)
			started = true
		}
	}
	return append(words, word.String())
}
