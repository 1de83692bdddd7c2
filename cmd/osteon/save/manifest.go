package save

import (
	"bufio"
	"cmp"
	"crypto/sha256"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"io/fs"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	"osteon/dicomsvc/textfile"
)

const (
	manifestName = "manifest.csv"
	journalName  = workDir + "/journal"
)

var columns = []string{"file", "study_uid", "instance_uid", "bytes", "sha256", "held_back", "problem", "revision"}

// An entry is what the manifest says about one study.
type entry struct {
	Name  string // of the study's directory or ZIP file
	Study string // the UID that the files have
	Files []file
	// Basis and Sum are those of export.Listed and export.Revision. An empty Basis has the next run
	// compare the Sum, and an empty Sum has it fetch the study.
	Basis, Sum string
	// Keep is set while the files may have images that the ring has lost, or has not got from an island.
	Keep     bool
	HeldBack int
	Problem  string

	// Seal is the checksum that manifest.csv gave. More is 1 plus the offset of the journal line with
	// further files, if a spreadsheet has sorted the study's rows apart.
	Seal string `json:",omitempty"`
	More int64  `json:",omitempty"`
}

type file struct {
	Name      string // from the top of the folder, with slashes
	Instances string // SOP Instance UIDs; a ZIP file has several, with spaces between them
	Bytes     int64
	SHA256    string
}

// seal sorts the files, and returns a checksum that shows whether somebody has changed the rows.
func (e *entry) seal() string {
	slices.SortFunc(e.Files, func(a, b file) int { return cmp.Compare(a.Name, b.Name) })
	return fmt.Sprintf("%.6x", sha256.Sum256(fmt.Appendln(nil, e.Study, e.Files, e.Basis, e.Sum, e.Keep, e.HeldBack, e.Problem)))
}

// A manifest lists the files of a folder. During a run it is a journal, with a line of JSON for each
// entry. A later line replaces an earlier one, and the next run continues a journal that is left.
// Memory holds only two numbers for each study.
type manifest struct {
	root    *os.Root
	journal *os.File
	size    int64
	seed    maphash.Seed
	// lines has twice the offset of each study's last line, plus 1 once the run has visited the study.
	lines map[uint64]int64
}

func openManifest(root *os.Root) (m *manifest, err error) {
	m = &manifest{root: root, seed: maphash.MakeSeed(), lines: map[uint64]int64{}}
	if m.journal, err = root.OpenFile(journalName, os.O_RDWR, 0); err == nil {
		err = m.scan(math.MaxInt64, func(offset, length int64, e *entry) error {
			m.lines[m.key(e.Name)], m.size = 2*offset, offset+length
			return nil
		})
		err = cmp.Or(err, m.journal.Truncate(m.size))
	} else if errors.Is(err, fs.ErrNotExist) {
		if m.journal, err = root.OpenFile(journalName+".new", os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600); err != nil {
			return nil, err
		}
		if err = cmp.Or(m.readCSV(), m.journal.Sync(), m.journal.Close()); err == nil { // Windows renames no open file
			err = root.Rename(journalName+".new", journalName)
		}
		if err == nil {
			m.journal, err = root.OpenFile(journalName, os.O_RDWR, 0)
		}
	}
	if err != nil {
		m.journal.Close()
		return nil, err
	}
	return m, nil
}

func (m *manifest) key(name string) uint64 { return maphash.String(m.seed, name) }

// scan visits the lines before end. It stops at a line that a crash has torn.
func (m *manifest) scan(end int64, visit func(offset, length int64, e *entry) error) error {
	in := bufio.NewReader(io.NewSectionReader(m.journal, 0, end))
	for offset := int64(0); ; {
		var e entry
		line, err := in.ReadBytes('\n')
		if err != nil && err != io.EOF {
			return err
		} else if err != nil || json.Unmarshal(line, &e) != nil {
			return nil
		}
		if err := visit(offset, int64(len(line)), &e); err != nil {
			return err
		}
		offset += int64(len(line))
	}
}

// put replaces the entry of a study. An entry without files removes it.
func (m *manifest) put(e entry) error {
	line, _ := json.Marshal(e) // strings and numbers cannot fail
	if _, err := m.journal.WriteAt(append(line, '\n'), m.size); err != nil {
		return err
	}
	key := m.key(e.Name)
	m.lines[key], m.size = 2*m.size+m.lines[key]%2, m.size+int64(len(line))+1
	return nil
}

// visit returns the entry of a study, and marks the study as one that the ring has.
func (m *manifest) visit(name string) (entry, error) {
	e, err := m.get(name)
	if len(e.Files) == 0 && err == nil {
		err = m.put(e)
	}
	m.lines[m.key(name)] |= 1
	return e, err
}

// get returns the entry of a study. It has no files if the manifest lacks the study, or if its rows
// were changed. So nothing is removed because of a row that an export did not write.
func (m *manifest) get(name string) (e entry, _ error) {
	at, isListed := m.lines[m.key(name)]
	for more := at/2 + 1; isListed && more > 0; {
		var part entry
		if err := json.NewDecoder(io.NewSectionReader(m.journal, more-1, m.size)).Decode(&part); err != nil {
			return e, fmt.Errorf("read %s: %w", journalName, err)
		}
		part.Files = append(part.Files, e.Files...)
		e, more = part, min(part.More, more-1)
	}
	isForeign := func(f file) bool { return studyOf(f.Name) != name }
	if e.Name != name || e.Seal != "" && e.Seal != e.seal() || slices.ContainsFunc(e.Files, isForeign) {
		return entry{Name: name}, nil
	}
	e.Seal, e.More = "", 0
	return e, nil
}

// each visits the entries that have files. visit may call put.
func (m *manifest) each(visit func(e entry, isVisited bool) error) error {
	return m.scan(m.size, func(offset, _ int64, line *entry) error {
		at := m.lines[m.key(line.Name)]
		if at/2 != offset {
			return nil
		}
		e, err := m.get(line.Name)
		if err != nil || len(e.Files) == 0 {
			return err
		}
		return visit(e, at%2 == 1)
	})
}

// readCSV fills the journal from manifest.csv, in any encoding, separator and order that a
// spreadsheet may have given it. It skips a row that names no file of an export.
func (m *manifest) readCSV() error {
	f, err := m.root.Open(manifestName)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close()
	unreadable := func(why error) error {
		return fmt.Errorf("%s cannot be read: %w; put it back, or move it away to have every study compared", manifestName, why)
	}
	text := bufio.NewReader(textfile.NewReader(f))
	var head string
	for !strings.Contains(head, "sha256") || !strings.Contains(head, "revision") { // a title may come first
		if err == io.EOF {
			return unreadable(errors.New("it lacks the column sha256 or revision"))
		} else if err != nil {
			return unreadable(err)
		}
		head, err = text.ReadString('\n')
		head = strings.ToLower(strings.ReplaceAll(head, " ", ""))
	}
	in := csv.NewReader(io.MultiReader(strings.NewReader(head), text))
	if in.FieldsPerRecord, in.LazyQuotes = -1, true; strings.ContainsAny(head, ",;\t") {
		in.Comma = rune(head[strings.IndexAny(head, ",;\t")])
	}
	names, err := in.Read()
	var e entry
	flush := func() error {
		if at, isListed := m.lines[m.key(e.Name)]; isListed {
			e.More = at/2 + 1
		}
		if e.Name == "" {
			return nil
		}
		return m.put(e)
	}
	for err == nil {
		var row []string
		row, err = in.Read()
		cell := func(column string) string {
			if i := slices.Index(names, column); i >= 0 && i < len(row) {
				return strings.TrimSpace(row[i])
			}
			return ""
		}
		f := file{Name: strings.ReplaceAll(cell("file"), `\`, "/"), Instances: cell("instance_uid"), SHA256: cell("sha256")}
		name, revision := studyOf(f.Name), strings.Split(cell("revision"), "-")
		if name == "" || len(revision) != 4 || revision[3] == "" {
			continue
		}
		if name != e.Name {
			if err := flush(); err != nil {
				return err
			}
			e = entry{Name: name, Study: cell("study_uid"), Problem: cell("problem"), Keep: revision[0] == "keep", Basis: revision[1], Sum: revision[2], Seal: revision[3]}
			e.HeldBack, _ = strconv.Atoi(cell("held_back")) // a wrong number breaks the seal
		}
		f.Bytes, _ = strconv.ParseInt(cell("bytes"), 10, 64)
		e.Files = append(e.Files, f)
	}
	if err != io.EOF {
		return unreadable(err)
	}
	return flush()
}

// writeCSV replaces manifest.csv.
func (m *manifest) writeCSV() error {
	return replace(m.root, manifestName, func(w io.Writer) error {
		out := csv.NewWriter(w)
		out.Write(columns) // the writer keeps its first error
		err := m.each(func(e entry, _ bool) error {
			state := "v1"
			if e.Keep {
				state = "keep"
			}
			revision := strings.Join([]string{state, e.Basis, e.Sum, e.seal()}, "-")
			for _, f := range e.Files {
				out.Write([]string{f.Name, e.Study, f.Instances, strconv.FormatInt(f.Bytes, 10), f.SHA256, strconv.Itoa(e.HeldBack), e.Problem, revision})
			}
			return nil
		})
		out.Flush()
		return cmp.Or(err, out.Error())
	})
}

// replace writes a file so that a crash leaves either the old or the new one.
func replace(root *os.Root, name string, fill func(io.Writer) error) error {
	f, err := root.OpenFile(workDir+"/"+name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err := cmp.Or(fill(f), f.Sync(), f.Close()); err != nil {
		return err
	}
	return root.Rename(workDir+"/"+name, name)
}
