package nodetest

import (
	"context"
	"fmt"

	"osteon/dicomsvc/curate"
	"osteon/raft/catalog"
)

var personPrincipal = catalog.Principal{Kind: catalog.PrincipalPerson, Name: "admin"}

// correct corrects a study, gives it to another patient, or undoes an earlier correction. The catalogs have to agree on what comes of it,
// whatever was lost on the way; what was sent stays what it is.
func (w *Workload) correct(at *Node) {
	n, generation := at.Current()
	if n == nil {
		return
	}
	began := w.history.now()
	ctx, cancel := context.WithTimeout(context.Background(), callMax)
	defer cancel()
	study, number := fmt.Sprintf("2.25.%d", 1000+w.draw(studiesMax)), w.draw(20)
	d := curate.Decision{
		Correction: catalog.Correction{Kind: catalog.CorrectStudy, Study: study, Why: "simulation"},
		Values:     map[string]string{"AccessionNumber": fmt.Sprint("A", number)},
	}
	what, err := "correct ", error(nil)
	switch w.draw(3) {
	case 0:
		d.Kind, d.To, d.New = catalog.MoveStudy, catalog.PatientKey{ID: fmt.Sprint("MOVED", number%3)}, true
		d.Values = map[string]string{"PatientName": "Moved^Patient"}
		if _, _, err := n.Catalog().Patient(ctx, d.To); err == nil {
			d.Values = nil
		}
		what = "move "
		fallthrough
	case 1:
		_, err = n.Archive().Correct(ctx, personPrincipal, d)
	default:
		what = "undo "
		_, err = n.Archive().UndoCorrection(ctx, personPrincipal, uint64(number+1), "simulation")
	}
	result := "done"
	if err != nil {
		result = err.Error()
	} else {
		w.ring.Sometimes("corrected")
	}
	if _, now := at.Current(); now != generation {
		result += " (but the node went away)"
	}
	w.history.add(began, at.Name, what+study, result)
}
