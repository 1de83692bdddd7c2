package save

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"osteon/dicomsvc/export"
	"osteon/dicomsvc/verdict"
	"osteon/node/config"
	"osteon/raft/catalog"
)

const (
	ann = "A ROE^ANN 19500203"
	bob = "B POE^BOB 19600304"
)

// three stores three studies, of which the first has two images, and exports them.
func (w *world) three() {
	w.Helper()
	w.store("2.25.1", 2, ann)
	w.store("2.25.1", 3, ann)
	w.store("2.25.2", 1, ann)
	w.store("2.25.3", 1, bob)
	w.export(0, "2.25.1", "2.25.2", "2.25.3")
}

func TestARepeatedExportFollowsEachChange(t *testing.T) {
	for _, format := range []export.Format{export.Files, export.DICOMDIR, export.ZIP} {
		inWorld(t, func(w *world) {
			w.request.Format = format
			wantInstances := func(want string) {
				w.Helper()
				var got []string
				for _, row := range w.rows()[1:] {
					for uid := range strings.FieldsSeq(row[2]) {
						if got = append(got, strings.TrimPrefix(uid, "2.25.")); !strings.HasPrefix(uid, row[1]+".") {
							w.Errorf("%s: the row %q has the wrong study", format, row)
						}
					}
				}
				if slices.Sort(got); strings.Join(got, " ") != want {
					w.Fatalf("%s: the manifest has %q, want %s", format, got, want)
				}
			}
			w.three()
			if r := w.export(0); r.There != 3 || w.revisions != 0 {
				w.Errorf("%s: without a change: %+v after %d comparisons", format, r, w.revisions)
			}
			w.store("2.25.1", 1, ann)
			w.move("2.25.2", "C", "DOE^CARL")
			w.export(0, "2.25.1", "2.25.2")
			wantInstances("1.1.1 1.1.2 1.1.3 2.1.1 3.1.1")
			for _, row := range w.rows() {
				if row[1] == "2.25.2" && !strings.Contains(w.read(row[0]), "DOE^CARL") {
					w.Errorf("%s: %s has the former patient", format, row[0])
				}
			}
			w.reject("2.25.1", "2.25.1.1.2")
			w.reject("2.25.2")
			w.delete("2.25.3")
			if r := w.export(0, "2.25.1"); r.Removed != 2 {
				w.Errorf("%s: %+v, want two removed studies", format, r)
			}
			wantInstances("1.1.1 1.1.3")
			w.wantFiles(map[export.Format]string{
				export.Files: "2.25.1/1.dcm 2.25.1/2.dcm", export.ZIP: "2.25.1.zip",
				export.DICOMDIR: "2.25.1/DICOM/S0000001/I0000001 2.25.1/DICOM/S0000001/I0000002 2.25.1/DICOMDIR",
			}[format])
		})
	}
}

func TestAnExportRestoresItsOwnFilesAndKeepsTheUsers(t *testing.T) {
	inWorld(t, func(w *world) {
		w.three()
		w.must(os.Remove(filepath.Join(w.dir, "2.25.1/00000002.dcm")))
		w.write("2.25.2/00000001.dcm", "cut short")
		w.write("2.25.3/notes.txt", "mine")
		w.write("2.25.1/00000009.dcm", "mine")
		w.delete("2.25.3")
		w.export(0, "2.25.1", "2.25.2")
		w.wantFiles("2.25.1/1.dcm 2.25.1/2.dcm 2.25.1/9.dcm 2.25.2/1.dcm 2.25.3/notes.txt")

		w.write("2.25.2/00000002.dcm", "in the way")
		w.store("2.25.2", 2, ann)
		w.export(1, "2.25.2")
		if got := w.read("set-aside/2.25.2/00000002.dcm"); got != "in the way" {
			w.Errorf("the user's file has become %q", got)
		}
	})
}

func TestAnExportDestroysNoFileThatItDidNotWrite(t *testing.T) {
	inWorld(t, func(w *world) {
		w.write(stateName, `{"notes": "mine"}`)
		if _, err := w.try(); !errors.Is(err, ErrOtherFolder) || w.read(stateName) != `{"notes": "mine"}` {
			w.Fatalf("the user's %s: %v", stateName, err)
		}
		w.dir = w.TempDir()
		w.three()
		image := w.read("2.25.2/00000001.dcm")
		w.dir = w.TempDir()
		w.write("2.25.2/00000009.dcm", image)
		w.export(1, "2.25.1", "2.25.2", "2.25.3")
		if w.read("set-aside/2.25.2/00000009.dcm") != image {
			w.Error("the user's copy of an image has changed")
		}
	})
}

func TestAnExportRewritesAnEditedFileOfTheSameSize(t *testing.T) {
	inWorld(t, func(w *world) {
		w.three()
		w.write("2.25.2/00000001.dcm", strings.Replace(w.read("2.25.2/00000001.dcm"), "ANN", "EVE", 1))
		w.export(0, "2.25.2")
	})
}

func TestAnExportTakesOverAFolderWithoutAManifest(t *testing.T) {
	for format, want := range map[export.Format]string{
		export.Files: "2.25.1/1.dcm 2.25.1/2.dcm 2.25.1/3.dcm 2.25.2/1.dcm 2.25.3/1.dcm 2.25.4/1.dcm " +
			"set-aside/2.25.1/1.dcm set-aside/2.25.1/2.dcm set-aside/2.25.2/1.dcm",
		export.ZIP: "2.25.1.zip 2.25.2.zip 2.25.3.zip 2.25.4.zip set-aside/2.25.1.zip set-aside/2.25.2.zip",
	} {
		inWorld(t, func(w *world) {
			w.request.Format = format
			w.three()
			w.store("2.25.4", 1, bob)
			w.export(0, "2.25.4")
			w.must(errors.Join(os.Remove(filepath.Join(w.dir, manifestName)), os.Remove(filepath.Join(w.dir, stateName))))
			w.store("2.25.1", 1, ann)
			w.move("2.25.2", "C", "DOE^CARL")
			w.delete("2.25.3")
			r, err := w.try()
			if w.must(err); !r.SetAside || r.Studies != 3 || r.Unlisted != 1 {
				w.Errorf("%s: %+v, want files set aside, and one study that nobody lists", format, r)
			}
			w.wantFiles(want)
			w.export(2)
		})
	}
}

func TestAnInterruptedExportGoesOn(t *testing.T) {
	inWorld(t, func(w *world) {
		w.three()
		for _, study := range []string{"2.25.1", "2.25.2"} {
			w.store(study, 7, ann)
		}
		w.store("2.25.3", 7, bob)
		killed := filepath.Join(w.TempDir(), "killed")
		w.beforeDownload = func(study string) error {
			if study == "2.25.1" {
				return nil
			}
			w.must(os.CopyFS(killed, os.DirFS(w.dir)))
			return config.ErrRing
		}
		if r, err := w.try(); !errors.Is(err, ErrStopped) || r.Studies != 1 {
			w.Fatalf("%+v, %v; want a stop after one study", r, err)
		}
		w.beforeDownload = nil
		for _, w.dir = range []string{w.dir, killed} {
			if w.dir == killed {
				w.write(journalName, w.read(journalName)+`{"Name":"2.25.2","Fi`)
			}
			w.export(0, "2.25.2", "2.25.3")
			w.wantFiles("2.25.1/1.dcm 2.25.1/2.dcm 2.25.1/3.dcm 2.25.2/1.dcm 2.25.2/2.dcm 2.25.3/1.dcm 2.25.3/2.dcm")
		}
	})
}

func TestAFailedStudyIsFetchedAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		w.three()
		w.move("2.25.2", "C", "DOE^CARL")
		w.beforeDownload = func(string) error { return errors.New("unreadable") }
		w.export(1)
		w.beforeDownload = nil
		w.export(0, "2.25.2")
	})
}

func TestAnExportSurvivesASpreadsheet(t *testing.T) {
	inWorld(t, func(w *world) {
		w.three()
		rows, text := w.rows(), "\ufeffExport of May;;\r\n;;\r\n"
		rows[0][0] = "File "
		for _, i := range []int{0, 2, 4, 1, 3} {
			slices.Reverse(rows[i])
			text += `"` + strings.ReplaceAll(strings.Join(rows[i], `";"`), "/", `\`) + "\"\r\n"
		}
		var wide []byte
		for _, unit := range utf16.Encode([]rune(text)) {
			wide = append(wide, byte(unit), byte(unit>>8))
		}
		w.write(manifestName, string(wide))
		w.write(stateName, "\ufeff"+strings.ReplaceAll(w.read(stateName), "\n", "\r\n"))
		w.delete("2.25.3")
		w.export(0)
		w.wantFiles("2.25.1/1.dcm 2.25.1/2.dcm 2.25.2/1.dcm")

		w.write(manifestName, strings.Replace(w.read(manifestName), ",2.25.2,", ",25.02.2002,", 1))
		w.export(0, "2.25.2")
		for _, other := range []string{"PK\x03\x04", "document,revision\ncontract,2\n"} {
			w.write(manifestName, other)
			if _, err := w.try(); err == nil || !strings.Contains(err.Error(), "manifest.csv cannot be read") || w.read(manifestName) != other {
				w.Errorf("the manifest %q: %v", other, err)
			}
		}
	})
}

func TestAnExportRemovesNothingOutsideItsFolder(t *testing.T) {
	inWorld(t, func(w *world) {
		w.three()
		outside := filepath.Join(w.dir, "..", "outside")
		text, row := w.read(manifestName), w.rows()[4]
		mine := []string{"../victim", "2.25.3/../../victim", "2.25.3/notes.txt", "2.25.8/00000001.dcm"}
		for _, name := range append(mine, filepath.Join(w.dir, "../victim")) {
			text += name + "," + strings.Join(row[1:], ",") + "\n"
		}
		for _, name := range mine {
			w.write(name, "mine")
		}
		w.write(manifestName, text)
		w.must(os.Rename(filepath.Join(w.dir, "2.25.2"), outside))
		w.must(os.Symlink(outside, filepath.Join(w.dir, "2.25.2")))
		w.reject("2.25.2")
		w.delete("2.25.3")
		r, err := w.try()
		if w.must(err); r.Failed != 1 || r.Unlisted != 1 || r.Removed != 1 {
			w.Errorf("%+v\n%s", r, w.problems)
		}
		for _, name := range append(mine, "../outside/00000001.dcm") {
			w.read(name)
		}
	})
}

func TestAnExportRefusesTheFolderOfAnother(t *testing.T) {
	inWorld(t, func(w *world) {
		w.three()
		w.request.Original = true
		if _, err := w.try(); !errors.Is(err, ErrOtherFolder) || !strings.Contains(err.Error(), "made with --format files;") {
			w.Errorf("other options: %v", err)
		}
		w.request.Original = false
		w.ring.Close()
		w.found(2)
		if _, err := w.try(); !errors.Is(err, ErrOtherFolder) {
			w.Errorf("another ring: %v", err)
		}
		w.wantFiles("2.25.1/1.dcm 2.25.1/2.dcm 2.25.2/1.dcm 2.25.3/1.dcm")
	})
}

// The second ring has the keys of the first, and lacks what came after a backup.
func TestAnExportKeepsWhatARestoredRingHasLost(t *testing.T) {
	inWorld(t, func(w *world) {
		w.three()
		w.ring.Close()
		w.found(1)
		w.life = "second"
		w.store("2.25.1", 2, ann)
		w.store("2.25.2", 1, ann)
		w.store("2.25.2", 2, ann)
		for _, downloads := range [][]string{{"2.25.1", "2.25.2"}, {"2.25.1"}} {
			if r := w.export(1, downloads...); r.Partial != 2 || !strings.Contains(w.problems, "2.25.3: "+problemKept) {
				w.Errorf("%+v\n%s", r, w.problems)
			}
			w.wantFiles("2.25.1/1.dcm 2.25.1/2.dcm 2.25.2/1.dcm 2.25.2/2.dcm 2.25.3/1.dcm")
		}
		w.store("2.25.1", 3, ann)
		w.must(os.RemoveAll(filepath.Join(w.dir, "2.25.3")))
		w.export(0)
	})
}

func TestNoTwoPeopleLeaveUnderOneID(t *testing.T) {
	inWorld(t, func(w *world) {
		wantIssuer := func(study int, issuer string, want bool) {
			w.Helper()
			if got := strings.Contains(w.read(fmt.Sprintf("2.25.%d/00000001.dcm", study)), issuer); got != want {
				w.Errorf("study %d names %s: %t", study, issuer, got)
			}
		}
		w.store("2.25.1", 1, "6002 ROT^RALF 19500203 EAST")
		w.store("2.25.2", 1, ann+" EAST")
		w.export(0, "2.25.1", "2.25.2")
		wantIssuer(1, "EAST", false)
		w.store("2.25.3", 1, "6002 ROSE^ROSA 19700405 WEST")
		w.export(0, "2.25.1", "2.25.3")
		wantIssuer(1, "EAST", true)
		wantIssuer(2, "EAST", false)
		wantIssuer(3, "WEST", true)

		first := w.dir
		w.dir, w.request.Original = w.TempDir(), true
		w.export(1, "2.25.1", "2.25.2", "2.25.3")
		if r := w.export(1); r.Partial != 2 || !strings.Contains(w.problems, problemAmbiguous) {
			w.Errorf("originals: %+v\n%s", r, w.problems)
		}

		w.dir, w.request.Original = first, false
		w.store("2.25.4", 1, ann+" EAST")
		w.store("2.25.5", 1, "A HAZEL^HUGO 19800506 EAST")
		if w.export(1, "2.25.4", "2.25.5"); w.problems != "2.25.5: "+problemQuestion+"\n" {
			w.Errorf("a stranger under Ann's ID: %s", w.problems)
		}
		w.move("2.25.5", "H", "HAZEL^HUGO")
		w.export(0, "2.25.5")
	})
}

func TestAPartIsWrittenAndFetchedAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		w.twoSites()
		w.store("2.25.1", 1, ann)
		w.use("b1")
		w.store("2.25.2", 1, bob)
		w.use("a1")
		w.export(0, "2.25.1", "2.25.2")

		w.ring.Net.Split("b1", "b2")
		time.Sleep(time.Minute)
		w.use("b1")
		w.put("2.25.2", 2, bob)
		w.use("a1")
		if r := w.export(2, "2.25.2"); r.There != 1 || !r.InDoubt || !strings.HasPrefix(w.problems, "2.25.2: "+verdict.Verdict{InDoubt: true}.Error()) {
			w.Errorf("%+v\n%s", r, w.problems)
		}
		w.wantFiles("2.25.1/1.dcm 2.25.2/1.dcm 2.25.2/MISSING.TXT")

		w.ring.Net.Heal()
		time.Sleep(2 * time.Minute)
		w.ring.Node("a3").Kill() // one node hides nothing
		time.Sleep(time.Minute)
		w.export(0, "2.25.2")
		w.wantFiles("2.25.1/1.dcm 2.25.2/1.dcm 2.25.2/2.dcm")
	})
}

func TestAnExportKeepsWhatOnlyAnIslandHad(t *testing.T) {
	inWorld(t, func(w *world) {
		w.twoSites()
		w.ring.Net.Split("b1", "b2")
		time.Sleep(time.Minute)
		w.use("b1")
		w.put("2.25.1", 1, ann)
		if r, err := w.try(); err != nil || r.Studies != 1 {
			w.Fatalf("on the island: %+v, %v", r, err)
		}
		w.use("a1")
		if r := w.export(2); r.Removed != 0 || w.problems != "2.25.1: "+problemKept+"\n" {
			w.Errorf("at the other site: %+v\n%s", r, w.problems)
		}
		w.ring.Net.Heal()
		time.Sleep(2 * time.Minute)
		_, err := w.try()
		w.must(err)
		w.wantFiles("2.25.1/1.dcm")
		w.reject("2.25.1")
		w.export(0)
		w.wantFiles("")
	})
}

func TestAPatientsDiscHasAStudyThatAnotherNodeHasJustStored(t *testing.T) {
	inWorld(t, func(w *world) {
		w.twoSites()
		w.store("2.25.1", 1, ann)
		w.use("b1")
		w.put("2.25.2", 1, ann)
		w.use("a1")
		if studies, _, err := w.exports.StudiesOf(w.Context(), officer, catalog.PatientKey{ID: "A"}); len(studies) != 2 {
			w.Errorf("got %q, %v; want both studies", studies, err)
		}
	})
}

func TestAPatientsDiscSaysThatItMayLackAStudy(t *testing.T) {
	inWorld(t, func(w *world) {
		w.twoSites()
		w.use("b1")
		w.store("2.25.1", 1, ann)
		w.use("a1")
		isMarked := func() bool {
			studies, mayLack, err := w.exports.StudiesOf(w.Context(), officer, catalog.PatientKey{ID: "A"})
			w.must(err)
			if !slices.Equal(studies, []string{"2.25.1"}) {
				w.Fatalf("the disc has the studies %q", studies)
			}
			return mayLack
		}
		if isMarked() {
			w.Error("the disc is marked while all nodes answer")
		}
		w.ring.Net.Split("b1", "b2")
		time.Sleep(time.Minute)
		if !isMarked() {
			w.Error("the disc has no mark while the patient's exam may go on at a site that is cut off")
		}
	})
}

// The feed of edition 7 lacks some answers about versions, so it cannot vouch for a study.
func TestAnExportDoesNotTrustTheFeedOfAnEarlierEdition(t *testing.T) {
	inWorld(t, func(w *world) {
		setEdition := func(edition string) {
			_, _, err := w.ring.Node("a1").Node().Catalog().Do(w.Context(), officer, catalog.PutSetting{Key: catalog.SettingEdition, Value: []byte(edition)})
			w.must(err)
		}
		compares := func(want int) {
			w.Helper()
			if w.export(0); w.revisions != want {
				w.Errorf("the export compared %d studies, want %d", w.revisions, want)
			}
		}
		setEdition("7")
		w.store("2.25.1", 1, ann)
		w.export(0, "2.25.1")
		compares(1)
		setEdition("8")
		compares(1)
		compares(0)
	})
}
