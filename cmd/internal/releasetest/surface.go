// Package releasetest compares an interface of the program, such as its command line, with the
// records of all releases. Only tests import it. Command released writes the records.
//
// A record is the file cmd/released/testdata/COMMIT/KIND.txt. Each line has the name of one item
// and then its traits, separated by tabs. A later version must keep every item and every trait.
// A trait that begins with "!" is a demand on the user, such as a required flag. For a demand the
// rule is reversed: a released item may lose a demand, but may not gain one.
package releasetest

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var recordDir = flag.String("released.record", "", "directory for new records; cmd/released sets it")

// A Surface holds the traits of each item of an interface.
type Surface map[string][]string

// Add adds an item, or more traits to it.
func (s Surface) Add(item string, traits ...string) { s[item] = append(s[item], traits...) }

// Check fails the test for each difference from a release that would break a user of that release.
// The calling package must be directly below cmd.
func (s Surface) Check(t *testing.T, kind string) {
	t.Helper()
	if len(s) == 0 {
		t.Fatalf("the test found no %s", kind)
	}
	if *recordDir != "" {
		if err := os.WriteFile(filepath.Join(*recordDir, kind+".txt"), s.encode(), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	records, err := filepath.Glob(filepath.Join("..", "released", "testdata", "*", kind+".txt"))
	if err != nil || len(records) == 0 {
		t.Fatalf("no release has the record %s.txt (error: %v)", kind, err)
	}
	for _, record := range records {
		text, err := os.ReadFile(record)
		if err != nil {
			t.Fatal(err)
		}
		for _, problem := range s.breaks(decode(text)) {
			t.Errorf("release %s: %s", filepath.Base(filepath.Dir(record)), problem)
		}
	}
}

func (s Surface) breaks(released Surface) (problems []string) {
	for _, item := range slices.Sorted(maps.Keys(released)) {
		traits, exists := s[item]
		if !exists {
			problems = append(problems, item+" is gone")
			continue
		}
		for _, trait := range released[item] {
			if !strings.HasPrefix(trait, "!") && !slices.Contains(traits, trait) {
				problems = append(problems, fmt.Sprintf("%s has lost %q", item, trait))
			}
		}
		for _, trait := range traits {
			if strings.HasPrefix(trait, "!") && !slices.Contains(released[item], trait) {
				problems = append(problems, item+" now "+trait[1:])
			}
		}
	}
	return problems
}

func (s Surface) encode() (text []byte) {
	for _, item := range slices.Sorted(maps.Keys(s)) {
		traits := slices.Compact(slices.Sorted(slices.Values(s[item])))
		text = fmt.Appendln(text, strings.Join(append([]string{item}, traits...), "\t"))
	}
	return text
}

func decode(text []byte) Surface {
	s := Surface{}
	for line := range strings.Lines(string(text)) {
		fields := strings.Split(strings.TrimRight(line, "\r\n"), "\t")
		s.Add(fields[0], fields[1:]...)
	}
	return s
}
