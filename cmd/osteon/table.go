package main

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"osteon/cmd/osteon/term"
)

// A tableWriter prints rows in aligned columns. It escapes every cell, so text from a DICOM object
// cannot add a row or a column, or send commands to the terminal.
type tableWriter struct{ w *tabwriter.Writer }

// newTable starts a table, with a row of headings if there are any. The caller calls flush.
func newTable(w io.Writer, headings ...any) tableWriter {
	t := tableWriter{tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)}
	if len(headings) > 0 {
		t.row(headings...)
	}
	return t
}

// row adds a row. A cell is printed as by fmt.Sprint, and as "-" when it is empty.
func (t tableWriter) row(cells ...any) {
	texts := make([]string, len(cells))
	for i, cell := range cells {
		texts[i] = cmp.Or(term.Escape(fmt.Sprint(cell)), "-")
	}
	fmt.Fprintln(t.w, strings.Join(texts, "\t"))
}

func (t tableWriter) flush() { t.w.Flush() }

// An escapingWriter escapes all that escapeText does, except line breaks and tabs. It keeps
// commands to the terminal out of text that is not printed through a table.
type escapingWriter struct{ w io.Writer }

func (e escapingWriter) Write(p []byte) (int, error) {
	var b strings.Builder
	for rest := string(p); rest != ""; {
		end := strings.IndexAny(rest, "\n\t")
		if end < 0 {
			b.WriteString(term.Escape(rest))
			break
		}
		b.WriteString(term.Escape(rest[:end]) + rest[end:end+1])
		rest = rest[end+1:]
	}
	if _, err := io.WriteString(e.w, b.String()); err != nil {
		return 0, err
	}
	return len(p), nil
}
