package webclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"net/textproto"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
)

// A File is an instance to be sent.
type File struct {
	SOPInstanceUID string
	// Write writes the instance as a Part 10 file.
	Write func(w io.Writer) error
}

// A Refusal is an instance that the server did not confirm.
type Refusal struct {
	SOPInstanceUID string
	// Reason is the Failure Reason (0008,1197), or 0 if the server gave none.
	Reason uint16
}

// azureDuplicate is the Failure Reason 45070 in the conformance statement of Azure's DICOM service.
const azureDuplicate = 0xB00E

// IsDuplicate reports whether the server refused the instance because it has it already.
func (r Refusal) IsDuplicate() bool {
	return r.Reason == dimse.StatusDuplicateInstance || r.Reason == azureDuplicate
}

// Send stores files at the server in one STOW-RS request. It returns every file that the server's
// receipt does not confirm. After an error, any of the files may or may not have been stored.
func (c *Client) Send(ctx context.Context, files []File) ([]Refusal, error) {
	if len(files) == 0 {
		return nil, nil
	}
	c.Close() // the server may be closing an idle connection, and a stream cannot be sent twice
	reader, writer := io.Pipe()
	parts := multipart.NewWriter(writer)
	header := http.Header{
		"Accept":       {acceptJSON},
		"Content-Type": {`multipart/related; type="application/dicom"; boundary=` + parts.Boundary()},
	}
	written := make(chan error, 1)
	go func() {
		err := writeFiles(parts, files)
		writer.CloseWithError(err)
		written <- err
	}()
	refused, err := c.post(ctx, header, reader, files)
	reader.Close()
	if fault := <-written; fault != nil && !errors.Is(fault, io.ErrClosedPipe) {
		return nil, fault
	}
	return refused, err
}

func writeFiles(parts *multipart.Writer, files []File) error {
	for _, file := range files {
		part, err := parts.CreatePart(textproto.MIMEHeader{"Content-Type": {"application/dicom"}})
		if err == nil {
			err = file.Write(part)
		}
		if err != nil {
			return err
		}
	}
	return parts.Close()
}

func (c *Client) post(ctx context.Context, header http.Header, body io.Reader, files []File) ([]Refusal, error) {
	response, err := c.do(ctx, http.MethodPost, "/studies", header, body)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode/100 != 2 && response.StatusCode != http.StatusConflict {
		return nil, WithRetryAfter(&HTTPError{response.StatusCode}, response.Header)
	}
	text, err := io.ReadAll(io.LimitReader(response.Body, receiptBytesMax))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrAnswer, err)
	}
	return refusalsIn(text, files)
}

// refusalsIn reads a Store Instances Response (PS3.18 Annex I).
func refusalsIn(text []byte, files []File) (refused []Refusal, err error) {
	var receipt *dicom.Dataset
	if fault := dicom.SplitJSON(text, func(object []byte) { receipt, err = dicom.ParseJSON(object, dicom.Limits{}) }); fault != nil || err != nil || receipt == nil {
		return nil, fmt.Errorf("%w: the receipt of the store is not DICOM JSON", ErrAnswer)
	}
	stored, reasons := map[string]bool{}, map[string]uint16{}
	for _, item := range dicom.ItemsOf(receipt, dicom.ReferencedSOPSequence) {
		stored[item.String(dicom.ReferencedSOPInstanceUID)] = true
	}
	for _, item := range dicom.ItemsOf(receipt, dicom.FailedSOPSequence) {
		uid := item.String(dicom.ReferencedSOPInstanceUID)
		reason, _ := item.Int(dicom.FailureReason)
		stored[uid], reasons[uid] = false, uint16(reason)
	}
	for _, file := range files {
		if uid := file.SOPInstanceUID; !stored[uid] {
			refused = append(refused, Refusal{uid, reasons[uid]})
		}
	}
	return refused, nil
}
