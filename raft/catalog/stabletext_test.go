package catalog

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
	"unicode"
)

// Apply checks each signature against this text, so every build must write the same one.
func TestARequestQuotesNewCharactersAsTheReleasesDo(t *testing.T) {
	const name, quoted = "é \U0001FAE9\u1C89", `"é \U0001fae9\u1c89"`
	for _, r := range []Request{
		{Kind: EraseStudies, Why: name},
		{Kind: EraseStudies, Patient: PatientKey{ID: name}},
		{Kind: AdmitApprover, Approver: Approver{Name: name}},
		{Kind: SetRetention, Rules: []RetentionRule{{Name: name, Years: 1}}},
	} {
		if text := string(r.Text("ring")); !strings.Contains(text, quoted) {
			t.Errorf("the text lacks %s:\n%s", quoted, text)
		}
	}
}

// The digest is that of fmt.Sprintf in Go 1.26, which built the releases.
func TestStableTextQuotesEveryCharacterAsTheReleasesDo(t *testing.T) {
	const released = "706f3ee6036b6529e788fd799b8643e60b9bf5883b78c95d040738d5e7126e96"
	h := sha256.New()
	for r := range unicode.MaxRune + 1 {
		fmt.Fprint(h, StableText("%q %q\n", string(r)+"\xff", []string{"é" + string(r)}))
	}
	if got := fmt.Sprintf("%x", h.Sum(nil)); got != released {
		t.Errorf("the quoted characters have the digest %s, want %s: stored keys would not be found", got, released)
	}
}

// A newer Go quotes other characters, so the key that a release has stored would not be found.
func TestNoSourceFileHashesATextThatFmtHasQuoted(t *testing.T) {
	hashed := regexp.MustCompile(`(Sum256|UIDHash|Fprint\(h,).*fmt\.(Sprintf|Appendf)\(.*%q|Fprintf\(h, .*%q`)
	cachesInMemory := map[string]bool{"dicomsvc/share/deidentified.go": true, "raft/catalog/bookmarks.go": true}
	root, files := os.DirFS("../.."), 0
	for _, dir := range []string{"dicomsvc", "erasure", "node", "raft"} {
		err := fs.WalkDir(root, dir, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
				return err
			}
			source, err := fs.ReadFile(root, name)
			if line := hashed.Find(source); line != nil && !cachesInMemory[name] {
				t.Errorf("%s: use StableText in %s", name, line)
			}
			files++
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if files == 0 {
		t.Error("no source file was read")
	}
}
