package inquiry

import (
	"encoding/csv"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode"

	"osteon/dicomsvc/audit"
)

var columns = []string{
	"time", "last", "kind", "user", "on_behalf_of", "from", "door", "action", "operation", "object",
	"patient", "issuer", "study", "outcome", "failed", "denied", "emergency", "requests", "instances", "bytes",
	"session", "node", "site", "log", "index", "reason",
}

// A CSV writes records as RFC 4180 in UTF-8, with one row for each subject of a record.
type CSV struct{ w *csv.Writer }

// NewCSV begins with the row of headings. The caller calls Flush at the end.
func NewCSV(w io.Writer) *CSV {
	c := &CSV{csv.NewWriter(w)}
	c.w.UseCRLF = true
	_ = c.w.Write(columns) // the writer keeps its error for Flush
	return c
}

// Write adds the rows of a record.
func (c *CSV) Write(r audit.Record) error {
	subjects := r.Subjects
	if len(subjects) == 0 {
		subjects = []audit.Subject{{}}
	}
	number := func(n int64) string { return strconv.FormatInt(n, 10) }
	for _, s := range subjects {
		row := []string{
			r.Time.UTC().Format(time.RFC3339), r.Last.UTC().Format(time.RFC3339), r.Kind, r.User, r.OnBehalfOf, r.From, r.Door,
			r.Action, r.Operation, r.Object, s.Patient, s.Issuer, s.Study,
			r.Outcome, strconv.FormatBool(r.Failed), strconv.FormatBool(r.Denied), r.Emergency,
			number(r.Requests), number(r.Instances), number(r.Bytes), r.Session, r.Node, r.Site, r.Log, number(r.Index),
			r.Reason,
		}
		for i := range row {
			row[i] = inert(row[i])
		}
		if err := c.w.Write(row); err != nil {
			return err
		}
	}
	return nil
}

// Flush writes the buffered rows and returns the first error.
func (c *CSV) Flush() error {
	c.w.Flush()
	return c.w.Error()
}

// formulaStarts begin a formula in a spreadsheet. Some programs take the full-width forms too.
const formulaStarts = "=+-@＝＋－＠"

// inert returns a cell that neither a spreadsheet nor a terminal executes. It escapes invisible
// characters, and puts an apostrophe before a formula. A spreadsheet may split cells at semicolons
// and ignore the quoting, so a formula after a separator gets an apostrophe too.
func inert(cell string) string {
	var b strings.Builder
	atStart := true
	for _, r := range strings.ToValidUTF8(cell, "\uFFFD") {
		if atStart && strings.ContainsRune(formulaStarts, r) {
			b.WriteByte('\'')
		}
		if unicode.IsGraphic(r) {
			b.WriteRune(r)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		}
		atStart = r == ';' || r == ',' || atStart && (r == '"' || unicode.Is(unicode.Zs, r))
	}
	return b.String()
}
