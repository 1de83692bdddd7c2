package dicomweb

import (
	"crypto/sha256"
	"fmt"
	"iter"
	"net/http"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
)

// This file serves the answers that hold only some of the instances that their path names. Their
// handlers choose among the candidates, and then have the audit log count what they chose.

var errChosenChanged = fmt.Errorf("%w: the study changed after its images were chosen; ask again", status.ErrUnavailable)

// revisions is a set of instances. Their UIDs would not do, because two originals can share one.
type revisions map[[sha256.Size]byte]bool

func (s revisions) has(in *retrieve.Instance) bool { return s[in.Revision()] }

// candidates yields headers that the audit log does not count. Before a handler sends anything of
// them, it must call countOnly, or list them again with countedHeaders.
func (r *request) candidates(from archive, sel query.Selection) iter.Seq2[*retrieve.Described, error] {
	return func(yield func(*retrieve.Described, error) bool) {
		for found, err := range verdict.Into(&r.verdict, from.Headers(access.CountedLater(r.Context()), r.who, sel)) {
			// A failed fetch is on record already, and a new listing would repeat it.
			r.uncounted = err == nil || !r.verdict.Uncopied
			if !yield(found, err) {
				return
			}
		}
	}
}

// recordUnsent puts a refused request on record under the study of its candidates. The error status
// then gives that record access.OutcomeNotSent.
func (r *request) recordUnsent(from archive) {
	if r.uncounted {
		for range verdict.Aside(from.Instances(r.Context(), r.who, r.judged())) {
			break // a listing that fails leaves its own record
		}
	}
}

// A readCounter has the audit log count instances one by one, in the order of their listing. It
// steps through a listing of its own, because only a Source knows what its instances stand for.
type readCounter struct {
	r      *request
	wanted [sha256.Size]byte
	next   func() (*retrieve.Instance, error, bool)
	stop   func() // must be called; it ends the listing
}

func (r *request) newCounter(from archive) *readCounter {
	c, sel := &readCounter{r: r}, r.judged()
	sel.Filter = c.wants
	c.next, c.stop = iter.Pull2(verdict.Aside(from.Instances(access.CountedSingly(r.Context()), r.who, sel)))
	return c
}

func (c *readCounter) wants(in *retrieve.Instance) bool { return in.Revision() == c.wanted }

// count records the read of an instance. It fails if the listing no longer has the revision that
// was chosen, because the record could then name another patient.
func (c *readCounter) count(chosen *retrieve.Instance) error {
	c.wanted, c.r.uncounted = chosen.Revision(), false
	for {
		in, err, ok := c.next()
		if !ok {
			return errChosenChanged
		}
		if err != nil || c.wants(in) { // a Source of another program may ignore the filter
			return err
		}
	}
}

// countOnly records the read of the one instance in an answer.
func (r *request) countOnly(from archive, chosen *retrieve.Instance) *problem {
	counter := r.newCounter(from)
	defer counter.stop()
	if err := counter.count(chosen); err != nil {
		return failure(err)
	}
	return nil
}

// countIfBodiless records all chosen instances if the answer will have no parts, as for HEAD or
// for a client that has a copy.
func (r *request) countIfBodiless(from archive, chosen revisions, etag string) *problem {
	if r.Method != http.MethodHead && !r.hasCopy(etag) {
		return nil
	}
	r.uncounted = false
	sel, missing := r.judged(), len(chosen)
	sel.Filter = chosen.has
	for in, err := range verdict.Aside(from.Instances(r.Context(), r.who, sel)) {
		if err != nil {
			return failure(err)
		}
		if chosen.has(in) {
			missing--
		}
	}
	if missing > 0 {
		return failure(errChosenChanged)
	}
	return nil
}

// countedHeaders yields the headers of the chosen instances. The audit log counts an instance as
// its first part begins. The listing fails if a chosen instance is gone.
func (r *request) countedHeaders(from archive, chosen revisions, parts *partWriter) iter.Seq2[*retrieve.Described, error] {
	return func(yield func(*retrieve.Described, error) bool) {
		counter := r.newCounter(from)
		defer counter.stop()
		sel, missing := r.judged(), len(chosen)
		sel.Filter = chosen.has
		for found, err := range r.candidates(from, sel) {
			if err != nil {
				yield(nil, err)
				return
			}
			if !chosen.has(found.Instance) {
				continue
			}
			missing--
			parts.beforeNext = func() error { return counter.count(found.Instance) }
			if !yield(found, nil) {
				return
			}
		}
		if missing > 0 {
			yield(nil, errChosenChanged)
		}
	}
}
