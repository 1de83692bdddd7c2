package save

import (
	"archive/zip"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
)

const (
	// workDir exists during a run, and after one that was killed.
	workDir = ".export"
	// stageDir gets each study before it takes its place.
	stageDir = workDir + "/new"
	// asideDir gets the files that are in an export's way, and that the manifest does not list.
	asideDir = "set-aside"
)

// exportedName matches the files that an export writes.
var exportedName = regexp.MustCompile(`^([0-9][0-9.]*|no-uid-[0-9a-f]+)(\.zip|/(\d{8}\.dcm|DICOMDIR|MISSING\.TXT|DICOM/S\d{7}/I\d{7}))$`)

// studyOf returns the directory or ZIP file of an exported file, and "" for any other name.
func studyOf(name string) string {
	if !exportedName.MatchString(name) {
		return ""
	}
	study, _, _ := strings.Cut(name, "/")
	return study
}

func isStudy(name string) bool { return studyOf(name) != "" || studyOf(name+"/DICOMDIR") != "" }

// A folder holds the export of all studies. Its root keeps every change inside, whatever links it has.
type folder struct {
	root *os.Root
	*manifest
	// checked is when the last run ended, by the clock of the file system.
	checked time.Time
}

// exported returns the files of a study below dir that are named like those of an export.
func (f folder) exported(dir, study string) (names []string, _ error) {
	tree, _ := fs.Sub(f.root.FS(), dir) // dir is a valid name
	err := fs.WalkDir(tree, study, func(name string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() && studyOf(name) != "" {
			names = append(names, name)
		}
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return names, err
}

// describe reads a file below dir. Files with the same content hold the same, although two ZIP files
// differ in their dates.
func (f folder) describe(dir, name string) (d file, content string, _ error) {
	in, err := f.root.Open(path.Join(dir, name))
	if err != nil {
		return d, "", err
	}
	defer in.Close()
	sum := sha256.New()
	if d.Bytes, err = io.Copy(sum, in); err != nil {
		return d, "", err
	}
	d.Name, d.SHA256 = name, fmt.Sprintf("%x", sum.Sum(nil))
	members, err := zip.NewReader(in, d.Bytes)
	if path.Ext(name) != ".zip" || err != nil {
		d.Instances = instanceIn(name, io.NewSectionReader(in, 0, d.Bytes))
		return d, d.SHA256, nil
	}
	var instances []string
	for _, member := range members.File {
		if r, err := member.Open(); err == nil {
			instances = append(instances, instanceIn(member.Name, r))
			r.Close()
		}
	}
	sum.Reset()
	for _, member := range members.File {
		fmt.Fprintln(sum, member.Name, member.UncompressedSize64, member.CRC32)
	}
	d.Instances = strings.Join(strings.Fields(strings.Join(instances, " ")), " ")
	return d, string(sum.Sum(nil)), nil
}

// instanceIn returns the SOP Instance UID of a file, or "" if it is no instance.
func instanceIn(name string, r io.Reader) string {
	meta, _, _, err := dicom.ReadPart10(r)
	if err != nil || path.Base(name) == "DICOMDIR" {
		return ""
	}
	return plainUID(meta.String(dicom.MediaStorageSOPInstanceUID))
}

var oddInUID = regexp.MustCompile(`[^0-9A-Za-z.]`)

// plainUID keeps a spreadsheet from taking a malformed UID for a formula.
func plainUID(uid string) string { return oddInUID.ReplaceAllLiteralString(uid, "_") }

// isChanged reports whether a listed file is gone or differs. It reads only a file that was written
// after the last run.
func (f folder) isChanged(listed file) bool {
	info, err := f.root.Lstat(listed.Name)
	if err != nil || !info.Mode().IsRegular() || info.Size() != listed.Bytes {
		return true
	} else if info.ModTime().Before(f.checked) {
		return false
	}
	now, _, err := f.describe(".", listed.Name)
	return err != nil || now.SHA256 != listed.SHA256
}

// staged describes the files of a study in stageDir.
func (f folder) staged(study string) (files []file, _ error) {
	names, err := f.exported(stageDir, study)
	for _, name := range names {
		d, _, err := f.describe(stageDir, name)
		if err != nil {
			return nil, err
		}
		files = append(files, d)
	}
	return files, err
}

// twinOf returns the file that has the name and the content of a staged one, if there is one.
func (f folder) twinOf(name string) (_ file, exists bool) {
	if info, err := f.root.Lstat(name); err != nil || !info.Mode().IsRegular() {
		return file{}, false
	}
	twin, has, err1 := f.describe(".", name)
	_, wanted, err2 := f.describe(stageDir, name)
	return twin, err1 == nil && err2 == nil && has == wanted
}

// swap replaces the files of old with those of next, which wait in stageDir. It removes no other
// file. One that is in the way stays if it has the right content, and is set aside otherwise.
func (f folder) swap(old, next entry) error {
	var others []string // files of the user, or of an export without a manifest
	if len(old.Files) == 0 {
		var err error
		if others, err = f.exported(".", old.Name); err != nil {
			return err
		}
	}
	isListed, stays := map[string]bool{}, map[string]bool{}
	both := entry{Name: next.Name, Study: cmp.Or(next.Study, old.Study), Files: slices.Clone(old.Files), Keep: old.Keep}
	for _, listed := range old.Files {
		isListed[listed.Name] = true
	}
	for i, added := range next.Files {
		if isListed[added.Name] {
			continue
		} else if twin, exists := f.twinOf(added.Name); exists {
			next.Files[i], stays[added.Name] = twin, true
		}
		others, both.Files = append(others, added.Name), append(both.Files, next.Files[i])
	}
	for _, name := range slices.DeleteFunc(others, func(name string) bool { return stays[name] }) {
		if err := f.setAside(name); err != nil {
			return err
		}
	}
	// After a crash, the next run knows the files of both versions, and fetches the study again.
	if err := f.put(both); err != nil {
		return err
	}
	for _, listed := range old.Files {
		if err := f.remove(listed.Name); err != nil {
			return err
		}
	}
	for _, added := range next.Files {
		if stays[added.Name] {
			continue
		} else if err := f.move(path.Join(stageDir, added.Name), added.Name); err != nil {
			return err
		}
	}
	return f.put(next)
}

// setAside takes a file out of the way, if it exists.
func (f folder) setAside(name string) error {
	if _, err := f.root.Lstat(name); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	to := path.Join(asideDir, name)
	for n := 2; f.has(to); n++ {
		to = fmt.Sprintf("%s/%s.%d", asideDir, name, n)
	}
	err := f.move(name, to)
	f.prune(name)
	return err
}

func (f folder) has(name string) bool {
	_, err := f.root.Lstat(name)
	return err == nil
}

func (f folder) move(from, to string) error {
	if err := f.root.MkdirAll(path.Dir(to), 0o700); err != nil {
		return err
	}
	return f.root.Rename(from, to)
}

func (f folder) remove(name string) error {
	if err := f.root.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f.prune(name)
	return nil
}

// prune removes the directories above a file that have become empty.
func (f folder) prune(name string) {
	for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
		if info, err := f.root.Lstat(dir); err != nil || !info.IsDir() || f.root.Remove(dir) != nil {
			return
		}
	}
}

// strangers visits the exported studies of which the manifest lists nothing, and that the run has
// not visited.
func (f folder) strangers(visit func(name string)) error {
	top, err := f.root.Open(".")
	if err != nil {
		return err
	}
	defer top.Close()
	for {
		names, err := top.Readdirnames(1000)
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		for _, name := range names {
			if study, isPart := strings.CutSuffix(name, ".part"); isPart && isStudy(study) { // release 1.0.0 was interrupted there
				visit(name)
			}
			if f.lines[f.key(name)]%2 == 1 || !isStudy(name) {
				continue
			}
			e, err := f.get(name)
			if err != nil {
				return err
			}
			if files, _ := f.exported(".", name); len(e.Files) == 0 && len(files) > 0 { // an unreadable one is no export's
				visit(name)
			}
		}
	}
}
