package main

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"osteon/cmd/internal/licence"
)

var (
	// listRow is a line of third-party.txt: a library, two or more spaces, and its licence.
	listRow = regexp.MustCompile(`(?m)^(\S+)  +(\S.*)$`)
	// bundledLibrary finds a library in the module paths that bundlers leave in a script. The
	// optional part skips the package that holds it, or the directory in which pnpm keeps it.
	bundledLibrary = regexp.MustCompile(`node_modules/(?:[\w@./+=-]+/node_modules/)?((?:@[\w.-]+/)?[\w.-]+)`)
	spdxTag        = regexp.MustCompile(`SPDX-License-Identifier: ([\w.+() -]*[\w+)])`)
)

// copyleft has the words that reveal a licence which somebody must review.
var copyleft = []string{"GPL", "General Public Licen", "GENERAL PUBLIC LICEN", "SSPL", "EUPL", "Commons Clause"}

// listed returns the licence of each library in third-party.txt.
func (r recipe) listed() map[string]string {
	licences := map[string]string{}
	for _, row := range listRow.FindAllStringSubmatch(r.licences, -1) {
		licences[row[1]] = row[2]
	}
	return licences
}

// checkList requires an allowed licence and a text for each listed library.
func (r recipe) checkList() error {
	var faults []error
	for name, expression := range r.listed() {
		if err := licence.CheckName(expression); err != nil {
			faults = append(faults, fmt.Errorf("%s: %w", name, err))
		}
		if !hasText(r.texts, name) {
			faults = append(faults, fmt.Errorf("%s has no licence text: run make ohif-licences", name))
		}
	}
	return errors.Join(faults...)
}

func hasText(texts, name string) bool { return strings.Contains(texts, licence.Heading+name+" ") }

// checkFiles fails if the files contain software that the recipe does not account for.
func (r recipe) checkFiles(files []file) error {
	var faults []error
	listed, unlisted, notices := r.listed(), map[string]bool{}, map[string]int{}
	for _, f := range files {
		text := string(f.data)
		isBinary := strings.HasSuffix(f.name, ".wasm") || strings.HasSuffix(f.name, ".woff2")
		if isBinary && !hasText(r.texts, r.binaries[f.name]) {
			faults = append(faults, fmt.Errorf("name the library in %s in cmd/ohifpack/recipe.go", f.name))
		}
		for _, found := range bundledLibrary.FindAllStringSubmatch(text, -1) {
			if listed[found[1]] == "" {
				unlisted[found[1]] = true
			}
		}
		for notice := range r.reviewed {
			notices[notice] += strings.Count(text, notice)
			text = strings.ReplaceAll(text, notice, "")
		}
		if err := checkNotices(text); err != nil {
			faults = append(faults, fmt.Errorf("%s: %w", f.name, err))
		}
	}
	if len(unlisted) > 0 {
		faults = append(faults, fmt.Errorf(
			"add these libraries and their licences to cmd/ohifpack/third-party.txt: %s",
			strings.Join(slices.Sorted(maps.Keys(unlisted)), " ")))
	}
	for notice, want := range r.reviewed {
		if notices[notice] != want {
			faults = append(faults, fmt.Errorf(
				"%q occurs %d times, not %d: review that code, and adapt cmd/ohifpack/recipe.go",
				notice, notices[notice], want))
		}
	}
	return errors.Join(faults...)
}

// checkNotices looks for code whose licence differs from the one that its library declares.
func checkNotices(text string) error {
	for _, word := range copyleft {
		if at := strings.Index(text, word); at >= 0 {
			return fmt.Errorf("unlisted licence in %q: cut or review that code in cmd/ohifpack/recipe.go",
				text[max(0, at-40):min(len(text), at+40)])
		}
	}
	for _, tag := range spdxTag.FindAllStringSubmatch(text, -1) {
		if err := licence.CheckName(tag[1]); err != nil {
			return err
		}
	}
	return nil
}
