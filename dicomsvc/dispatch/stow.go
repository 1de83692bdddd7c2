package dispatch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/internal/queue"
	"osteon/dicomsvc/peer/webclient"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
)

// stow sends a shipment by STOW-RS, each object in its stored transfer syntax.
func (q *Queue) stow(ctx context.Context, web *webclient.Client, s exchange.Shipment) error {
	for rest := s.Instances; len(rest) > 0; {
		n, size := 1, rest[0].Size
		for ; n < min(len(rest), stowInstancesMax) && size+rest[n].Size <= stowBytesMax; n++ {
			size += rest[n].Size
		}
		if err := q.stowBatch(ctx, web, s, rest[:n]); err != nil {
			return err
		}
		rest = rest[n:]
	}
	return ctx.Err()
}

// stowBatch sends instances in one request. If the server refuses the request's content as a
// whole, each instance is sent alone, so that one bad object does not keep the others back.
func (q *Queue) stowBatch(ctx context.Context, web *webclient.Client, s exchange.Shipment, list []*retrieve.Instance) error {
	posted, err := q.post(ctx, web, s, list)
	if web.RenewsAfter(err) {
		posted, err = q.post(ctx, web, s, posted)
	}
	switch {
	case err == nil || !blamesContent(err):
		return err
	case len(posted) == 1:
		s.Done(posted[0].SOPInstanceUID, err)
		return nil
	}
	for i := range posted {
		if err := q.stowBatch(ctx, web, s, posted[i:i+1]); err != nil {
			return err
		}
	}
	return nil
}

func blamesContent(err error) bool {
	var answer *webclient.HTTPError
	if !errors.As(err, &answer) {
		return queue.VerdictOf(err) == queue.Refused
	}
	switch answer.Status {
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity:
		return true
	}
	return false
}

// post makes one request. It returns the instances that were in it; after an error, those have not
// been reported to the shipment.
func (q *Queue) post(ctx context.Context, web *webclient.Client, s exchange.Shipment, list []*retrieve.Instance) (posted []*retrieve.Instance, err error) {
	var files []webclient.File
	var to *query.Addressee
	if !s.IsDeidentified {
		to = query.AddresseeOf(q.cfg.Queries, s.To)
	}
	rules := query.RulerOf(q.cfg.Queries, s.To)
	for _, in := range list {
		var o *retrieve.Object
		addressed, err := to.For(ctx, in)
		if err == nil {
			addressed, err = rules.For(ctx, addressed)
		}
		if err == nil {
			o, err = q.cfg.Retrieval.Open(ctx, q.cfg.Ring.AsSystem(), addressed)
		}
		if err != nil {
			s.Done(in.SOPInstanceUID, err)
			continue
		}
		defer o.Close()
		out, err := s.Prepare(ctx, in, o, in.TransferSyntaxUID)
		if err != nil {
			s.Done(in.SOPInstanceUID, err)
			continue
		}
		meta := dicom.AppendMeta(nil, in.SOPClassUID, out.SOPInstanceUID, out.Syntax, dul.ImplementationClassUID, "", "")
		posted, files = append(posted, in), append(files, webclient.File{SOPInstanceUID: out.SOPInstanceUID, Write: part10(meta, out.DataSet)})
	}
	refusals, err := web.Send(ctx, files)
	if err != nil {
		return posted, err
	}
	refused := map[string]error{}
	for _, r := range refusals {
		if r.IsDuplicate() {
			s.Duplicate()
			s.Kept()
			continue
		}
		refused[r.SOPInstanceUID] = errors.New("the server's receipt does not list the object")
		if r.Reason != 0 {
			words, _ := dimse.Meaning(r.Reason)
			refused[r.SOPInstanceUID] = fmt.Errorf("the server answered %04X, %s", r.Reason, words)
		}
	}
	for i, in := range posted {
		s.Done(in.SOPInstanceUID, refused[files[i].SOPInstanceUID])
	}
	return posted, nil
}

func part10(meta []byte, body io.WriterTo) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := w.Write(meta)
		if err == nil {
			_, err = body.WriteTo(w)
		}
		if err != nil && !errors.Is(err, io.ErrClosedPipe) { // the object failed, not the connection
			return queue.Fail(queue.Refused, err)
		}
		return err
	}
}
