package webclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"regexp"

	"osteon/dicomsvc/dicom"
)

const (
	acceptAsStored = `multipart/related; type="application/dicom"; transfer-syntax=*`
	acceptPlain    = `application/dicom; transfer-syntax=*`
)

// Retrieve gets a study, a series or an instance by WADO-RS, in the stored transfer syntax. uids
// are the Study, Series and SOP Instance UID, as far as they are needed. each gets every instance:
// the UID in its file meta information, which may be empty, and its data set. A data set that is
// broken off ends with an error, never with io.EOF. An error from each ends the retrieval.
func (c *Client) Retrieve(ctx context.Context, uids []string, each func(instance, transferSyntax string, body io.Reader) error) error {
	path, err := pathOf(uids...)
	if err != nil {
		return err
	}
	var response *http.Response
	isInstance := len(uids) == 3
	if isInstance {
		response, err = c.getInstance(ctx, path)
	} else {
		response, err = c.get(ctx, path, acceptAsStored)
	}
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusNoContent {
		return nil
	}
	contentType := response.Header.Get("Content-Type")
	if isInstance && response.StatusCode == http.StatusOK && boundaryOf(contentType) == "" {
		return readPlain(response.Body, each)
	}
	err = readInstances(contentType, response.Body, each)
	if err == nil && response.StatusCode == http.StatusPartialContent {
		err = &HTTPError{response.StatusCode}
	}
	return err
}

// getInstance asks for one instance in the form that worked last, and then in the other. Not every
// server takes an Accept header with both.
func (c *Client) getInstance(ctx context.Context, path string) (*http.Response, error) {
	first, second := acceptAsStored, acceptPlain
	if c.isPlain.Load() {
		first, second = second, first
	}
	response, err := c.get(ctx, path, first)
	switch StatusOf(err) {
	case http.StatusBadRequest, http.StatusNotAcceptable, http.StatusUnsupportedMediaType:
		if response, err = c.get(ctx, path, second); err == nil {
			c.isPlain.Store(second == acceptPlain)
		}
	}
	return response, err
}

// readPlain reads an answer that is one Part 10 file.
func readPlain(body io.Reader, each func(instance, transferSyntax string, body io.Reader) error) error {
	meta, syntax, data, err := dicom.ReadPart10(unbroken{body})
	if err != nil {
		return fmt.Errorf("%w: it is neither multipart/related nor a DICOM file: check the base URL", ErrAnswer)
	}
	return each(meta.String(dicom.MediaStorageSOPInstanceUID), syntax, data)
}

func readInstances(contentType string, body io.Reader, each func(instance, transferSyntax string, body io.Reader) error) error {
	boundary := boundaryOf(contentType)
	if boundary == "" {
		return fmt.Errorf("%w: it is not multipart/related: check the base URL", ErrAnswer)
	}
	var unreadable error
	for parts := multipart.NewReader(body, boundary); ; {
		part, err := parts.NextRawPart()
		if err == io.EOF { // only the closing boundary gives io.EOF itself
			return unreadable
		}
		if err != nil {
			return fmt.Errorf("%w: it is truncated or is not a valid multipart message", ErrAnswer)
		}
		meta, syntax, data, err := dicom.ReadPart10(unbroken{part})
		if err != nil {
			unreadable = fmt.Errorf("%w: a part is truncated or is not a DICOM file", ErrAnswer)
			continue
		}
		if err := each(meta.String(dicom.MediaStorageSOPInstanceUID), syntax, data); err != nil {
			return err
		}
	}
}

// boundaryOf returns the boundary of a multipart media type, or "". Some servers do not quote the
// type parameter, which package mime refuses.
func boundaryOf(contentType string) string {
	_, parameters, _ := mime.ParseMediaType(unquotedType.ReplaceAllString(contentType, ""))
	return parameters["boundary"]
}

var unquotedType = regexp.MustCompile(`(?i);\s*type=[^";]+`)

// unbroken keeps a part that is broken off from looking like a short file.
type unbroken struct{ part io.Reader }

func (u unbroken) Read(b []byte) (int, error) {
	n, err := u.part.Read(b)
	if err != io.EOF && (errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF)) {
		err = fmt.Errorf("%w: an instance is truncated", ErrAnswer)
	}
	return n, err
}
