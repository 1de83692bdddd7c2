package export

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"hash"
	"io"
	"math/big"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dul"
)

// A body is a stream whose size is known before it is written.
type body interface {
	io.WriterTo
	Size() int64
}

// A file is one object as it leaves.
type file struct {
	series                  string // tells one folder from the next, and is never written
	class, instance, syntax string
	header                  *dicom.Dataset // for the DICOMDIR
	meta                    []byte
	body                    body
	stray                   bool // see catalog.Whose
}

// An archive is a tar or a ZIP that is being written.
type archive struct {
	format Format
	tar    *tar.Writer
	zip    *zip.Writer
	now    time.Time
	folder string // precedes every name in a Bundle
	broken bool   // a file was written in part
	// missing is the content of MissingText.
	missing string

	files, folders int
	series         string
	directory      dicom.Directory
	instances      hash.Hash // the same files get the same DICOMDIR
}

func newArchive(format Format, w io.Writer, now time.Time) *archive {
	a := &archive{format: format, now: now, instances: sha256.New()}
	if format == ZIP {
		a.zip = zip.NewWriter(w)
	} else {
		a.tar = tar.NewWriter(w)
	}
	return a
}

func (a *archive) add(f file) error {
	a.files++
	if a.format == Files {
		return a.write(fmt.Sprintf("%08d.dcm", a.files), f)
	}
	name := a.nextName(f.series)
	a.list(f, name)
	return a.write(strings.Join(name, "/"), f)
}

// nextName returns the place of the latest file in a file set.
func (a *archive) nextName(series string) []string {
	if series != a.series {
		a.series = series
		a.folders++
	}
	return []string{"DICOM", fmt.Sprintf("S%07d", a.folders), fmt.Sprintf("I%07d", a.files)}
}

// list adds a file to the DICOMDIR.
func (a *archive) list(f file, name []string) {
	add := a.directory.Add
	if f.stray {
		add = a.directory.AddStray
	}
	add(f.header, f.class, f.instance, f.syntax, name...)
	fmt.Fprintln(a.instances, f.instance)
}

// create begins a file in a ZIP. Nothing is compressed, because pixels hardly shrink.
func (a *archive) create(name string) (io.Writer, error) {
	return a.zip.CreateHeader(&zip.FileHeader{Name: a.folder + name, Method: zip.Store, Modified: a.now})
}

func (a *archive) write(name string, f file) (err error) {
	var w io.Writer = a.tar
	if a.zip != nil {
		w, err = a.create(name)
	} else {
		err = a.tar.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(f.meta)) + f.body.Size(), Format: tar.FormatPAX})
	}
	if err == nil {
		_, err = w.Write(f.meta)
	}
	if err == nil {
		_, err = f.body.WriteTo(w)
	}
	a.broken = err != nil
	return err
}

// writeLists writes the DICOMDIR and the list of held-back objects.
func (a *archive) writeLists(held []Held) error {
	if a.format != Files && a.files > 0 {
		if err := a.writeDirectory(); err != nil {
			return err
		}
	}
	if len(held) > 0 {
		return a.writeHeld(held)
	}
	return nil
}

// close ends the archive with its lists.
func (a *archive) close(held []Held) error {
	if err := a.writeLists(held); err != nil {
		return err
	}
	if a.missing != "" {
		if err := a.write(MissingText, file{body: strings.NewReader(a.missing)}); err != nil {
			return err
		}
	}
	if a.zip == nil {
		return a.tar.Close()
	}
	return a.zip.Close()
}

func (a *archive) writeDirectory() error {
	id := a.instances.Sum(nil)[:16]
	id[6], id[8] = id[6]&0x0F|0x80, id[8]&0x3F|0x80 // a UUID of version 8
	uid := "2.25." + new(big.Int).SetBytes(id).String()
	meta := dicom.AppendMeta(nil, dicom.MediaStorageDirectoryStorage, uid, dicom.ExplicitVRLittleEndian, dul.ImplementationClassUID, dul.ImplementationVersion, "")
	encoded, err := a.directory.Encode(meta)
	if err != nil {
		return err
	}
	return a.write("DICOMDIR", file{body: bytes.NewReader(encoded)})
}

func (a *archive) writeHeld(held []Held) error {
	if a.zip == nil {
		list, _ := json.Marshal(held) // strings and numbers cannot fail
		return a.write(HeldBackJSON, file{body: bytes.NewReader(list)})
	}
	text := []byte("These objects are not included, because they may identify the patient:\r\n\r\n")
	for _, h := range held {
		text = fmt.Append(text, h, "\r\n")
	}
	return a.write(HeldBackText, file{body: bytes.NewReader(text)})
}
