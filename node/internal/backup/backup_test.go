package backup

import (
	"bytes"
	"context"
	crand "crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/audit/replica"
	"osteon/dicomsvc/rescue"
	"osteon/erasure/bucket"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/statefile"
	"osteon/raft/catalog"
	"osteon/raft/ring"
	"osteon/raft/setting"
	"osteon/raft/vault"
)

var update = flag.Bool("update", false, "write the golden backup again")

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A site is a catalog with its Keeper. Its audit log is a text with one byte for each entry.
type site struct {
	*Keeper
	t          *testing.T
	now        time.Time
	jump       time.Duration // how far now is ahead of the trusted time
	key, audit string
}

func newSite(t *testing.T) *site {
	fs := vfs.NewMem()
	root := must(vault.CreateRootKeyFile(fs, "/root.key", crand.Reader))
	v := must(vault.Create(vault.Config{FS: fs, Dir: "/node/vault", Ring: place.RingID{7}, Root: root, Rand: crand.Reader}))
	s := &site{t: t, now: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)}
	must(0, fs.MkdirAll("/copy", 0o700))
	s.Keeper = New(Config{
		FS: fs, Dir: "/node", Vault: v, Catalog: must(catalog.Open(catalog.Config{FS: fs, Dir: "/catalog", MAC: v.MAC})),
		CaughtUp: func() bool { return true }, Room: func() error { return nil }, SaveIdentity: func() error { return nil },
		AuditSizes: func() map[string]int64 { return map[string]int64{"log": int64(len(s.audit))} },
		WriteAudit: func(_ context.Context, w io.Writer, from map[string]int64) error {
			_, err := io.WriteString(w, s.audit[from["log"]:])
			return err
		},
		Copy: Folder(fs, "/copy"), Tends: func(context.Context) (bool, error) { return true, nil },
		LockFrom: func() time.Time { return s.now },
		Now:      func() time.Time { return s.now }, Trusted: func() time.Time { return s.now.Add(-s.jump) }, Log: slog.New(slog.DiscardHandler),
	})
	t.Cleanup(func() { s.cfg.Catalog.Close() })
	s.do(setting.Edition.Put(catalog.EditionBackup))
	s.newKey()
	return s
}

func (s *site) newKey() {
	s.key = must(rescue.NewRecoveryKey())
	s.do(setting.Escrow.Put([]string{must(rescue.RecipientOf(s.key))}))
}

func (s *site) do(c catalog.Command) {
	entry := must(catalog.Encode(catalog.Batch{Time: s.now, Commands: []catalog.Command{c}}))
	s.cfg.Catalog.Apply([]ring.Entry{{Index: s.cfg.Catalog.Applied() + 1, Term: 1, Data: entry}})
}

func (s *site) tick(d time.Duration) {
	s.now = s.now.Add(d)
	for _, j := range s.Jobs() {
		must(0, j.Step(s.t.Context()))
	}
}

func describe(ctx context.Context, c *catalog.Catalog, audit string) string {
	hash, index, err := c.StateHash(ctx)
	return fmt.Sprintf("%.8x %d %s", must(hash, err), index, audit)
}

func (s *site) live() string { return describe(s.t.Context(), s.cfg.Catalog, s.audit) }

func restored(ctx context.Context, in *bucket.Bucket, key string, at time.Time) (string, error) {
	b, err := Open(ctx, config.Env{FS: vfs.NewMem(), Rand: crand.Reader, Now: dayOfRestore}, key, at, in)
	if err != nil {
		return "", err
	}
	var audit bytes.Buffer
	c, _, err := b.Load(ctx, "/scratch", &audit)
	if err != nil {
		return "", err
	}
	defer c.Close()
	return describe(ctx, c, audit.String()), nil
}

func (s *site) want(at time.Time, want string) {
	s.t.Helper()
	for _, c := range []*chain{s.local, s.copy} {
		if got, err := restored(s.t.Context(), c.in, s.key, at); got != want {
			s.t.Fatalf("%s gives %q, %v for %v; want %q", c.in, got, err, at, want)
		}
	}
}

func (s *site) generations() []*generation { return must(list(s.t.Context(), s.local.in)) }

func TestEveryStepOfAMonthComesBack(t *testing.T) {
	for seed := range uint64(3) {
		s, dice, past := newSite(t), rand.New(rand.NewPCG(seed, 39)), map[time.Time]string{}
		for range 40 {
			for range dice.IntN(4) {
				s.do(catalog.PutSetting{Key: fmt.Sprint("key ", dice.IntN(8)), Value: make([]byte, dice.IntN(3))})
				s.audit += "abc"[dice.IntN(4):]
			}
			switch dice.IntN(12) {
			case 0, 1:
				s.Keeper = New(s.cfg)
			case 2:
				must(0, s.cfg.Catalog.TrimTrail(func(uint64, time.Time) bool { return true }))
			case 3:
				s.newKey()
			}
			s.tick([]time.Duration{every, every, 100 * time.Hour}[dice.IntN(3)])
			past[s.now] = s.live()
		}
		for at, want := range past {
			if s.now.Sub(at) < kept {
				s.want(at, want)
			}
		}
		s.tick(2 * kept)
		if n := len(s.generations()); n > 2 {
			t.Errorf("seed %d: %d generations stay", seed, n)
		}
		s.want(time.Time{}, s.live())
	}
}

func TestCostFollowsTheChange(t *testing.T) {
	s, value := newSite(t), make([]byte, 32<<10)
	for i := range partBytes/len(value) + 8 {
		must(crand.Read(value))
		s.do(catalog.PutSetting{Key: fmt.Sprint(i), Value: value})
	}
	s.tick(every)
	before := s.generations()[0]
	s.tick(100 * generationMin)
	s.Keeper = New(s.cfg)
	s.do(setting.RingName.Put("new"))
	s.tick(every)
	all := s.generations()
	added := slices.DeleteFunc(all[0].files, func(f bucket.Version) bool { return slices.Contains(before.files, f) })
	if before.last().parts != 2 || len(all) != 1 || len(added) != 1 || added[0].Size > 1024 {
		t.Errorf("after %d parts, one setting added %v to %d generations", before.last().parts, added, len(all))
	}
	s.want(time.Time{}, s.live())
}

func TestDamageIsNeverPassedOver(t *testing.T) {
	s := newSite(t)
	for i := range 3 {
		s.do(setting.RingName.Put(fmt.Sprint(i)))
		s.tick(every)
	}
	g := s.generations()[0]
	for i, f := range g.files {
		path, sound := "/node/"+f.Name, must(g.file(t.Context(), f.Name))
		flipped := bytes.Clone(sound)
		flipped[len(flipped)-1] ^= 1
		for _, bad := range [][]byte{flipped, bytes.Clone(sound[:len(sound)-1]), {}, must(g.file(t.Context(), g.files[(i+1)%3].Name))} {
			must(0, statefile.Write(s.cfg.FS, path, bad))
			if _, err := restored(t.Context(), g.in, s.key, time.Time{}); !errors.As(err, new(*DamageError)) {
				t.Errorf("%s with %d bytes: %v", f.Name, len(bad), err)
			}
		}
		must(0, statefile.Write(s.cfg.FS, path, sound))
	}
	must(0, g.in.Remove(t.Context(), g.files[1].Name))
	var damage *DamageError
	if _, err := restored(t.Context(), g.in, s.key, time.Time{}); !errors.As(err, &damage) || !damage.Sound.Equal(g.steps[0].at) {
		t.Errorf("without a step: %v", err)
	}
	s.tick(tidyEvery)
	s.want(time.Time{}, s.live())
	must(0, s.cfg.FS.RemoveAll("/node/backup"))
	s.tick(every)
	s.want(time.Time{}, s.live())
}

func TestOldKeysLeaveBothBackups(t *testing.T) {
	s := newSite(t)
	s.tick(every)
	former := s.key
	s.newKey()
	s.tick(every)
	if _, err := restored(t.Context(), s.local.in, former, time.Time{}); !errors.Is(err, rescue.ErrLocked) || len(s.generations()[0].keys) != 1 {
		t.Errorf("a former recovery key: %v", err)
	}
	s.cfg.Vault.Use(must(s.cfg.Vault.Draw(1)))
	s.now = s.now.Add(time.Second)
	must(0, s.Leave(t.Context(), 2))
	if must(s.local.opensBefore(t.Context(), 2)) || !must(s.CopyOpensBefore(t.Context(), 2)) {
		t.Error("want the old keys only in the copy")
	}
	if s.tick(every); must(s.CopyOpensBefore(t.Context(), 2)) {
		t.Error("the copy keeps the old keys")
	}
	s.want(time.Time{}, s.live())
}

func TestGoldenBackup(t *testing.T) {
	if *update {
		s := newSite(t)
		for _, name := range []string{"first", ""} {
			s.do(setting.RingName.Put(name))
			s.audit += "entry"
			s.tick(every)
		}
		must(0, os.RemoveAll("testdata/v1"))
		must(vfs.Clone(s.cfg.FS, vfs.Default, "/node/backup", "testdata/v1/backup"))
		must(0, errors.Join(os.WriteFile("testdata/v1/test-identity", []byte(s.key), 0o644), os.WriteFile("testdata/v1/state", []byte(s.live()), 0o644)))
	}
	got, err := restored(t.Context(), Folder(vfs.Default, "testdata/v1"), string(must(os.ReadFile("testdata/v1/test-identity"))), time.Time{})
	if want := string(must(os.ReadFile("testdata/v1/state"))); got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func FuzzStep(f *testing.F) {
	f.Add([]byte(stepMagic + "\x02{}\x01a\x00\x01b\x01\x01c\x02d\x00audit"))
	again := func(b []byte) ([]byte, error) {
		var out bytes.Buffer
		c, err := decode(bytes.NewReader(b))
		if err == nil {
			err = c.encode(&out)
		}
		return out.Bytes(), err
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if first, err := again(b); err == nil && !bytes.Equal(first, must(again(first))) {
			t.Errorf("%q changes when it is read and written", first)
		}
	})
}

func TestUnreadableAuditLogDoesNotHoldTheCatalogBack(t *testing.T) {
	s := newSite(t)
	s.tick(every)
	s.do(setting.RingName.Put("new"))
	want, write := s.live(), s.cfg.WriteAudit
	s.audit, s.cfg.WriteAudit = "entry", func(context.Context, io.Writer, map[string]int64) error { return io.ErrUnexpectedEOF }
	for _, j := range slices.Repeat(s.Jobs(), 2) {
		if j.Step(t.Context()) == nil {
			t.Errorf("%s reports no failure", j.Name)
		}
	}
	s.want(time.Time{}, want)
	s.cfg.WriteAudit = write
	s.tick(auditPause)
	s.want(time.Time{}, s.live())
}

func TestLaterCatalogWinsOverLaterClock(t *testing.T) {
	s := newSite(t)
	s.tick(time.Hour)
	s.do(setting.RingName.Put("new"))
	s.now = s.now.Add(-time.Minute)
	must(0, s.copy.extend(t.Context()))
	if b := must(Open(t.Context(), config.Env{}, s.key, time.Time{}, s.local.in, s.copy.in)); b.of.in != s.copy.in {
		t.Errorf("got %s", b)
	}
}

func TestMendedAuditLogBeginsOneGeneration(t *testing.T) {
	s := newSite(t)
	s.audit = "common, dropped branch"
	s.tick(every)
	const log = "log" + replica.MendedSuffix
	s.audit = "common, undone"
	s.cfg.AuditSizes = func() map[string]int64 { return map[string]int64{log: int64(len(s.audit))} }
	s.cfg.WriteAudit = func(_ context.Context, w io.Writer, from map[string]int64) error {
		_, err := io.WriteString(w, s.audit[from[log]:])
		return err
	}
	s.tick(every)
	s.want(time.Time{}, s.live())
	began := s.local.now.name
	if s.tick(every); s.local.now.name != began {
		t.Error("another generation began")
	}
}
