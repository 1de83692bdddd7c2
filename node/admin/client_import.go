package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"

	"osteon/dicomsvc/importer"
)

// importClient calls the routes that import files.
type importClient struct{ conn }

// An ImportAddress names the patient, study or order to which imported files belong.
type ImportAddress struct {
	// Patient is ID or ID^^^ISSUER, Study a Study Instance UID, and Order an accession number.
	Patient, Study, Order string
}

func (a ImportAddress) query() url.Values {
	query := url.Values{}
	for name, value := range map[string]string{"patient": a.Patient, "study": a.Study, "order": a.Order} {
		if value != "" {
			query.Set(name, value)
		}
	}
	return query
}

// An ImportFile is a DICOM file, a document, an archive or a disc image.
type ImportFile struct {
	Name string
	Body io.Reader
	// Size is the size of the whole file. For a preview, Body may be only its beginning.
	Size          int64
	To            ImportAddress
	SkipDocuments bool
	// SamePerson confirms that the file belongs to To, even if it describes another person.
	SamePerson bool
}

func (f ImportFile) query() url.Values {
	query := f.To.query()
	query.Set("name", f.Name)
	if f.SamePerson {
		query.Set("same_person", "true")
	}
	if f.SkipDocuments {
		query.Set("documents", "skip")
	}
	return query
}

// ImportTarget returns the patient and the study that an address names. Errors: ErrNotFound, ErrUsage.
func (a importClient) ImportTarget(ctx context.Context, to ImportAddress) (s importer.Subject, err error) {
	err = a.call(ctx, "GET", "/v1/import/target?"+to.query().Encode(), nil, &s)
	return s, err
}

// CompareImport says of each subject whether it is the patient that an address names.
func (a importClient) CompareImport(ctx context.Context, to ImportAddress, subjects []importer.Subject) (list []importer.Likeness, err error) {
	err = a.call(ctx, "POST", "/v1/import/compare?"+to.query().Encode(), subjects, &list)
	return list, err
}

// Import stores a file, and reports it or each file in it. A bad file is a result and no error.
func (a importClient) Import(ctx context.Context, f ImportFile, report func(importer.Result)) error {
	return a.sendFile(ctx, "/v1/import?"+f.query().Encode(), f.Body, report)
}

// PreviewImport reports what Import would do.
func (a importClient) PreviewImport(ctx context.Context, f ImportFile, report func(importer.Result)) error {
	query := f.query()
	query.Set("size", strconv.FormatInt(f.Size, 10))
	return a.sendFile(ctx, "/v1/import/preview?"+query.Encode(), f.Body, report)
}

func (a importClient) sendFile(ctx context.Context, path string, body io.Reader, report func(importer.Result)) error {
	response, err := a.send(ctx, "POST", path, io.NopCloser(body)) // the caller closes the file
	if err != nil {
		return err
	}
	defer response.Body.Close()
	answer := json.NewDecoder(response.Body)
	for lines := 0; ; lines++ {
		var r importer.Result
		switch err := answer.Decode(&r); {
		case errors.Is(err, io.EOF) && lines > 0:
			return nil
		case err != nil:
			return fmt.Errorf("read the node's answer: %w", err)
		}
		report(r)
	}
}
