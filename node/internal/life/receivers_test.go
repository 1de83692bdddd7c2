package life

import (
	"context"
	"io"
	"regexp"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
)

// This file plays the hospitals' own archives, which file by Patient ID and ignore the issuer.

const pacsAddress = "127.0.0.1:104"

// A pacs takes the objects of a C-MOVE.
type pacs struct {
	dimse.Unsupported
	o *outside
}

func (pacs) Associate(_ context.Context, r *dul.Request) dimse.Decision {
	a := &dul.Acceptance{}
	for _, c := range r.Contexts {
		a.Contexts = append(a.Contexts, dul.ContextResult{ID: c.ID, TransferSyntax: c.TransferSyntaxes[0]})
	}
	return dimse.Decision{Acceptance: a}
}

func (p pacs) Store(_ context.Context, r *dimse.StoreRequest) dimse.StoreResponse {
	content, _ := io.ReadAll(r.Data) // the oracle misses what does not come
	p.o.with(func() { p.o.moved += "DICM" + string(content) })
	return dimse.StoreResponse{}
}

func (w *world) moveOut(hospital string, s *study) (text string, isSuccess bool) {
	w.associate(hospital, studyMove, func(c *dimse.Client) {
		keys := dicom.ItemWith(dicom.QueryRetrieveLevel, "STUDY", dicom.StudyInstanceUID, s.uid)
		response, err := c.Move(w.ctx, dimse.QueryArgs{SOPClass: studyMove, Identifier: keys, Destination: hospital}, nil)
		isSuccess = err == nil && response.Status == dimse.StatusSuccess
	})
	w.outside.with(func() { text, w.outside.moved = w.outside.moved, "" })
	return text, isSuccess
}

var patientID = regexp.MustCompile(`(?s)\x10\x00\x20\x00LO.\x00([!-~]+)`)

// checkFiling wants each object to reach its own patient at a hospital, or nobody who is known there.
func (w *world) checkFiling(hospital, text string) {
	for file := range strings.SplitSeq(text, "DICM") {
		it := w.items[token.FindString(file)]
		if it == nil || slices.ContainsFunc(w.studies, it.alsoFits) { // the model knows only one study of a report
			continue
		}
		owner, isSettled := it.study.chart(), !it.stray() && !it.asked && !it.study.doubted()
		if it.stray() || it.asked {
			owner = it.named()
		}
		if owner.issuer == "" { // nothing says whose number it has
			continue
		}
		id, group := patientID.FindStringSubmatch(file)[1], w.group(owner)
		known := w.chartsWith(id, hospital)
		if slices.ContainsFunc(known, func(c *chart) bool {
			return c.now() != owner.now() && (!isSettled && (!it.asked || it.study.doubted()) || !group[c.now()])
		}) {
			fail("a receiver files a study under another patient", "%s gets %s of %s as %s", hospital, it.token, owner, id)
		}
		for c := range group {
			if c.issuer == hospital && isSettled && len(known) == 0 {
				fail(lost, "%s gets %s as %s, and knows its patient as %s", hospital, it.token, id, c)
			}
		}
		if owner.issuer != hospital && len(known) > 0 {
			w.seen["a study under the receiver's own ID"] = true
		}
	}
}
