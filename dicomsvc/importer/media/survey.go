package media

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
)

// An Item is a file and what an import should do with it.
type Item struct {
	File
	Kind    Kind
	Content Content
	// Skip says why the file is passed over. Err says why it cannot be imported. At most one is set.
	Skip string
	Err  error
	// IsUndecided is set if the content ended before Size, and Identify needed more of it.
	IsUndecided bool

	isDiscCopy bool // the file is a ZIP archive or a disc image
	isInViewer bool // the file lies in the folder of a viewer
}

// BesideImages is why a document on a disc is passed over.
const BesideImages = "it lies beside DICOM files, where it usually belongs to the viewer; to import it, name the file itself"

// Identify reads the beginning of a file that the user named, and decides about it.
func Identify(f File) Item {
	r, err := f.Open()
	if errors.Is(err, errReplaced) {
		return Item{File: f, Kind: Replaced, Skip: err.Error()}
	}
	if err != nil {
		return Item{File: f, Kind: Other, Err: err}
	}
	defer r.Close()
	head, err := ReadHead(r)
	if err != nil {
		return Item{File: f, Kind: Other, Err: fmt.Errorf("read the file: %w", err)}
	}
	item := Item{File: f, Kind: Sniff(head)}
	if hasAt(head, 0, zipSplit) && closedName.MatchString(strings.ToLower(f.Name)) {
		item.Kind = Other // the first of several parts
	}
	switch item.Kind {
	case Directory:
		item.Skip = "a DICOMDIR only lists other files"
	case Archive:
		item.isDiscCopy = isZIP(head) || isDiscImage(head)
		if slices.Contains(officeExtensions, strings.ToLower(path.Ext(f.Name))) {
			item.Kind, item.Content, item.Skip = Other, Office, officeFile
		}
	case Document, Other:
		if item.judge(head); item.Skip != "" && isProgram(f.Name, head) {
			item.searchProgram(io.MultiReader(bytes.NewReader(head), r))
		}
	}
	return item
}

// packageExtensions end the names of programs and office files in ZIP format. An archive with any
// other name is opened, because a download is often named by a UID or a date.
var packageExtensions = strings.Fields(`.jar .war .ear .jmod .apk .ipa .appx .msix .xap .xpi .nupkg .whl .egg .nw .pak .key .epub`)

// Survey decides about all files of one folder or archive. The result also has a failed item for
// each file that a DICOMDIR lists and that is missing. The only error is that of ctx.
func Survey(ctx context.Context, files []File) ([]Item, error) {
	items := make([]Item, len(files))
	for i, f := range files {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		item := Identify(f)
		if item.Kind == Archive && slices.Contains(packageExtensions, strings.ToLower(path.Ext(f.Name))) {
			item.Kind, item.Skip = Other, "a program or an office file in ZIP format"
		}
		items[i] = item
	}
	markViewers(items)
	setting := SettingOf(items)
	hasDiscCopy := slices.ContainsFunc(items, func(item Item) bool { return item.Kind == Archive && item.isDiscCopy })
	for i, item := range items {
		if hasDiscCopy && item.Kind == Document && item.Content == "" {
			items[i].Skip = BesideImages
		}
		setting.Apply(&items[i])
	}
	items = checkDirectories(items)
	checkNumbered(items)
	return items, nil
}

var digits = regexp.MustCompile(`[0-9]+`)

// checkNumbered fails an unknown file whose name differs from that of a DICOM file beside it only
// in numbers. A broken copy leaves such files empty or full of zeros.
func checkNumbered(items []Item) {
	patternOf := func(item Item) string {
		folder, name := path.Split(item.Name)
		return folder + digits.ReplaceAllString(name, "0")
	}
	isImage := map[string]bool{}
	for _, item := range items {
		if item.Kind == DICOM && digits.MatchString(path.Base(item.Name)) {
			isImage[patternOf(item)] = true
		}
	}
	for i, item := range items {
		if item.Kind == Other && item.Err == nil && isImage[patternOf(item)] {
			items[i].Skip, items[i].Err = "", errNumbered
		}
	}
}

var errNumbered = errors.New("it is named like the DICOM files beside it, but it is not DICOM; " +
	"it may be damaged, so get a new copy")

// HasImages reports whether the items include DICOM files, or archives that may hold some.
func HasImages(items []Item) bool {
	return slices.ContainsFunc(items, func(item Item) bool { return item.Kind != Document && item.Kind != Other })
}

// SkipDocuments passes over the documents among items.
func SkipDocuments(items []Item) {
	for i := range items {
		if items[i].Kind == Document && items[i].Err == nil {
			items[i].Skip = BesideImages
		}
	}
}

var errUnchecked = errors.New("the disc could not be checked for missing files, because its DICOMDIR cannot be read; " +
	"compare the studies with the disc's label, or ask for a new copy")

// checkDirectories fails the files that a DICOMDIR lists, but that are missing or are not DICOM.
// Without this, a scratched disc would pass for a complete one.
func checkDirectories(items []Item) []Item {
	listed := map[string]string{}
	listedMax := len(items) + FilesMax // if there are more, many files are reported as missing
	for i, item := range items {
		if item.Kind != Directory {
			continue
		}
		names, err := readDirectory(item.File)
		if err != nil {
			items[i].Skip, items[i].Err = "", errUnchecked
		}
		for _, name := range names {
			if name = path.Join(path.Dir(item.Name), name); len(listed) < listedMax {
				listed[foldName(name)] = name
			}
		}
	}
	for i, item := range items {
		key := foldName(item.Name)
		if _, ok := listed[key]; ok && item.Kind == Other && item.Err == nil {
			items[i].Skip, items[i].Err = "", errors.New("the DICOMDIR lists this file, but it is not DICOM; the disc may be damaged")
		}
		delete(listed, key)
	}
	for _, name := range slices.Sorted(maps.Values(listed)) {
		items = append(items, Item{File: File{Name: name}, Kind: DICOM, Err: errors.New("the DICOMDIR lists this file, but it is missing; ask for a complete copy")})
	}
	return items
}

// foldName removes what operating systems and copying programs change in the names of a disc.
func foldName(name string) string {
	name = strings.ToLower(path.Clean(name))
	for _, suffix := range []string{";1", ".", ".dcm"} {
		name = strings.TrimSuffix(name, suffix)
	}
	return name
}

// readDirectory returns the paths that a DICOMDIR lists, relative to its folder (PS3.3 §F.3).
func readDirectory(f File) (names []string, err error) {
	if f.Size > indexBytesMax {
		return nil, ErrLimit
	}
	r, err := f.Open()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	_, syntax, body, err := dicom.ReadPart10(r)
	if err != nil {
		return nil, err
	}
	set, err := dicom.NewScanner(io.LimitReader(body, indexBytesMax), syntax, dicom.Limits{}).Header()
	if err != nil {
		return nil, err
	}
	if !set.Has(dicom.DirectoryRecordSequence) {
		return nil, io.ErrUnexpectedEOF
	}
	for _, record := range dicom.ItemsOf(set, dicom.DirectoryRecordSequence) {
		if inUse, ok := record.Int(dicom.RecordInUseFlag); ok && inUse == 0 || record.String(dicom.DirectoryRecordType) == "PRIVATE" {
			continue
		}
		if name := strings.Join(record.Strings(dicom.ReferencedFileID), "/"); name != "" {
			names = append(names, label(name))
		}
	}
	return names, nil
}
