package results

import (
	"bytes"
	"compress/flate"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
)

// deidentifiedTags say that an object is de-identified, which a refiled result no longer is.
var deidentifiedTags = []dicom.Tag{
	dicom.PatientIdentityRemoved, dicom.DeidentificationMethod, dicom.DeidentificationMethodCodeSequence,
	dicom.LongitudinalTemporalInformationModified,
}

// refile rewrites the header of a result. The pixel data and what follows them pass unchanged.
func (s *Service) refile(ctx context.Context, c claim, req ingest.PutRequest, charset string) (ingest.PutRequest, error) {
	body, syntax := req.Body, req.TransferSyntaxUID
	if dicom.SyntaxOf(syntax).Deflated {
		body, syntax = &bounded{flate.NewReader(body), inflatedBytesMax, "the inflated result"}, dicom.ExplicitVRLittleEndian
	}
	var read bytes.Buffer
	scanner := dicom.NewScanner(io.TeeReader(&bounded{body, headerBytesMax, "the header of a result"}, &read), syntax, dicom.LeanLimits)
	header, err := scanner.Header()
	if err != nil {
		return req, unreadable(err)
	}
	dicom.NameCharset(header, charset)
	var referred []string
	reverse(header, c.originals, func(original string) {
		if slices.Contains(c.origin.Studies, original) && !slices.Contains(referred, original) {
			referred = append(referred, original)
		}
	})
	fix, err := s.correction(ctx, c, header, referred)
	if err == nil && c.origin.Study == "" {
		err = s.checkReferences(ctx, header, fix.Change.PatientKey)
	}
	if err != nil {
		return req, err
	}
	for _, tag := range deidentifiedTags {
		header.Remove(tag)
	}
	notes := len(dicom.ItemsOf(header, dicom.OriginalAttributesSequence))
	if err := fix.Apply(header); err != nil {
		return req, unreadable(err)
	}
	for _, note := range dicom.ItemsOf(header, dicom.OriginalAttributesSequence)[notes:] {
		note.SetStrings(dicom.AttributeModificationDateTime, fix.Change.At.Format("20060102"))
		note.SetStrings(dicom.ReasonForTheAttributeModification, "COERCE")
	}
	received := bytes.NewReader(read.Bytes())
	encoded, err := transform.EncodeHeader(header, func(off, n int64) io.Reader { return io.NewSectionReader(received, off, n) }, syntax, syntax)
	var front bytes.Buffer
	if err == nil {
		_, err = encoded.WriteTo(&front)
	}
	if err != nil {
		return req, unreadable(err)
	}
	req.Body = io.MultiReader(&front, bytes.NewReader(read.Bytes()[scanner.Offset():]), body)
	req.TransferSyntaxUID, req.Issuer, req.CallingAE = syntax, fix.Change.PatientKey.Issuer, req.CallingAE+mark
	return req, nil
}

// reverse replaces every de-identified UID in d, at any depth, and tells found of each original.
func reverse(d *dicom.Dataset, originals map[string]string, found func(original string)) {
	for i := range d.Elements {
		el := &d.Elements[i]
		switch {
		case el.Streamed():
			el.EditItems(func(item *dicom.Dataset) error { reverse(item, originals, func(string) {}); return nil })
		case el.VR == dicom.UI && el.Bulk == nil:
			el.Value = reverseValue(el.Value, originals, found)
		}
		for _, item := range el.Items {
			reverse(item, originals, found)
		}
	}
}

func reverseValue(value []byte, originals map[string]string, found func(string)) []byte {
	uids, changed := bytes.Split(bytes.TrimRight(value, "\x00 "), []byte{'\\'}), false
	for i, uid := range uids {
		if original, ok := originals[string(bytes.Trim(uid, "\x00 "))]; ok {
			uids[i], changed = []byte(original), true
			found(original)
		}
	}
	if !changed {
		return value
	}
	if value = bytes.Join(uids, []byte{'\\'}); len(value)%2 == 1 {
		value = append(value, 0)
	}
	return value
}

func unreadable(err error) error {
	if errors.Is(err, dicom.ErrLimit) || errors.Is(err, status.ErrLimit) {
		return fmt.Errorf("%w: %w", status.ErrLimit, err)
	}
	return fmt.Errorf("%w: %w", status.ErrMalformed, err)
}

// A bounded reader fails once its source has given more than a number of bytes.
type bounded struct {
	source io.Reader
	left   int64
	what   string
}

func (b *bounded) Read(p []byte) (int, error) {
	n, err := b.source.Read(p)
	if b.left -= int64(n); b.left < 0 {
		return 0, fmt.Errorf("%w: %s is too large", status.ErrLimit, b.what)
	}
	return n, err
}
