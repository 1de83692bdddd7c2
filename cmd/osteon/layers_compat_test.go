package main

import (
	"errors"
	"go/ast"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"
	"testing"
)

// moduleChecker resolves the names in this module's source. It knows no other module and ignores
// type errors, which is enough to tell where a name of ours is declared.
type moduleChecker struct {
	fset    *token.FileSet
	files   map[string][]*ast.File // by import path; external tests are under PATH_test
	checked map[string]*types.Package
	info    types.Info
}

func (m *moduleChecker) Import(path string) (*types.Package, error) {
	if m.files[path] == nil {
		return nil, errors.ErrUnsupported
	}
	if m.checked[path] == nil {
		m.checked[path] = types.NewPackage(path, "")
		types.NewChecker(&types.Config{Importer: m, Error: func(error) {}}, m.fset, m.checked[path], &m.info).Files(m.files[path])
	}
	return m.checked[path], nil
}

// A compat.go keeps released names for other people's programs. Ours use the names that it forwards to.
func TestOurCodeDoesNotUseCompat(t *testing.T) {
	t.Parallel()
	m := &moduleChecker{files: map[string][]*ast.File{}, checked: map[string]*types.Package{}, info: types.Info{Uses: map[*ast.Ident]types.Object{}}}
	for _, s := range readModule(t) {
		path := "osteon/" + s.pkg
		if strings.HasSuffix(s.file.Name.Name, "_test") {
			path += "_test"
		}
		if !s.generator {
			m.fset, m.files[path] = s.fset, append(m.files[path], s.file)
		}
	}
	for path := range m.files {
		m.Import(path)
	}
	recorded := 0
	for name, object := range m.info.Uses {
		if _, isImport := object.(*types.PkgName); isImport || filepath.Base(m.fset.Position(object.Pos()).Filename) != "compat.go" {
			continue
		}
		if at := m.fset.Position(name.Pos()); filepath.Base(at.Filename) == "compat.go" || filepath.Base(at.Filename) == "compat_test.go" {
			recorded++
		} else {
			t.Errorf("%s uses %s of compat.go: use the name that it forwards to", at, name.Name)
		}
	}
	if recorded < 100 {
		t.Errorf("the files compat.go use only %d of their own names: this test no longer sees them", recorded)
	}
}
