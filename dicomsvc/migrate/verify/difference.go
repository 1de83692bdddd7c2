package verify

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"strconv"

	"osteon/dicomsvc/audit/inquiry"
)

// A Kind is a class of differences.
type Kind string

// These differences forbid turning the source off.
const (
	Missing    Kind = "missing"    // the source has it, and the ring does not
	Differs    Kind = "differs"    // the ring has other content under the same UID
	Disputed   Kind = "disputed"   // quality control has to choose between versions
	Unsealed   Kind = "unsealed"   // it is only in journals
	Weak       Kind = "weak"       // its pack would not survive the loss of a site
	Unproven   Kind = "unproven"   // the source may have more than it lists
	Unreadable Kind = "unreadable" // one side did not answer
	Misfiled   Kind = "patient"    // the ring has the study under another patient than the source lists
	Lacking    Kind = "lacking"    // the source is a ring, and a hold, rejection, restore or merge has not come along
)

// These differences are for information.
const (
	Deleted  Kind = "deleted"   // it was deleted in the ring
	Rejected Kind = "rejected"  // the ring keeps it, but hides it
	OnlyHere Kind = "only-here" // the ring has it, and the source does not
	Gone     Kind = "gone"      // the source had it earlier, and neither side has it now
	Empty    Kind = "empty"     // the study has no instance at the source
	Counted  Kind = "counted"   // the study was retrieved whole, but cannot be compared by UID
	Left     Kind = "left"      // rejected images or a link stay at the source, or a curator has moved the study
)

func (k Kind) blocks() bool {
	switch k {
	case Deleted, Rejected, OnlyHere, Gone, Empty, Counted, Left:
		return false
	}
	return true
}

// A Difference is one finding of a report. Without Instance it is about a whole study, and without
// Study about the source's list of studies. It holds patient data.
type Difference struct {
	Study     string `json:"study"`
	Series    string `json:"series"`
	Instance  string `json:"instance"`
	PatientID string `json:"patient_id"`
	Accession string `json:"accession"`
	Date      string `json:"date"`
	Kind      Kind   `json:"kind"`
	Cause     string `json:"cause"`
	// Blocks is true if the source must stay on because of this difference.
	Blocks bool `json:"blocks"`
}

func (s listed) differs(kind Kind, series, instance, cause string) Difference {
	return Difference{
		Study: s.uid, Series: series, Instance: instance, PatientID: s.patient.ID, Accession: s.accession, Date: s.date,
		Kind: kind, Cause: cause, Blocks: kind.blocks(),
	}
}

const csvHeader = "kind,blocks,study,series,instance,patient_id,accession,date,cause\r\n"

// row returns the difference as one line of CSV that a spreadsheet does not execute.
func (d Difference) row() string {
	cells := []string{string(d.Kind), strconv.FormatBool(d.Blocks), d.Study, d.Series, d.Instance, d.PatientID, d.Accession, d.Date, d.Cause}
	for i := range cells {
		cells[i] = inquiry.Inert(cells[i])
	}
	var line bytes.Buffer
	w := csv.NewWriter(&line)
	w.UseCRLF = true
	_ = w.WriteAll([][]string{cells}) // a buffer cannot fail
	return line.String()
}

// String describes the difference in one line, without the patient.
func (d Difference) String() string {
	switch {
	case d.Instance != "":
		return fmt.Sprintf("%s: instance %s of study %s: %s", d.Kind, d.Instance, d.Study, d.Cause)
	case d.Study != "":
		return fmt.Sprintf("%s: study %s: %s", d.Kind, d.Study, d.Cause)
	}
	return fmt.Sprintf("%s: %s", d.Kind, d.Cause)
}
