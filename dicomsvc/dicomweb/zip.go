package dicomweb

import (
	"io"
	"net/http"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/export"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/verdict"
)

const mediaZIP = "application/zip"

// wantsZIP tells whether the client would rather have a ZIP than instances in a multipart, or one by itself.
func (r *request) wantsZIP() bool {
	chosen, ok := r.accept.choose(r.containers())
	return ok && chosen.media == mediaZIP
}

// retrieveZIP answers with a file-set in a ZIP (PS3.12 Annex V), for people who save a study from their browser or write it on a disc: PS3.10 files, a folder for each
// series, and the DICOMDIR that viewers open. Its rules let names have eight characters; nobody reads in them whose they are. Nothing is compressed, for pixels hardly shrink.
func (s *Server) retrieveZIP(w http.ResponseWriter, r *request, p *plan) *problem {
	name := "studies"
	if !p.many {
		var err error
		if name, err = export.NameOf(verdict.Aside(s.archive.Headers(access.Undisclosed(r.Context()), r.who, r.judged()))); err != nil {
			return failure(err)
		}
	}
	h := w.Header()
	h.Set("Content-Type", mediaZIP)
	h.Set("Content-Disposition", export.Attachment(name+".zip"))
	return s.stream(w, r, export.Status(r.Request, r.verdict), func(w io.Writer) error {
		set := export.NewFileSet(w, s.cfg.Now())
		if v := viewerOf(r.Context()); v != nil && v.Disc {
			return s.writeDisc(r, v, set)
		}
		set.Note(r.study, r.verdict)
		err := s.sendInstances(r, p, func(in *retrieve.Instance, form offer, _ int64) (io.Writer, error) {
			return set.Create(in, form.syntax)
		})
		if err != nil {
			return err
		}
		issuers := s.archive.Issuers()
		for found, err := range verdict.Aside(s.archive.Headers(r.Context(), r.who, r.judged())) {
			if err == nil {
				err = set.List(r.Context(), issuers, found)
			}
			if err != nil {
				return err
			}
		}
		return set.Close()
	})
}

func (s *Server) writeDisc(r *request, v *Viewer, set *export.FileSet) (err error) {
	ctx, verdicts := r.Context(), map[string]verdict.Verdict{r.study: r.verdict}
	if r.verdict.IsPart() && v.Singly != nil {
		isExplained := false
		for _, study := range v.Studies {
			one := query.Selection{StudyInstanceUIDs: []string{study}}
			if verdicts[study], err = export.VerdictOn(v.Singly.Instances(access.Undisclosed(ctx), r.who, one)); err != nil {
				return err
			}
			isExplained = isExplained || verdicts[study].IsPart()
		}
		if !isExplained { // the header says part, so the disc does too
			verdicts[""] = r.verdict
		}
	}
	disc := &export.Disc{
		By: r.who, Verdicts: verdicts,
		Codecs: s.cfg.Codecs, Issuers: s.archive.Issuers(), Painters: s.largeFrames,
		Instances: verdict.Aside(s.archive.Instances(access.Undisclosed(ctx), r.who, r.judged())),
		Headers:   verdict.Aside(s.archive.Headers(ctx, r.who, r.judged())),
		Open:      func(in *retrieve.Instance) (export.Object, error) { return s.archive.Open(ctx, r.who, in) },
		Frames:    func(in *retrieve.Instance) (*dicom.FrameTable, error) { return s.archive.Frames(ctx, r.who, in) },
	}
	return disc.Write(ctx, set)
}
