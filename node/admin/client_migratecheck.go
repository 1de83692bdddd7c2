package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"

	"osteon/dicomsvc/migrate/verify"
)

// Inventory describes what another archive has. each gets the lines that tell the progress.
func (a aeClient) Inventory(ctx context.Context, title string, req InventoryRequest, each func(CheckLine) error) (*verify.Inventory, error) {
	last, err := a.check(ctx, "/v1/ae/"+url.PathEscape(title)+"/inventory", req, each)
	return last.Inventory, err
}

// MigrationReport compares another archive with the ring. each gets the progress, the differences
// and the CSV. An error from each ends the report.
func (a aeClient) MigrationReport(ctx context.Context, title string, req MigrationReportRequest, each func(CheckLine) error) (*verify.Signed, error) {
	last, err := a.check(ctx, "/v1/ae/"+url.PathEscape(title)+"/report", req, each)
	return last.Report, err
}

// VerifyMigrationReport returns a summary if a node of the ring signed it. Errors: ErrUsage.
func (a aeClient) VerifyMigrationReport(ctx context.Context, signed verify.Signed) (s verify.Summary, err error) {
	return s, a.call(ctx, "POST", "/v1/migration-reports/verify", signed, &s)
}

// check returns the last line. An answer that breaks off before it is an error.
func (a aeClient) check(ctx context.Context, path string, req any, each func(CheckLine) error) (CheckLine, error) {
	response, err := a.open(ctx, "POST", path, req)
	if err != nil {
		return CheckLine{}, err
	}
	defer response.Body.Close()
	for lines := json.NewDecoder(response.Body); ; {
		var line CheckLine
		switch err := lines.Decode(&line); {
		case err != nil:
			return line, fmt.Errorf("the node's answer broke off; repeat the command: %w", err)
		case line.Error != "":
			return line, errors.New(line.Error)
		case line.Inventory != nil, line.Report != nil:
			return line, nil
		}
		if err := each(line); err != nil {
			return line, err
		}
	}
}
