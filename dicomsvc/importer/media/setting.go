package media

import (
	"errors"
	"path"
	"regexp"
	"slices"
	"strings"
)

// A Setting says what else a folder or an archive holds. It decides about the documents in it. The
// files of an inner archive have the greater of its setting and the outer one.
type Setting int

// The settings.
const (
	Alone       Setting = iota // no DICOM files
	AmongImages                // DICOM files, but no sign of a viewer
	OnDisc                     // DICOM files or archives, with a viewer or web pages
)

var viewerExtensions = strings.Fields(".exe .dll .jar .inf .htm .html")

// viewerFolder matches a path in the folder of a viewer, or in a disc's web pages.
var viewerFolder = regexp.MustCompile(`(?i)(viewer[^/]*|ihe_pdi|\.app)/`)

var errAmongImages = errors.New("a picture or video beside DICOM files is not stored unasked; " +
	"to import it, name the file itself and a patient")

// markViewers finds the files in a viewer's folder. The folders above all items do not count.
func markViewers(items []Item) {
	if len(items) == 0 {
		return
	}
	root, _ := path.Split(items[0].Name)
	for _, item := range items {
		for !strings.HasPrefix(item.Name, root) {
			root, _ = path.Split(root[:len(root)-1])
		}
	}
	for i := range items {
		item := &items[i]
		item.isInViewer = item.Kind != DICOM && viewerFolder.MatchString(item.Name[len(root):])
		if item.isInViewer && item.Content == Recording {
			item.Content = Graphic
		}
	}
}

// SettingOf returns the setting of the items that Survey returned.
func SettingOf(items []Item) Setting {
	hasViewer := slices.ContainsFunc(items, func(item Item) bool {
		return item.isInViewer || slices.Contains(viewerExtensions, strings.ToLower(path.Ext(item.Name)))
	})
	switch {
	case hasViewer && HasImages(items):
		return OnDisc
	case slices.ContainsFunc(items, func(item Item) bool { return item.Kind == DICOM }):
		return AmongImages
	}
	return Alone
}

// Apply passes over an item that probably belongs to a viewer. It fails a picture or a video that
// is not stored although it probably belongs to the patient.
func (s Setting) Apply(item *Item) {
	isDocument := item.Kind == Document && (item.Err == nil || errors.Is(item.Err, errAmongImages))
	switch {
	case s == Alone:
	case isDocument && (item.Content == Recording || item.Content == Graphic && s != OnDisc):
		item.Skip, item.Err = "", errAmongImages
	case isDocument, s == OnDisc && item.Content == Graphic && errors.Is(item.Err, errPicture):
		item.Skip, item.Err = BesideImages, nil
	case s == OnDisc && errors.Is(item.Err, errCabinet):
		item.Kind, item.Skip, item.Err = Archive, "a cabinet file on a disc usually belongs to the viewer's installer", nil
	}
}
