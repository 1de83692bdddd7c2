// Command licences writes the text that osteon licences prints: the licences and notices of Osteon,
// of Go, of each linked module and of the embedded viewer. It fails if a module has no licence, or
// one that cmd/internal/licence does not list. Run it at the top of the repository:
//
//	go run ./cmd/licences [-os GOOS] [-arch GOARCH] FILE
package main

import (
	"archive/zip"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"osteon/cmd/internal/licence"
)

const viewerArchive = "node/console/ohif/dist/ohif.zip"

func main() {
	goos := flag.String("os", "", "the GOOS of the build")
	goarch := flag.String("arch", "", "the GOARCH of the build")
	flag.Parse()
	if flag.NArg() != 1 {
		fmt.Fprintln(os.Stderr, "usage: licences [-os GOOS] [-arch GOARCH] FILE")
		os.Exit(2)
	}
	text, err := generate(".", *goos, *goarch)
	if err == nil {
		err = os.WriteFile(flag.Arg(0), []byte(text), 0o644)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "licences:", err)
		os.Exit(1)
	}
}

// generate returns the text for the program as it is built from root for one system.
func generate(root, goos, goarch string) (string, error) {
	own, err := concatenate(os.DirFS(root), "NOTICE", "LICENSE")
	if err != nil {
		return "", err
	}
	packages, err := linkedPackages(root, goos, goarch)
	if err != nil {
		return "", err
	}
	texts, err := moduleTexts(packages)
	if err != nil {
		return "", err
	}
	viewer, err := viewerText(filepath.Join(root, viewerArchive))
	if err != nil {
		return "", fmt.Errorf("%s: %w; delete it and run make ohif", viewerArchive, err)
	}
	return own + licence.Format(texts) + licence.Rule + "\n" + viewer, nil
}

func viewerText(path string) (string, error) {
	archive, err := zip.OpenReader(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "This build does not contain the OHIF viewer.\n", nil
	}
	if err != nil {
		return "", err
	}
	defer archive.Close()
	text, err := concatenate(archive, "LICENSE.txt", "THIRD-PARTY.txt")
	return "The OHIF viewer\n\n" + text, err
}

func concatenate(files fs.FS, first, second string) (string, error) {
	a, errFirst := fs.ReadFile(files, first)
	b, errSecond := fs.ReadFile(files, second)
	return string(a) + licence.Rule + "\n" + string(b), errors.Join(errFirst, errSecond)
}
