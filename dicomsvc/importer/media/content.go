package media

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/gabriel-vasile/mimetype"

	"osteon/dicomsvc/wrap"
)

// Content says how likely it is that a file which is not DICOM belongs to the patient. It is empty
// for the files that need no such judgement.
type Content string

// The contents that an import always names if it does not store them.
const (
	Graphic   Content = "graphic"   // an icon, a logo or another picture of a viewer
	Recording Content = "recording" // any other picture or video
	Office    Content = "office"    // a file of a word processor or the like
	Installer Content = "installer" // a cabinet file, or the self-extracting archive of a viewer
	Packed    Content = "packed"    // any other self-extracting archive
)

// The extensions decide where the content does not: for damaged files, for formats without a
// signature, and for camera RAW files, which look like a TIFF file of their thumbnail.
var (
	rawExtensions       = strings.Fields(".dng .cr2 .cr3 .crw .nef .nrw .arw .sr2 .orf .rw2 .raf .pef .srw .x3f .3fr")
	graphicExtensions   = strings.Fields(".jpg .jpeg .png .gif .bmp .webp .tga .pcx .svg .emf .wmf .raw")
	recordingExtensions = strings.Fields(`.heic .heif .avif .tif .tiff .jp2 .j2k .jls .nii .nrrd .mha
		.mp4 .m4v .mov .3gp .avi .mkv .webm .wmv .mpg .mpeg .vob .mts .m2ts .mxf .dv .h264 .h265 .hevc`)
	officeExtensions = strings.Fields(`.doc .docx .docm .dotx .odt .rtf .pages .xps .oxps .eml .msg
		.xls .xlsx .xlsm .xltx .ods .numbers .ppt .pptx .ppsx .odp .odg`)
	openedExtensions = strings.Fields(".dcm .dicom .zip .iso .udf .7z .tar .tgz .tbz2 .txz .gz .bz2 .xz .zst")

	graphicName = regexp.MustCompile(`(^|[^a-z])(logo|icon|splash|banner|background|autorun)[^a-z]`)

	// closedName and closedTypes match the archives that are not opened, and parts of split ones.
	closedName = regexp.MustCompile(
		`\.(rar|zipx|arj|lzh|lha|ace|sitx?|z|lzma|lzo|dmg|nrg|isz|wim|vhdx?|gpg|pgp|age|[rz]\d\d|(7z|zip|tar|gz|iso)\.\d+)$`)
	closedTypes = []string{
		"application/vnd.rar", "application/lzip", "application/x-lz4", "application/x-cpio", "application/x-xar",
	}
)

var (
	errClosedArchive = errors.New("this kind of archive or disc image is not opened; unpack it yourself and import the folder")
	errPicture       = errors.New("the picture or video is damaged, or in a format that is not imported; " +
		"convert it to JPEG, PNG or MP4, and import that")
	errNotPDF        = errors.New("the name ends in .pdf, but the content is something else; the file may be damaged")
	errLargeDocument = errors.New("the file has 4 GiB or more, which one DICOM object cannot hold; split it or compress it")
)

// judge decides about an item that is neither DICOM nor an archive that can be opened.
func (item *Item) judge(head []byte) {
	name := strings.ToLower(item.Name)
	base, ext := path.Base(name), path.Ext(name)
	if item.Kind == Other && strings.HasPrefix(base, "._") { // macOS writes one beside every file
		item.Skip = "file attributes of macOS"
		return
	}
	detected := mimetype.Detect(head)
	item.Content = contentOf(detected.String(), ext, head)
	mayBePhoto := detected.Is("image/jpeg") || item.Size > graphicBytesMax
	if item.Content == Graphic && mayBePhoto && !graphicName.MatchString(base) {
		item.Content = Recording
	}
	switch {
	case slices.Contains(rawExtensions, ext):
		item.Kind, item.Err = Other, errPicture
	case item.Kind == Document && item.Size > wrap.FileBytesMax:
		item.Kind, item.Err = Other, errLargeDocument
	case item.Kind == Document:
	case foldName(base) == "dicomdir":
		item.Kind, item.Err = Directory, errUnchecked
	case detected.Is("application/vnd.ms-cab-compressed"):
		item.Content, item.Err = Installer, errClosedArchive
	case slices.ContainsFunc(closedTypes, detected.Is), closedName.MatchString(base), isRawDisc(head),
		hasAt(head, 0, zisofsSignature):
		item.Err = errClosedArchive
	case slices.Contains(openedExtensions, ext):
		item.Err = fmt.Errorf("the name ends in %s, but the content is something else; the file may be damaged", ext)
	case item.Content == Office:
		item.Skip = officeFile
	case item.Content != "":
		item.Err = errPicture
	case ext == ".pdf":
		item.Err = errNotPDF
	default:
		item.Skip = "not a DICOM file, a document or an archive"
	}
}

// zisofsSignature begins a compressed file in a disc image. Linux decodes it on a mounted disc.
const zisofsSignature = "\x37\xE4\x53\x96\xC9\xDB\xD6\x07"

const officeFile = "office files are not imported; save it as PDF, and import that"

func contentOf(mediaType, ext string, head []byte) Content {
	switch mediaType {
	case "image/x-icon", "image/x-icns":
		if !slices.Contains(graphicExtensions, ext) { // a TGA file can begin like an icon
			return ""
		}
		return Graphic
	case "image/jpeg", "image/png", "image/apng", "image/gif", "image/bmp", "image/webp", "image/svg+xml", "image/x-xpixmap":
		return Graphic
	}
	switch {
	case strings.HasPrefix(mediaType, "image/"), strings.HasPrefix(mediaType, "video/"), isTransportStream(head),
		slices.Contains(recordingExtensions, ext), slices.Contains(rawExtensions, ext):
		return Recording
	case slices.Contains(graphicExtensions, ext):
		return Graphic
	case slices.Contains(officeExtensions, ext):
		return Office
	}
	return ""
}

// isTransportStream recognizes MPEG-TS by the byte that begins each packet.
func isTransportStream(head []byte) bool {
	for i := range 5 {
		if !hasAt(head, i*188, "\x47") {
			return false
		}
	}
	return bytes.IndexByte(head, 0) >= 0
}

// isRawDisc recognizes an image with whole CD sectors (BIN/CUE) by their synchronization pattern.
func isRawDisc(head []byte) bool {
	sync := "\x00" + strings.Repeat("\xFF", 10) + "\x00"
	return hasAt(head, 0, sync) && hasAt(head, 2352, sync)
}
