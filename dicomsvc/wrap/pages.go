package wrap

import (
	"errors"
	"fmt"
	"image"
	"io"
	"strconv"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/wrap/internal/tiff"
)

// Pages returns the number of pages that become objects of their own. It is 1 unless the file is
// a TIFF file.
func (o *Object) Pages() int { return max(1, len(o.pages)) }

// Page returns the object of page n, from 1 to Pages. Page 1 is o, which alone holds the file.
// All pages are in one series.
func (o *Object) Page(n int) *Object {
	if n == 1 {
		return o
	}
	d := o.common.Clone()
	o.identify(d)
	d.SetStrings(dicom.SOPInstanceUID, pageUID(o.SOPInstanceUID, n))
	d.SetInt(dicom.InstanceNumber, n)
	noteFirstPage(d, o.SOPInstanceUID)
	page := &Object{Kind: o.Kind, content: describePage(d, o.pages[n-1])}
	page.setHeader(d)
	return page
}

func pageUID(first string, n int) string {
	return dicom.DeriveUID("wrapped page", first, strconv.Itoa(n))
}

// HoldsAny reports whether an instance is the first page of a file that has one of the UIDs as a
// later page. It needs no header, because the UIDs of later pages follow from that of the first.
func HoldsAny(sopClass, sopInstance string, uids map[string]bool) bool {
	if sopClass != secondaryCapture && sopClass != rawData {
		return false
	}
	for n := 2; n <= tiff.PagesMax; n++ {
		if uids[pageUID(sopInstance, n)] {
			return true
		}
	}
	return false
}

// readPages lists the pages of a TIFF file, and refuses a file that would expand too far.
func readPages(file *io.SectionReader) ([]*tiff.Page, error) {
	pages, err := tiff.Pages(file)
	if errors.Is(err, tiff.ErrLimit) {
		return nil, fmt.Errorf("%w: %v; split the file", ErrTooLarge, err)
	}
	if err != nil {
		return nil, damaged(TIFF, err.Error())
	}
	var total int64
	for _, p := range pages {
		if r := pageRaster(p); p.Unsupported() == "" && r.decodable() {
			total += max(r.bytes(), int64(p.StoredPixels()))
		}
	}
	if limit := min(pagesBytesMax, pagesBytesFree+pagesExpansionMax*file.Size()); total > limit {
		return nil, fmt.Errorf("%w: its pages expand to %d MiB, and the limit is %d MiB; split the file",
			ErrTooLarge, total>>20, limit>>20)
	}
	return pages, nil
}

func pageRaster(p *tiff.Page) raster {
	r := raster{samples: 3, bits: 8}
	r.columns, r.rows = p.SquareSize()
	if p.IsGray() {
		r.samples = 1
	}
	if p.Bits > 8 {
		r.bits = 16
	}
	return r
}

// describePage decodes a page of a TIFF file.
func describePage(d *dicom.Dataset, p *tiff.Page) content {
	r := pageRaster(p)
	if feature := p.Unsupported(); feature != "" {
		return describeRaw(d, "Osteon does not decode TIFF with "+feature, convertPicture)
	}
	if !r.decodable() {
		return describeRaw(d, r.excess(), shrinkPicture)
	}
	if p.IsOldJPEG() {
		if _, _, err := p.Decode(); err != nil {
			return describeRaw(d, "this old kind of JPEG in TIFF does not decode", convertPicture)
		}
	}
	if p.IsJPEG() {
		markLossy(d, "ISO_10918_1")
	}
	c := describeDecoded(d, r, orientation(p.Orientation), func() (image.Image, string, error) {
		m, lost, err := p.Decode()
		if lost == 0 {
			return m, "", err
		}
		const format = "the fax has garbled lines (%d of %d); check that the page is legible"
		return m, fmt.Sprintf(format, lost, p.Height), err
	})
	if n := p.GrayChannels(); n > 1 {
		c.warning = fmt.Sprintf("viewers show only the first of %d channels; %s", n, convertPicture)
	}
	return c
}
