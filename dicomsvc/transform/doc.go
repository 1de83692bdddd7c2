// Package transform changes a DICOM object on its way out of the archive. It converts between
// transfer syntaxes, applies corrections to headers, extracts frames and removes bulk data. It
// never changes the stored bytes, and it keeps no state between calls.
//
//	out, err := transform.Rewrite(ctx, codecs, object, storedSyntax, dicom.ExplicitVRLittleEndian)
//	if err != nil {
//		return err
//	}
//	_, err = out.WriteTo(w)
//
// [Rewrite], [EncodeHeader] and [ExtractFrames] all return a [Rewritten], whose size is known
// before its first byte is sent. It holds the encoded header in memory, and reads long values and
// pixel data from the stored object while it is written. The stored object must stay open until
// then.
package transform
