package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// testFile is a _test.go file and the import path of its package.
type testFile struct{ pkg, path string }

// addedTests returns the tests of the files that the build tags with select and the build tags
// without do not, and their packages in the order of the patterns.
func addedTests(without, with string, patterns []string) (packages, tests []string, err error) {
	before, err := testFiles(without, patterns)
	if err != nil {
		return nil, nil, err
	}
	after, err := testFiles(with, patterns)
	if err != nil {
		return nil, nil, err
	}
	for _, file := range after {
		if slices.Contains(before, file) {
			continue
		}
		names, err := declaredTests(file.path)
		if err != nil {
			return nil, nil, err
		}
		if len(names) > 0 {
			packages, tests = append(packages, file.pkg), append(tests, names...)
		}
	}
	return slices.Compact(packages), tests, nil
}

func testFiles(tags string, patterns []string) ([]testFile, error) {
	list := exec.Command("go", append([]string{"list", "-tags", tags, "-json=ImportPath,Dir,TestGoFiles,XTestGoFiles"}, patterns...)...)
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var files []testFile
	for dec := json.NewDecoder(bytes.NewReader(out)); dec.More(); {
		var p struct {
			ImportPath, Dir           string
			TestGoFiles, XTestGoFiles []string
		}
		if err := dec.Decode(&p); err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		for _, name := range slices.Concat(p.TestGoFiles, p.XTestGoFiles) {
			files = append(files, testFile{p.ImportPath, filepath.Join(p.Dir, name)})
		}
	}
	return files, nil
}

// declaredTests returns the names of the tests and fuzz targets in a file.
func declaredTests(path string) ([]string, error) {
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, decl := range file.Decls {
		f, ok := decl.(*ast.FuncDecl)
		if !ok || f.Recv != nil || f.Name.Name == "TestMain" {
			continue
		}
		if name := f.Name.Name; strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz") {
			names = append(names, name)
		}
	}
	return names, nil
}
