package audit

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestVerifyFindsTampering(t *testing.T) {
	origin, id, fifth := fill(t, empty(t), "a", 10), termOf("a"), read(5)
	edit := func(key []byte, change func([]byte) []byte) func(*pebble.DB) error {
		return func(db *pebble.DB) error {
			value, err := get(db, key)
			return errors.Join(err, db.Set(key, change(value), nil))
		}
	}
	remove := func(key []byte) func(*pebble.DB) error {
		return func(db *pebble.DB) error { return db.Delete(key, nil) }
	}
	flip := func(fromEnd int) func([]byte) []byte {
		return func(b []byte) []byte { b[len(b)-fromEnd] ^= 1; return b }
	}
	rename := func(b []byte) []byte { return bytes.Replace(b, []byte("user2"), []byte("user1"), 1) }
	for name, c := range map[string]struct {
		tamper func(*pebble.DB) error
		index  int64
		what   string
	}{
		"changed":      {edit(entryKey(id, 5), rename), 5, "changed"},
		"emptied":      {edit(entryKey(id, 5), func([]byte) []byte { return nil }), 5, "changed"},
		"inner hash":   {edit(entryKey(id, 7), func(b []byte) []byte { b[70] ^= 1; return b }), 7, "changed"},
		"removed":      {remove(entryKey(id, 5)), 5, "removed"},
		"first":        {remove(entryKey(id, 0)), 0, "removed"},
		"cut":          {remove(entryKey(id, 9)), 9, "cut"},
		"added":        {edit(entryKey(id, 10), bytes.Clone), 10, "not part"},
		"root":         {edit(logKey(id), flip(9)), -1, "root"},
		"hidden":       {remove(indexKeys(id, 5, &fifth)[0]), -1, "indexes"},
		"false counts": {edit(append(addsPrefix(id, 1), entryKey(id, 2)[1:]...), bytes.Clone), -1, "indexes"},
		"no head":      {remove(logKey(id)), -1, "log that was removed"},
		"bad head":     {edit(logKey(id), func(b []byte) []byte { return b[:9] }), -1, "malformed"},
	} {
		t.Run(name, func(t *testing.T) {
			s := empty(t)
			replicate(t, s, origin, "a", epoch)
			must(t, c.tamper(s.db))
			report, err := s.Verify(t.Context())
			must(t, err)
			if p := report.Problems; len(p) != 1 || p[0].Index != c.index || !strings.Contains(p[0].What, c.what) {
				t.Errorf("problems %+v, want %q at %d", p, c.what, c.index)
			}
			must(t, s.Drop(t.Context(), "a"))
			replicate(t, s, origin, "a", epoch)
			intact(t, s, 10)
		})
	}
}

func TestReadersReportAMissingEntry(t *testing.T) {
	s := fill(t, empty(t), "a", 4)
	must(t, s.db.Delete(entryKey(termOf("a"), 2), nil))
	_, err := s.List(t.Context(), Filter{}, "", 9)
	wantErr(t, err, ErrDamaged)
	_, err = s.Export("a", 0, 4, 1<<20)
	wantErr(t, err, ErrDamaged)
	_, err = s.Expire(t.Context(), day(9))
	wantErr(t, err, ErrDamaged)
	wantErr(t, s.Damage(), ErrDamaged)
}

func TestVerifyFindsADamagedTable(t *testing.T) {
	fs := vfs.NewMem()
	s := fill(t, openAt(t, fs, "audit"), "a", 200)
	must(t, errors.Join(s.db.Flush(), s.Close()))
	names, err := fs.List("audit")
	must(t, err)
	for _, name := range names {
		if strings.HasSuffix(name, ".sst") {
			f, err := fs.OpenReadWrite("audit/"+name, vfs.WriteCategoryUnspecified)
			must(t, err)
			_, err = f.WriteAt([]byte("rot"), 100)
			must(t, errors.Join(err, f.Close()))
		}
	}
	s = openAt(t, fs, "audit")
	report, err := s.Verify(t.Context())
	if err != nil || len(report.Problems) == 0 {
		t.Errorf("Verify: %+v, %v", report, err)
	}
	wantErr(t, s.Damage(), ErrDamaged)
	add(t, s, read(200))
}
