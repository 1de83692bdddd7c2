// Package phantomtest gives tests generated DICOM files, in memory and on disk.
package phantomtest

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"osteon/dicomsvc/phantom"
)

// Files returns the first instance of each phantom series, under names without an extension.
func Files(t *testing.T) map[string][]byte {
	t.Helper()
	files := map[string][]byte{}
	for _, o := range phantom.Objects() {
		if name, ok := strings.CutSuffix(o.Name, "-001.dcm"); ok {
			var file bytes.Buffer
			if err := o.Write(&file); err != nil {
				t.Fatal(err)
			}
			files[name] = file.Bytes()
		}
	}
	return files
}

// Folder writes files, by name, into a temporary directory and returns it.
func Folder(t *testing.T, files map[string][]byte) string {
	t.Helper()
	dir := t.TempDir()
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}
