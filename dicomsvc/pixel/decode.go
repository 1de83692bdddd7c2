package pixel

import (
	"bytes"
	"compress/flate"
	"context"
	"fmt"
	"io"
	"strings"

	"osteon/dicomsvc/dicom"
)

// Source says how the bytes of a frame are encoded.
type Source struct {
	// Syntax is the transfer syntax of the pixel data.
	Syntax string
	// Word is the width in bytes of the words of a native value in Big Endian (dicom.VR.Width); 0 or 1 when bytes are in order.
	Word int
	// Bit is the bit of the first byte at which a native frame of 1-bit pixels begins.
	Bit int
}

// codecFunc decodes the compressed bytes of one frame, whose Format it may correct.
type codecFunc func(ctx context.Context, f Format, data []byte) (*Frame, error)

// isJPEG reports whether decodeJPEG reads the syntax: the processes with Huffman coding that are not
// hierarchical, the retired ones included.
func isJPEG(syntax string) bool {
	switch strings.TrimPrefix(syntax, "1.2.840.10008.1.2.4.") {
	case "50", "51", "53", "55", "57", "70":
		return len(syntax) == len(dicom.JPEGBaseline8Bit)
	}
	return false
}

// codecOf returns the decoder of this package for an encapsulated syntax, nil when there is none.
func codecOf(syntax string) codecFunc {
	switch syntax {
	case dicom.EncapsulatedUncompressed:
		return func(ctx context.Context, f Format, data []byte) (*Frame, error) {
			return decodeNative(ctx, Source{}, f, data)
		}
	case dicom.DeflatedImageFrame:
		return decodeDeflated
	case dicom.RLELossless:
		return decodeRLE
	case dicom.JPEGLSLossless, dicom.JPEGLSNearLossless:
		return decodeJPEGLS
	}
	if isJPEG(syntax) {
		return decodeJPEG
	}
	return nil
}

// Decode decodes one frame: of a native image its bytes, of an encapsulated one its fragments joined. The samples are those of
// the stream: no colour is converted but of JPEG streams that are in YCbCr where the data set says RGB, and chrominance that is shared by pixels is brought to each of them.
//
// Fails with ErrUnsupportedSyntax, ErrMalformed, ErrLimit, or the error of ctx.
func (c Codecs) Decode(ctx context.Context, src Source, f Format, data []byte) (*Frame, error) {
	if err := f.check(); err != nil {
		return nil, err
	}
	if f.isLargePhoto() {
		return nil, f.tooLarge()
	}
	if !dicom.SyntaxOf(src.Syntax).Encapsulated {
		return decodeNative(ctx, src, f, data)
	}
	decode := c.decoder(src.Syntax)
	if decode == nil {
		return nil, fmt.Errorf("%w: %s", ErrUnsupportedSyntax, dicom.SyntaxOf(src.Syntax).Name)
	}
	return decode(ctx, f, data)
}

// decodeDeflated decodes a frame of Deflated Image Frame Compression: a raw deflate stream of a native frame (PS3.5 §A.4.13).
func decodeDeflated(ctx context.Context, f Format, data []byte) (*Frame, error) {
	size := (f.cellBits() + 7) / 8
	var plain bytes.Buffer // grows with what comes out, not with what was declared
	if _, err := io.Copy(&plain, io.LimitReader(flate.NewReader(bytes.NewReader(data)), int64(size))); err != nil {
		return nil, fmt.Errorf("%w: inflate the frame: %w", ErrMalformed, err)
	}
	return decodeNative(ctx, Source{}, f, plain.Bytes())
}
