package dicomsvc

import (
	"context"
	"io"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/transform"
)

func Convertible(codecs pixel.Codecs, from string, to string) bool {
	return transform.Convertible(codecs, from, to)
}

type Correction = transform.Correction

func EncodeHeader(header *dicom.Dataset, read dicom.Sections, from string, to string) (*Rewritten, error) {
	return transform.EncodeHeader(header, read, from, to)
}
func ExtractFrames(ctx context.Context, codecs pixel.Codecs, header *dicom.Dataset, table *dicom.FrameTable, read dicom.Sections, x Extraction) (*Rewritten, error) {
	return transform.ExtractFrames(ctx, codecs, header, table, read, x)
}

type Extraction = transform.Extraction

func FrameTimes(d *dicom.Dataset, total int) []float64 { return transform.FrameTimes(d, total) }
func HasBulkData(el *dicom.Element) bool               { return transform.HasBulkData(el) }
func Inflate(ctx context.Context, o Stored, from string) (*Rewritten, error) {
	return transform.Inflate(ctx, o, from)
}
func NewSwapper(w io.Writer, width int) *Swapper { return transform.NewSwapper(w, width) }
func RemoveBulkData(header *dicom.Dataset, from string, to string) bool {
	return transform.RemoveBulkData(header, from, to)
}
func Rewritable(from string, to string) bool { return transform.Rewritable(from, to) }
func Rewrite(ctx context.Context, codecs pixel.Codecs, o Stored, from string, to string) (*Rewritten, error) {
	return transform.Rewrite(ctx, codecs, o, from, to)
}

type Rewritten = transform.Rewritten
type Stored = transform.Stored
type Swapper = transform.Swapper

var wrongValue = transform.WrongValue
