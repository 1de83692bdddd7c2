package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"slices"

	"osteon/cmd/internal/licence"
)

// goPackage and module hold the fields of go list that are needed here.
type goPackage struct {
	ImportPath, Dir string
	Module          *module // nil in the standard library
}

type module struct {
	Path, Version string
	Main          bool
}

// unusualFiles names, by import path, the licences whose file name does not reveal them.
var unusualFiles = map[string]string{"golang.org/x/image/font/gofont": "ttfs/README"}

// goTerms is the module whose LICENSE and PATENTS also stand for Go itself. Distributions move the
// toolchain's own copies out of GOROOT, and the Go project uses the same files everywhere.
const goTerms = "golang.org/x/sys"

func linkedPackages(root, goos, goarch string) ([]goPackage, error) {
	list := exec.Command("go", "list", "-deps", "-json=ImportPath,Dir,Module", "./cmd/osteon")
	list.Dir, list.Stderr = root, os.Stderr
	list.Env = append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0")
	out, err := list.Output()
	var packages []goPackage
	for decoder := json.NewDecoder(bytes.NewReader(out)); err == nil && decoder.More(); {
		var p goPackage
		err = decoder.Decode(&p)
		packages = append(packages, p)
	}
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	return packages, nil
}

// moduleTexts reads each directory from a linked package up to its module, because copied code
// keeps a licence of its own. The error names every module that fails the check.
func moduleTexts(packages []goPackage) ([]licence.Text, error) {
	dirs := map[string]goPackage{}
	for _, p := range packages {
		for p.Module != nil && !p.Module.Main && len(p.ImportPath) >= len(p.Module.Path) {
			dirs[p.ImportPath+" "+p.Module.Path] = p
			p.ImportPath, p.Dir = path.Dir(p.ImportPath), filepath.Dir(p.Dir)
		}
	}
	var all []licence.Text
	var faults []error
	for _, key := range slices.Sorted(maps.Keys(dirs)) {
		texts, err := dirs[key].texts()
		all, faults = append(all, texts...), append(faults, err)
		if dirs[key].ImportPath != goTerms {
			continue
		}
		for _, t := range texts {
			t.Component = "Go's runtime and standard library " + runtime.Version()
			all = append(all, t)
		}
	}
	return all, errors.Join(faults...)
}

// texts reads and checks the licences of one directory.
func (p goPackage) texts() ([]licence.Text, error) {
	dir, component := os.DirFS(p.Dir), p.ImportPath+" "+p.Module.Version
	texts, err := licence.Read(dir, component)
	if err != nil {
		return nil, err
	}
	if p.ImportPath == p.Module.Path && !slices.ContainsFunc(texts, licence.Text.IsLicence) {
		return nil, fmt.Errorf("%s has no licence file; use another library", component)
	}
	unusual := unusualFiles[p.ImportPath]
	if unusual != "" {
		body, err := fs.ReadFile(dir, unusual)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", component, err)
		}
		texts = append(texts, licence.Text{Component: component, File: unusual, Body: string(body)})
	}
	for _, t := range texts {
		if !t.IsLicence() && t.File != unusual {
			continue
		}
		if err := licence.CheckText(t.Body); err != nil {
			return nil, fmt.Errorf("%s, file %s: %w", component, t.File, err)
		}
	}
	return texts, nil
}
