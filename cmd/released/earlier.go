package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"regexp"
	"strings"
)

// layout removes the characters that gofmt may change.
var layout = strings.NewReplacer(" ", "", "\t", "", "\n", "", ";", "")

// readEarlier notes the lines of an earlier record, so that r does not repeat them. It also takes
// over the names of the imports, because equal lines must mean the same packages.
func (r *record) readEarlier(path string) error {
	source, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	file, err := parser.ParseFile(token.NewFileSet(), path, source, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	for n := range ast.Preorder(file) {
		switch n := n.(type) {
		case *ast.ImportSpec:
			r.imports[n.Name.Name] = strings.Trim(n.Path.Value, `"`)
		case *ast.ValueSpec, *ast.CompositeLit:
			text := source[n.Pos()-file.FileStart : n.End()-file.FileStart]
			r.earlier[layout.Replace(string(text))] = true
		}
	}
	return nil
}

func (r *record) isNew(line string) bool { return !r.earlier[layout.Replace(line)] }

// qualifier also matches whole string literals, so that it finds no package name inside one.
var qualifier = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|(\w+)\.`)

// usedImports returns the local names of the packages that the lines of r refer to.
func (r *record) usedImports() map[string]bool {
	used := map[string]bool{"testing": true}
	for _, m := range qualifier.FindAllStringSubmatch(r.uses.String()+r.constants.String(), -1) {
		if r.imports[m[1]] != "" {
			used[m[1]] = true
		}
	}
	return used
}
