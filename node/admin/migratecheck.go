package admin

import (
	"osteon/dicomsvc/migrate/verify"
)

// checkAPI serves the inventory and the report of a migration.
type checkAPI struct{ verify *verify.Service }

// checkBytesMax bounds the requests. The largest is a signed summary with its certificate.
const checkBytesMax = 64 << 10

// InventoryRequest holds the plans for a migration. Both fields default to those of its job.
type InventoryRequest struct {
	Issuer string `json:"issuer,omitempty"`
	// Rate is in bytes per second.
	Rate int64 `json:"rate,omitempty"`
}

// MigrationReportRequest says how many instances are retrieved again. The default is 100.
type MigrationReportRequest struct {
	Sample int `json:"sample,omitempty"`
}

// A CheckLine is one line of an inventory or a report. The last line has Inventory, Report or Error.
type CheckLine struct {
	Progress   *verify.Progress   `json:"progress,omitempty"`
	Difference *verify.Difference `json:"difference,omitempty"`
	// CSV is the next line of the report's CSV file.
	CSV       string            `json:"csv,omitempty"`
	Inventory *verify.Inventory `json:"inventory,omitempty"`
	Report    *verify.Signed    `json:"report,omitempty"`
	Error     string            `json:"error,omitempty"`
}

type checkLines struct{ lines[CheckLine] }

func beginCheck(out lines[CheckLine]) checkLines {
	out.Header().Set("Content-Type", "application/x-ndjson")
	return checkLines{out}
}

func (out checkLines) progress(p verify.Progress) {
	out.send(CheckLine{Progress: &p})
	out.flush()
}

func (out checkLines) end(last CheckLine, err error) error {
	switch {
	case err == nil:
		out.send(last)
	case out.started:
		out.send(CheckLine{Error: errorText(err)})
	default:
		return err
	}
	return nil
}

func (h *checkAPI) inventory(w lines[CheckLine], c call, req InventoryRequest) error {
	out := beginCheck(w)
	inv, err := h.verify.Inventory(c.ctx, c.by, verify.InventoryRequest{Source: c.path("title"), Issuer: req.Issuer, Rate: req.Rate, Progress: out.progress})
	return out.end(CheckLine{Inventory: &inv}, err)
}

func (h *checkAPI) report(w lines[CheckLine], c call, req MigrationReportRequest) error {
	out := beginCheck(w)
	signed, err := h.verify.Report(c.ctx, c.by, verify.ReportRequest{
		Source: c.path("title"), Sample: req.Sample, Progress: out.progress,
		Row: func(csv string, d *verify.Difference) { out.send(CheckLine{CSV: csv, Difference: d}) },
	})
	return out.end(CheckLine{Report: &signed}, err)
}

func (h *checkAPI) checkSummary(_ call, signed verify.Signed) (verify.Summary, error) {
	return h.verify.Check(signed)
}
