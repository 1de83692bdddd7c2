package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"osteon/cmd/internal/licence"
)

// The scripts do not name every library that a listed one depends on, so the texts cover those
// dependencies too. The exceptions are build tools and code for Node.js.
var (
	neverBundled = []string{"@types/*", "@emotion/babel-plugin", "argparse", "commander", "node-fetch", "shelljs"}
	bundledAlone = []string{"axios", "css-loader", "itk-wasm", "tailwindcss"}
)

// manifest holds the fields of package.json that are needed here.
type manifest struct {
	Name, Version, License string
	Author                 any // a string, or an object with a name
	Dependencies           map[string]string
}

// A collector gathers the texts of installed npm packages, by package name.
type collector struct {
	installed fs.FS
	texts     map[string][]licence.Text
}

func writeTexts(dir, to string) error {
	text, err := collectTexts(os.DirFS(dir), slices.Sorted(maps.Keys(pinned.listed())))
	if err != nil {
		return err
	}
	return os.WriteFile(to, []byte(text), 0o644)
}

func collectTexts(installed fs.FS, libraries []string) (string, error) {
	c := collector{installed, map[string][]licence.Text{}}
	err := c.addAll(".", libraries)
	var all []licence.Text
	for _, name := range slices.Sorted(maps.Keys(c.texts)) {
		all = append(all, c.texts[name]...)
	}
	return licence.Format(all), err
}

// addAll adds the packages that the directory from imports, and their dependencies.
func (c collector) addAll(from string, names []string) error {
	var faults []error
	for _, name := range names {
		if c.texts[name] != nil || matches(name, neverBundled...) {
			continue
		}
		dir, m, err := c.resolve(from, name)
		if err == nil {
			c.texts[name], err = c.read(dir, m)
		}
		if err == nil && !slices.Contains(bundledAlone, name) {
			err = c.addAll(dir, slices.Sorted(maps.Keys(m.Dependencies)))
		}
		if err != nil {
			faults = append(faults, fmt.Errorf("%s: %w", name, err))
		}
	}
	return errors.Join(faults...)
}

// resolve finds a package as Node.js does: in the nearest node_modules that has it.
func (c collector) resolve(from, name string) (dir string, m manifest, err error) {
	dir = path.Join(from, "node_modules", name)
	raw, err := fs.ReadFile(c.installed, path.Join(dir, "package.json"))
	if errors.Is(err, fs.ErrNotExist) && from != "." {
		return c.resolve(path.Dir(from), name)
	}
	if err != nil {
		return "", m, fmt.Errorf("%w; add the package to cmd/ohifpack/licences/package.json", err)
	}
	err = json.Unmarshal(raw, &m)
	return dir, m, err
}

// read returns a package's licence files, or else the licence in its README, or else its declaration.
func (c collector) read(dir string, m manifest) ([]licence.Text, error) {
	files, err := fs.Sub(c.installed, dir)
	if err != nil {
		return nil, err
	}
	component := m.Name + " " + m.Version
	texts, err := licence.Read(files, component)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(texts, licence.Text.IsLicence); i >= 0 {
		if m.License == "" || strings.HasPrefix(m.License, "SEE LICENSE") {
			return texts, licence.CheckText(texts[i].Body)
		}
		return texts, licence.CheckName(m.License)
	}
	text := licence.Text{Component: component, File: "package.json, author: " + m.author()}
	text.Body = "These packages have no licence file. They declare the licence " + m.License +
		",\nwhose terms appear elsewhere in this text."
	readme, _ := fs.ReadFile(files, "README.md") // optional
	at := strings.LastIndex(string(readme), "\nCopyright")
	if at >= 0 && licence.CheckText(string(readme[at:])) == nil {
		text.File, text.Body = "README.md", string(readme[at:])
	}
	return append(texts, text), licence.CheckName(m.License)
}

func (m manifest) author() string {
	name, _ := m.Author.(string)
	if person, ok := m.Author.(map[string]any); ok {
		name, _ = person["name"].(string)
	}
	return cmp.Or(name, "not named")
}
