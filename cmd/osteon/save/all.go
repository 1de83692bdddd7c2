package save

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/export"
	"osteon/dicomsvc/rescue"
	"osteon/dicomsvc/textfile"
	"osteon/node/config"
)

var (
	// ErrOtherFolder means that a folder holds the export of another ring, or one with other options.
	ErrOtherFolder = errors.New("the directory holds another export")
	// ErrStopped means that an export has ended early. The next one continues it.
	ErrStopped = errors.New("the export stopped")
)

// These texts go into the manifest.
const (
	problemQuestion  = "The study, or a part of it, may be another person's. Answer its question in osteon qc list."
	problemAmbiguous = "Another person has this Patient ID, and the files name no issuer. Give the patient an issuer, and export without --original."
	problemKept      = "These files have images that the ring does not show, and may have lost. Import or delete them."
	problemFailed    = "The last export could not bring this study up to date."
)

// stateName is the file that says how a folder was made, and how current it is.
const stateName = "export.json"

type state struct {
	Version int    `json:"version"`
	Ring    string `json:"ring"`
	Life    string `json:"life"`
	// Change is the number of the change feed that the studies in the manifest have reached.
	Change  uint64 `json:"change"`
	Options string `json:"options"`
}

func optionsOf(r export.Request) string {
	options := "--format " + string(r.Format)
	add := func(applies bool, option string) {
		if applies {
			options += " " + option
		}
	}
	add(r.Original, "--original")
	add(r.WithIssuer, "--with-issuer")
	add(r.Profile != "", "--deidentify-profile "+r.Profile)
	add(r.Content != "", "--content "+string(r.Content))
	return options
}

// A Report says what All has done.
type Report struct {
	Dir     string `json:"dir"`
	Studies int    `json:"studies"` // written by this run
	Files   int    `json:"files"`
	There   int    `json:"there_already"`
	// Hidden are studies of which nothing is shown: all of it was rejected.
	Hidden  int `json:"hidden"`
	Removed int `json:"removed"`
	Failed  int `json:"failed"`
	// Partial counts the studies with a problem, and Uncopied at least those that a migration still owes.
	Partial  int `json:"partial"`
	Uncopied int `json:"uncopied"`
	// Unlisted counts the studies in the folder that neither the manifest nor the ring has.
	Unlisted int  `json:"unlisted"`
	SetAside bool `json:"set_aside"`
	// InDoubt is set if nodes that did not answer may hold further studies.
	InDoubt bool `json:"in_doubt"`
	// HeldBack lists the objects that the profile held back in this run, by the original UID of their
	// study. Held counts them for the whole folder.
	HeldBack map[string][]export.Held `json:"held_back,omitempty"`
	Held     int                      `json:"held,omitempty"`
}

// Flaws says why the folder is no whole and current copy of the archive.
func (r Report) Flaws() (flaws []string) {
	add := func(n int, format string) {
		if n > 0 {
			flaws = append(flaws, fmt.Sprintf(format, n))
		}
	}
	add(r.Failed, "%d studies were not exported: fix the causes above, then run the same command again")
	add(r.Partial, "%d studies have the problems above: resolve them, then run the same command again")
	add(r.Uncopied, "a migration has yet to copy at least %d studies: run the same command again when osteon migrate status shows its end")
	add(r.Unlisted, "%d studies in the directory are not in its manifest: delete or move them")
	add(r.Held, "objects held back because they may identify the patient: %d")
	if r.InDoubt {
		flaws = append(flaws, "nodes that may hold new studies do not answer: run the same command again when osteon status shows them up")
	}
	if r.SetAside {
		flaws = append(flaws, filepath.Join(r.Dir, asideDir)+" has outdated or foreign files that the manifest did not list: delete or move it")
	}
	return flaws
}

// An update is one run of All.
type update struct {
	folder
	Report
	from    Source
	request export.Request
	tell    func(study, problem string)
	// isRestored is set if the folder may know more than the ring, whose feed then tells nothing.
	isRestored bool
	// isCutOff is set if the node may show images that have not reached the rest of the ring.
	isCutOff bool
}

// All writes every study into dir, or brings an earlier export there up to date. It removes only
// files that the manifest lists. tell gets each problem of a study. Errors: ErrOtherFolder, ErrStopped.
func All(ctx context.Context, from Source, r export.Request, dir string, tell func(study, problem string)) (Report, error) {
	u := &update{from: from, request: r, tell: tell, Dir: dir, HeldBack: map[string][]export.Held{}}
	at, err := from.ExportPosition(ctx)
	if err == nil {
		err = os.MkdirAll(dir, 0o700)
	}
	if err == nil {
		u.root, err = os.OpenRoot(dir)
	}
	if err != nil {
		return u.Report, err
	}
	defer u.root.Close()
	if err := u.root.MkdirAll(workDir, 0o700); err != nil {
		return u.Report, err
	}
	lock, err := vfs.Default.Lock(filepath.Join(dir, workDir, "lock"))
	if err != nil {
		return u.Report, fmt.Errorf("cannot lock %s; wait until the other export into it has ended: %w", dir, err)
	}
	defer func() {
		if lock.Close(); !u.has(journalName) {
			u.root.RemoveAll(workDir)
		}
	}()
	u.Uncopied, u.InDoubt = at.Uncopied, at.InDoubt
	err = u.run(ctx, at)
	return u.Report, err
}

func (u *update) run(ctx context.Context, at export.Position) error {
	now := state{Version: 1, Ring: at.Ring, Life: at.Life, Change: at.Change, Options: optionsOf(u.request)}
	var last state
	text, err := u.root.ReadFile(stateName)
	if err == nil {
		if text, err = textfile.Decode(text); err == nil {
			err = json.Unmarshal(text, &last)
		}
	} else if errors.Is(err, fs.ErrNotExist) {
		last, err = state{Version: 1, Ring: now.Ring, Options: now.Options}, nil
	}
	switch {
	case err != nil:
		return fmt.Errorf("%s cannot be read: %w; put it back, or delete it to have every study compared", stateName, err)
	case last.Version == 0:
		return fmt.Errorf("%w: osteon did not write its %s; move that file away, or name a new directory", ErrOtherFolder, stateName)
	case last.Version != now.Version:
		return fmt.Errorf("%w: a later release has made it; use that release", ErrOtherFolder)
	case last.Ring != now.Ring:
		return fmt.Errorf("%w: it is that of another ring; name a new directory", ErrOtherFolder)
	case last.Options != now.Options:
		return fmt.Errorf("%w: it was made with %s; repeat these options, or name a new directory", ErrOtherFolder, last.Options)
	case last.Life == now.Life && last.Change > now.Change && !at.IsCurrent:
		return fmt.Errorf("%w: the directory is more recent than this node, which is behind the others; try again later, or at another node", config.ErrRing)
	}
	if u.manifest, err = openManifest(u.root); err != nil {
		return err
	}
	defer u.journal.Close()
	if len(u.lines) == 0 {
		last = now
	}
	if info, missing := u.root.Stat(stateName); missing == nil && len(u.lines) > 0 {
		u.checked = info.ModTime()
	} else {
		err = u.record(last)
	}
	u.isRestored, u.isCutOff = last.Life != now.Life || last.Change > now.Change, at.InDoubt && !at.IsCurrent
	if err == nil {
		err = u.studies(ctx, last.Change)
	}
	// The number advances last, so that a run after an interruption looks at the same changes again.
	if failed := u.writeCSV(); failed != nil || err != nil {
		if failed == nil {
			err = cmp.Or(err, u.dropJournal())
		}
		return fmt.Errorf("%w: %w", ErrStopped, cmp.Or(err, failed))
	}
	u.SetAside = u.has(asideDir)
	return cmp.Or(u.record(now), u.dropJournal())
}

func (u *update) dropJournal() error { return cmp.Or(u.journal.Close(), u.root.Remove(journalName)) }

func (u *update) record(s state) error {
	return replace(u.root, stateName, func(w io.Writer) error { return json.NewEncoder(w).Encode(s) })
}

// studies updates each study of the ring, and then removes those that the ring no longer has.
func (u *update) studies(ctx context.Context, since uint64) error {
	for after := ""; ; {
		page, err := u.from.ExportList(ctx, u.request.Profile, after, since)
		if err != nil {
			return err
		} else if len(page) == 0 {
			break
		}
		for _, l := range page {
			if err := u.study(ctx, l); err != nil {
				return err
			}
			after = l.Study
		}
	}
	err := u.each(func(e entry, isVisited bool) error {
		if isVisited {
			return nil
		}
		e.Keep = e.Keep || u.isRestored
		e, err := u.replace(e, entry{Name: e.Name})
		u.count(e.Study, e)
		return err
	})
	if err != nil {
		return err
	}
	return u.strangers(func(name string) {
		u.Unlisted++
		u.tell(name, "The directory has this study, but neither its manifest nor the ring does.")
	})
}

// study updates one study. Its error ends the run.
func (u *update) study(ctx context.Context, l export.Listed) error {
	name := rescue.FileName(l.Name)
	if u.request.Format == export.ZIP {
		name += ".zip"
	}
	old, err := u.visit(name)
	if err != nil {
		return err
	}
	old.Keep = len(old.Files) > 0 && (old.Keep || u.isRestored)
	now, err := u.refresh(ctx, l, old)
	if err == nil {
		u.count(l.Study, now)
		return nil
	}
	// The entry may have changed. It must not pass for current when the feed's number advances.
	now, failed := u.get(name)
	if failed == nil {
		now.Sum, now.Keep, now.Problem = "", old.Keep, problemFailed
		failed = u.put(now)
	}
	if failed != nil {
		return failed
	}
	if errors.Is(err, config.ErrRing) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || ctx.Err() != nil {
		return err
	}
	u.Failed++
	u.tell(l.Study, err.Error())
	return nil
}

func (u *update) count(study string, e entry) {
	if u.Held += e.HeldBack; e.Problem != "" {
		u.Partial++
		u.tell(study, e.Problem)
	}
}

// refresh fetches a study unless the folder has it as the ring does, and returns its entry.
func (u *update) refresh(ctx context.Context, l export.Listed, old entry) (entry, error) {
	mayStay := old.Sum != "" && !l.Verdict.IsPart() && !l.InQuestion && !slices.ContainsFunc(old.Files, u.isChanged)
	if mayStay && old.Basis == l.Basis && !l.Changed && !old.Keep && old.Problem == "" {
		u.There++
		return old, nil
	}
	r := u.request
	r.Study = l.Study
	rev, err := u.from.Revision(ctx, r)
	if err != nil {
		return old, err
	}
	next := entry{Name: old.Name, Study: plainUID(l.Name), Basis: l.Basis, Sum: l.Basis + rev.Sum, Keep: u.isCutOff && l.Changed}
	if rev.IsAmbiguous {
		next.Problem = problemAmbiguous
	}
	switch {
	case rev.Sum == "":
		u.Hidden++
		return u.replace(old, entry{Name: old.Name})
	case mayStay && old.Sum == next.Sum:
		u.There++
		next.Files, next.HeldBack = old.Files, old.HeldBack
		return next, u.put(next)
	}
	if err := u.root.RemoveAll(stageDir); err != nil {
		return old, err
	}
	done, err := Study(ctx, u.from, r, filepath.Join(u.Dir, stageDir, old.Name))
	if err != nil {
		return old, err
	}
	if later, err := u.from.Revision(ctx, r); err != nil {
		return old, err
	} else if later != rev { // the study has changed during its download
		next.Sum = ""
	}
	if done.Missing = strings.TrimPrefix(done.Missing, "Study "+l.Name+": "); l.InQuestion {
		done.Missing = strings.TrimSpace(done.Missing + " " + problemQuestion)
	}
	if done.Missing != "" {
		next.Sum, next.Problem = "", strings.TrimSpace(done.Missing+" "+next.Problem)
	}
	next.HeldBack = len(done.HeldBack)
	for _, object := range done.HeldBack {
		u.HeldBack[l.Study] = append(u.HeldBack[l.Study], object)
		u.tell(l.Study, fmt.Sprint("held back: ", object))
	}
	if next.Files, err = u.staged(old.Name); err != nil {
		return old, err
	}
	if next, err = u.replace(old, next); err == nil && next.Problem != problemKept && done.Files > 0 {
		u.Studies, u.Files = u.Studies+1, u.Files+done.Files
	}
	return next, err
}

// replace is swap, unless the folder may then lose the last copy of an image. It returns the entry
// that is in force.
func (u *update) replace(old, next entry) (entry, error) {
	if old.Keep && !u.covers(next.Files, old.Files) {
		old.Basis, old.Problem = "", problemKept
		return old, u.put(old)
	}
	err := u.swap(old, next)
	if len(next.Files) == 0 && len(old.Files) > 0 && err == nil {
		u.Removed++
	}
	return next, err
}

// covers reports whether some files have all instances of those others that still exist.
func (u *update) covers(files, others []file) bool {
	has := map[string]bool{}
	for _, f := range files {
		for uid := range strings.FieldsSeq(f.Instances) {
			has[uid] = true
		}
	}
	for _, f := range others {
		for uid := range strings.FieldsSeq(f.Instances) {
			if !has[uid] && u.has(f.Name) {
				return false
			}
		}
	}
	return true
}
