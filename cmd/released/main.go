// Command released records what a release offers, so that tests fail when a later change removes
// any of it. To record a release, run this in the root of the repository and commit the new files:
//
//	go run ./cmd/released COMMIT
//
// COMMIT is the release's short hash. The command reads that commit from a temporary clone, and
// never replaces a record. It writes below cmd/released:
//
//   - api_COMMIT_test.go holds the exported Go API, without the lines of earlier records. The file
//     stops compiling when a change removes a name or alters a type.
//   - testdata/COMMIT holds the commands and flags, the settings, the exit codes, the OpenAPI
//     document and the metrics. The tests TestKeepsReleased* here and in cmd/osteon check them.
//     Package releasetest describes the format.
package main

import (
	"bytes"
	"errors"
	"fmt"
	"go/format"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const home = "cmd/released"

func main() {
	if len(os.Args) != 2 || !regexp.MustCompile(`^[0-9a-f]{7,40}$`).MatchString(os.Args[1]) {
		fmt.Fprintln(os.Stderr, "usage: released COMMIT (a hash of at least 7 digits)")
		os.Exit(2)
	}
	if err := run(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "released:", err)
		os.Exit(1)
	}
}

func run(commit string) error {
	name := "api_" + commit[:7] + "_test.go"
	earlier, _ := filepath.Glob(filepath.Join(home, "api_*_test.go")) // the pattern is valid
	if len(earlier) == 0 {
		return errors.New("run this command in the root of the repository")
	}
	if slices.Contains(earlier, filepath.Join(home, name)) {
		return fmt.Errorf("release %s is already recorded", commit)
	}
	work, err := os.MkdirTemp("", "released")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	checkout, records := filepath.Join(work, "checkout"), filepath.Join(work, "records")
	if err := checkOut(commit, checkout); err != nil {
		return err
	}
	source, err := recordAPI(checkout, commit[:7], earlier)
	if err != nil {
		return err
	}
	if err := survey(checkout, records); err != nil {
		return err
	}
	if err := os.CopyFS(filepath.Join(home, "testdata", commit[:7]), os.DirFS(records)); err != nil {
		return err
	}
	return writeBelow(home, name, source)
}

// recordAPI returns a test file that holds what the API in checkout adds to the earlier records.
func recordAPI(checkout, commit string, earlier []string) ([]byte, error) {
	packages, err := load(checkout)
	if err != nil {
		return nil, err
	}
	r := record{imports: map[string]string{}, earlier: map[string]bool{}}
	for _, path := range earlier {
		if err := r.readEarlier(path); err != nil {
			return nil, err
		}
	}
	for _, p := range packages {
		r.addPackage(p)
	}
	return format.Source(r.file(commit))
}

// load compiles the module in dir and returns its importable packages.
func load(dir string) ([]*types.Package, error) {
	list := exec.Command("go", "list", "-trimpath", "-export", "-f", `{{if ne .Name "main"}}{{.ImportPath}} {{.Export}}{{end}}`, "./...")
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
		if export == "" || strings.Contains(path+"/", "/internal/") {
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
