package main

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	esbuild "github.com/evanw/esbuild/pkg/api"
)

// compactBundles removes white space and comments from the scripts that match the patterns. Names
// and licence comments stay. A script with code under the LGPL stays readable.
func compactBundles(files []file, patterns []string) error {
	for i, f := range files {
		if !matches(f.name, patterns...) || bytes.Contains(f.data, []byte("SPDX-License-Identifier: LGPL")) {
			continue
		}
		result := esbuild.Transform(string(f.data), esbuild.TransformOptions{
			MinifyWhitespace: true, LegalComments: esbuild.LegalCommentsInline,
		})
		if len(result.Errors) > 0 {
			return fmt.Errorf("%s is not valid JavaScript: %s: check the patches in cmd/ohifpack", f.name, result.Errors[0].Text)
		}
		files[i].data = result.Code
	}
	return nil
}

// scriptName matches the end of a script's name, in the code that loads the script.
var scriptName = regexp.MustCompile(`\.bundle\.([0-9a-f]+\.js")`)

// finishBundles puts a stamp into the name of each of OHIF's scripts, and into the code that has
// those names. A patch then changes the names, so browsers may keep the scripts without asking.
func finishBundles(files []file, stamp string) {
	stamped := ".bundle." + stamp + "."
	for i, f := range files {
		if matches(f.name, "*.bundle.*.js") {
			files[i].name = strings.Replace(f.name, ".bundle.", stamped, 1)
			files[i].data = toASCII(scriptName.ReplaceAll(f.data, []byte(stamped+"${1}")))
		}
	}
}

// toASCII escapes a script's other characters. For a single one of them, a browser would hold and
// scan the whole script in two bytes a character.
func toASCII(script []byte) []byte {
	out := make([]byte, 0, len(script))
	escaped := false
	for _, r := range string(script) {
		if r < utf8.RuneSelf {
			out, escaped = append(out, byte(r)), r == '\\' && !escaped
			continue
		}
		if escaped { // that backslash meant nothing
			out, escaped = out[:len(out)-1], false
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
	}
	return out
}
