package wrap

import (
	"cmp"
	"encoding/binary"
	"path"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
)

// The private block that the package comment describes.
const (
	creator = "OSTEON ORIGINAL 1"

	privateGroup dicom.Tag = 0x7FD10000
	creatorTag             = privateGroup | 0x0010
	nameTag                = privateGroup | 0x1001
	kindTag                = privateGroup | 0x1002
	lengthTag              = privateGroup | 0x1003
	fileTag                = privateGroup | 0x1004
	firstPageTag           = privateGroup | 0x1005
	pagesTag               = privateGroup | 0x1006
)

// Place says which attribute of an object holds the original file.
type Place int

// The places of a file.
const (
	InDocument  Place = iota // the Encapsulated Document
	InPixelData              // the only fragment of the Pixel Data
	InPrivate                // the private block
)

func (p Place) tag() dicom.Tag {
	return [...]dicom.Tag{dicom.EncapsulatedDocument, dicom.PixelData, fileTag}[p]
}

// Original locates the file in a wrapped object.
type Original struct {
	Kind Kind
	// Name is safe as the name of a download: it is no path, and its extension fits the Kind.
	Name string
	// Size is the file's length. The attribute that holds it may have one more byte of padding.
	Size int64
	// Element holds the file. It is nil if the file is the only frame of the Pixel Data.
	Element *dicom.Element
}

func noteOriginal(d *dicom.Dataset, name string, kind Kind, size int64) {
	setText(d, creatorTag, dicom.LO, creator)
	setText(d, nameTag, dicom.UT, name)
	setText(d, kindTag, dicom.CS, string(kind))
	d.Set(dicom.Element{Tag: lengthTag, VR: dicom.UL, Value: binary.LittleEndian.AppendUint32(nil, uint32(size))})
}

func notePages(d *dicom.Dataset, pages int) {
	d.Set(dicom.Element{Tag: pagesTag, VR: dicom.US, Value: binary.LittleEndian.AppendUint16(nil, uint16(pages))})
}

func noteFirstPage(d *dicom.Dataset, uid string) {
	setText(d, creatorTag, dicom.LO, creator)
	setText(d, firstPageTag, dicom.UI, uid+"\x00"[:len(uid)%2])
}

func setText(d *dicom.Dataset, tag dicom.Tag, vr dicom.VR, value string) {
	d.Set(dicom.Element{Tag: tag, VR: vr, Value: []byte(value + " "[:len(value)%2])})
}

// privateValue reads a value as bytes, because a transfer in Implicit VR turns it into UN.
func privateValue(header *dicom.Dataset, tag dicom.Tag) []byte {
	if el := header.Get(tag); el != nil {
		return el.Value
	}
	return nil
}

func privateText(header *dicom.Dataset, tag dicom.Tag) string {
	return strings.TrimRight(string(privateValue(header, tag)), " \x00")
}

// FirstPage returns the SOP Instance UID of the object that holds the file, if the header is that
// of a later page. Otherwise it returns "".
func FirstPage(header *dicom.Dataset) string {
	if privateText(header, creatorTag) != creator {
		return ""
	}
	return privateText(header, firstPageTag)
}

// LaterPages returns the SOP Instance UIDs of the other pages, if the header is that of a first page.
func LaterPages(header *dicom.Dataset) (uids []string) {
	pages := privateValue(header, pagesTag)
	if privateText(header, creatorTag) != creator || len(pages) != 2 {
		return nil
	}
	for n := 2; n <= int(binary.LittleEndian.Uint16(pages)); n++ {
		uids = append(uids, pageUID(header.String(dicom.SOPInstanceUID), n))
	}
	return uids
}

// Find returns where the original file lies in an object with this header and transfer syntax. It
// reports false if the object was not wrapped, or if another system has since transcoded it.
func Find(header *dicom.Dataset, syntax string) (Original, bool) {
	text := func(tag dicom.Tag) string { return privateText(header, tag) }
	kind, length := Kind(text(kindTag)), privateValue(header, lengthTag)
	if text(creatorTag) != creator || kind.MediaType() == "" || len(length) != 4 {
		return Original{}, false
	}
	o := Original{Kind: kind, Name: cmp.Or(baseName(text(nameTag)), "document"), Size: int64(binary.LittleEndian.Uint32(length))}
	if !hasExtension(o.Name, kind) {
		o.Name += formats[kind].extensions[0]
	}
	o.Element = cmp.Or(header.Get(fileTag), header.Get(dicom.EncapsulatedDocument))
	isVideo := (kind == MP4 || kind == MOV) && dicom.SyntaxOf(syntax).Video
	return o, o.Element != nil || kind == JPEG && syntax == dicom.JPEGBaseline8Bit || isVideo
}

func hasExtension(name string, kind Kind) bool {
	return slices.Contains(formats[kind].extensions, strings.ToLower(path.Ext(name)))
}
