package main

import (
	"go/ast"
	"go/types"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The journeys of ARCHITECTURE.md and docs/internals.md name functions and types. Each must exist,
// so that the pages cannot drift from the code unnoticed.
func TestJourneysNameRealFunctions(t *testing.T) {
	declared := map[string]bool{}
	for _, s := range readModule(t) {
		if filepath.Base(s.path) == "compat.go" {
			continue
		}
		for _, d := range s.file.Decls {
			switch d := d.(type) {
			case *ast.FuncDecl:
				declared[d.Name.Name] = true
				if d.Recv != nil {
					receiver, _, _ := strings.Cut(strings.TrimPrefix(types.ExprString(d.Recv.List[0].Type), "*"), "[")
					declared[receiver+"."+d.Name.Name] = true
				} else {
					declared[s.file.Name.Name+"."+d.Name.Name] = true
				}
			case *ast.GenDecl:
				for _, spec := range d.Specs {
					if named, ok := spec.(*ast.TypeSpec); ok {
						declared[named.Name.Name] = true
						declared[s.file.Name.Name+"."+named.Name.Name] = true
					}
				}
			}
		}
	}
	_, journeys, ok := strings.Cut(readPage(t, "ARCHITECTURE.md"), "## Journeys")
	if !ok {
		t.Fatal("ARCHITECTURE.md has no section Journeys")
	}
	journeys, _, _ = strings.Cut(journeys, "\n## ")
	// Settings such as scrub.every have no capital letter.
	identifier := regexp.MustCompile("`([A-Za-z.]*[A-Z][A-Za-z.]*|(?:state|core|view|copies|repairs|patrol|registry|topology)\\.[a-z]+)`")
	for page, text := range map[string]string{"ARCHITECTURE.md": journeys, "docs/internals.md": readPage(t, "docs/internals.md")} {
		names := identifier.FindAllStringSubmatch(text, -1)
		if len(names) < 20 {
			t.Fatalf("%s: only %d names in the journeys", page, len(names))
		}
		for _, n := range names {
			parts := strings.Split(n[1], ".")
			name := strings.Join(parts[max(0, len(parts)-2):], ".") // with its type or package
			if !declared[name] {
				t.Errorf("%s names %s: no function or type %s", page, n[1], name)
			}
		}
	}
}
