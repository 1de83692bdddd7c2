// Command released records the exported Go API of a release as a test file. The file stops
// compiling when a later change removes a name or alters a type, so programs that were written
// against the release keep working.
//
//	git worktree add /tmp/release COMMIT
//	go run ./cmd/released /tmp/release COMMIT > cmd/released/api_COMMIT_test.go
package main

import (
	"bytes"
	"fmt"
	"go/format"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"strings"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: released CHECKOUT COMMIT")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "released:", err)
		os.Exit(1)
	}
}

func run(checkout, commit string) error {
	packages, err := load(checkout)
	if err != nil {
		return err
	}
	r := record{imports: map[string]string{}}
	for _, p := range packages {
		r.addPackage(p)
	}
	source, err := format.Source(r.file(commit))
	if err != nil {
		return err
	}
	_, err = os.Stdout.Write(source)
	return err
}

// load compiles the module in dir and returns its importable packages.
func load(dir string) ([]*types.Package, error) {
	list := exec.Command("go", "list", "-export", "-f", `{{if ne .Name "main"}}{{.ImportPath}} {{.Export}}{{end}}`, "./...")
	list.Dir, list.Stderr = dir, os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("list the packages in %s: %w", dir, err)
	}
	exports := map[string]string{}
	from := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		data, err := os.ReadFile(exports[path])
		return io.NopCloser(bytes.NewReader(data)), err
	})
	var packages []*types.Package
	for line := range strings.Lines(string(out)) {
		path, export, _ := strings.Cut(strings.TrimSpace(line), " ")
		if export == "" {
			continue
		}
		exports[path] = export
		p, err := from.Import(path)
		if err != nil {
			return nil, err
		}
		packages = append(packages, p)
	}
	return packages, nil
}
