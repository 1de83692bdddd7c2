package export

import (
	"fmt"
	"iter"
	"net/http"
	"strings"

	"osteon/dicomsvc/internal/words"
	"osteon/dicomsvc/verdict"
)

// This file translates a verdict for an archive, a disc and their HTTP answer.

// MissingText names the studies that an archive lacks in whole or in part, and says why. A whole
// archive does not have this file.
const MissingText = "MISSING.TXT"

// Status returns the HTTP status of an archive. A browser gets a part with 200, because Chromium
// refuses to save an answer with 206 unless it has asked for a range.
func Status(r *http.Request, v verdict.Verdict) int {
	if v.IsPart() && (r == nil || !strings.HasPrefix(r.UserAgent(), "Mozilla/")) {
		return http.StatusPartialContent
	}
	return http.StatusOK
}

// VerdictOn returns the verdict that a listing hands over before its first item.
func VerdictOn[T any](listing iter.Seq2[T, error]) (v verdict.Verdict, _ error) {
	for _, err := range verdict.Into(&v, listing) {
		if v.IsPart() { // a part of which nothing is here ends with an error
			err = nil
		}
		return v, err
	}
	return v, nil
}

// note adds a line to MissingText if a verdict makes a part. study may be empty.
func (a *archive) note(study string, v verdict.Verdict) {
	if !v.IsPart() {
		return
	} else if study != "" {
		a.missing += "Study " + study + ": "
	}
	a.missing += fmt.Sprint(v.Error(), "\r\n")
}

// Note makes a FileSet say that it has only a part of a study, if v says so.
func (s *FileSet) Note(study string, v verdict.Verdict) { s.out.note(study, v) }

// lacks returns the reasons why a disc is a part, in words for a patient.
func lacks(w words.Words, v verdict.Verdict) (texts []string) {
	add := func(applies bool, text string) {
		if applies {
			texts = append(texts, text)
		}
	}
	add(v.InDoubt, w.T("Images may be missing, because a part of the archive could not be reached."))
	add(v.Missing > 0, w.T("Some announced images have not arrived."))
	add(v.Uncopied, w.T("Images are missing, because the former archive did not send them."))
	add(v.Resent, w.T("Some images were changed later. The disc has their earlier version."))
	add(v.LeftOut > 0, w.T("A study was left out, because it may be another person's."))
	return texts
}
