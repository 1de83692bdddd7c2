package main

import (
	"embed"
	"errors"
	"fmt"
	"io"
	"io/fs"
)

//go:embed licences
var licenceFiles embed.FS

type licencesCmd struct{}

// Run prints the text that cmd/licences generated for this build.
func (licencesCmd) Run(g *Globals) error { return printLicences(g, licenceFiles) }

func printLicences(g *Globals, files fs.FS) error {
	raw, err := fs.ReadFile(files, "licences/LICENCES.txt")
	if err != nil {
		return errors.New("this program was built without its licence texts; build it with make build")
	}
	text := string(raw)
	return g.print(map[string]string{"text": text}, func(w io.Writer) { fmt.Fprint(w, text) })
}
