package batch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"osteon/dicomsvc/export"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// partsOf divides studies with these numbers of instances into ZIPs; see head.Parts.
func partsOf(sizes []int) (ends []int) {
	first, instances := 0, 0
	for i, n := range sizes {
		if i > first && (i-first == partStudiesMax || instances+n > partInstancesMax) {
			ends, first, instances = append(ends, i), i, 0
		}
		instances += n
	}
	return append(ends, len(sizes))
}

// WriteZIP streams one part of a download, counted from 1. named first gets its file name. Any node
// can write a part, also a second time. A study is done only when its ZIP has ended. v gets the
// verdict on the studies before the first byte. Errors: those of Retry, ErrMalformed, and those of w.
func (s *Service) WriteZIP(ctx context.Context, p catalog.Principal, id string, part int, w io.Writer, named func(string), v *verdict.Verdict) error {
	h, err := s.findOwn(ctx, p, id, Download)
	if err != nil {
		return err
	}
	if part == 0 && len(h.Parts) == 1 {
		part = 1
	}
	if part < 1 || part > len(h.Parts) {
		return invalid("give a part from 1 to %d", len(h.Parts))
	}
	d := &download{Service: s, head: h, by: p, client: w, held: map[int]int{}, verdicts: map[int]verdict.Verdict{}, all: v}
	if h.Disc {
		err = d.writeDisc(ctx, named)
		return cmp.Or(err, d.settle(context.WithoutCancel(ctx), err))
	}
	named(h.fileName(part))
	d.bundle = s.cfg.Exports.NewBundle(d)
	ends := append([]int{0}, h.Parts...)
	err = d.foresee(ctx, ends[part-1]+1, ends[part])
	for number := ends[part-1] + 1; number <= ends[part] && err == nil; number++ {
		err = d.add(ctx, number)
	}
	if err == nil {
		err = d.bundle.Close()
	}
	return cmp.Or(err, d.settle(context.WithoutCancel(ctx), err))
}

func (h *head) fileName(part int) string {
	name := fmt.Sprintf("studies_%s_%.6s", h.Created.Format(time.DateOnly), h.id)
	if h.Profile != "" {
		name = "deidentified_" + name
	}
	if len(h.Parts) > 1 {
		name += fmt.Sprintf("_part-%d-of-%d", part, len(h.Parts))
	}
	return name + ".zip"
}

// A download is one ZIP that is being written.
type download struct {
	*Service
	head      *head
	by        catalog.Principal
	bundle    *export.Bundle
	client    io.Writer
	clientErr error       // no study is to blame for it
	written   []int       // the numbers of the studies in the ZIP
	held      map[int]int // their held-back objects
	verdicts  map[int]verdict.Verdict
	all       *verdict.Verdict // of the whole ZIP
}

func (d *download) Write(p []byte) (n int, err error) {
	n, d.clientErr = d.client.Write(p)
	return n, d.clientErr
}

// foresee judges the studies from first to last, because the header leaves with the first of them.
func (d *download) foresee(ctx context.Context, first, last int) error {
	var studies []string
	for number := first; number <= last; number++ {
		it, err := items.Get(ctx, d.cfg.Catalog.Reader, itemKey(d.head.id, number))
		if err != nil && !status.IsNotFound(err) {
			return err
		} else if err != nil || it.State == failed || d.refusal(ctx, d.head.delegate(), actions[Download], it) != nil {
			d.all.Failed = true
		} else {
			studies = append(studies, it.Study)
		}
	}
	verdicts, err := d.cfg.Archive.Queries().JudgeEach(ctx, studies)
	for _, v := range verdicts {
		d.all.Add(v)
	}
	return err
}

// add writes a study, or notes why it is missing. Its error ends the ZIP.
func (d *download) add(ctx context.Context, number int) error {
	it, err := items.Get(ctx, d.cfg.Catalog.Reader, itemKey(d.head.id, number))
	if status.IsNotFound(err) || err == nil && it.State == failed {
		d.bundle.Omit(number)
		return nil
	} else if err != nil {
		return err
	}
	check := func() error { return cmp.Or(d.goesOn(ctx, d.head), d.check(ctx, d.by, d.head, it)) }
	if err = check(); err == nil {
		r := export.Request{Study: it.Study, Profile: d.head.Profile, Content: d.head.content(), Verdict: new(verdict.Verdict)}
		d.held[number], err = d.bundle.Add(ctx, d.by, number, r, check)
		d.verdicts[number] = *r.Verdict
	}
	switch {
	case err == nil:
		it.State, d.written = active, append(d.written, number)
		return d.save(ctx, it)
	case d.clientErr != nil, errors.Is(err, errCancelled), passes(ctx, err):
		return err
	}
	if it.end(0, err); errors.Is(err, export.ErrBroken) { // the next attempt leaves this study out
		return errors.Join(err, d.save(ctx, it))
	}
	d.bundle.Omit(number)
	return d.save(ctx, it)
}

// settle marks the written studies as done, or lets them wait again if the ZIP ended in an error.
func (d *download) settle(ctx context.Context, result error) error {
	var list []*item
	for _, number := range d.written {
		it, err := items.Get(ctx, d.cfg.Catalog.Reader, itemKey(d.head.id, number))
		switch {
		case status.IsNotFound(err):
			continue
		case err != nil:
			return err
		case result == nil:
			if it.end(d.held[number], nil); d.verdicts[number].IsPart() {
				it.State, it.Problem = partial, strings.TrimSpace(d.verdicts[number].Error()+" "+it.Problem)
			}
		case errors.Is(result, errCancelled):
			it.State = cancelled
		case it.State == active:
			it.State = waiting
		}
		list = append(list, it)
	}
	return d.save(ctx, list...)
}
