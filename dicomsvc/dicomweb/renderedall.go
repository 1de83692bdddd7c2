package dicomweb

import (
	"crypto/sha256"
	"fmt"
	"io"
	"iter"
	"net/http"
	"strconv"

	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
)

// renderedList is what is rendered of a study or series while it is sent.
type renderedList struct {
	server *Server
	r      *request
	look   look
	etag   string
	shown  revisions
	// status is 206 when some instances have no image that can be made: reports and videos for instance.
	status int
	// large counts those that are too large.
	large int
}

// unseen tells whether a problem is that of one instance, which is left out then.
func unseen(bad *problem) bool {
	return bad.status == http.StatusNotAcceptable || bad.status == http.StatusRequestEntityTooLarge
}

// renderedAll answers Retrieve Rendered Study and Series (PS3.18 §10.4.1.1.3): one part for every frame. The instances are looked at
// before any is sent; those that cannot be shown are left out, which the status 206 tells (§10.4.3.2). Frames that turn out not to decode are left out, too.
func (s *Server) renderedAll(w http.ResponseWriter, r *request) *problem {
	look, bad := parseLook(r.params, false)
	if bad != nil {
		return bad
	}
	form, ok := r.accept.choose([]offer{{media: mediaJPEG, multipart: true, list: true}, {media: mediaPNG, multipart: true, list: true}})
	if !ok {
		return newProblem(http.StatusNotAcceptable, "the images of several instances cannot be sent in the requested media types",
			`ask for a multipart/related of image/jpeg or image/png`)
	}
	all := &renderedList{server: s, r: r, look: look, shown: revisions{}}
	if bad := all.plan(form); bad != nil {
		return bad
	}
	if notModified(w, r, all.etag) {
		return nil
	}
	if all.large > 0 {
		r.warn(w.Header(), strconv.Itoa(all.large)+" instances were left out because they are too large; request their frames one by one")
	}
	gaps := &leftOut{w: w, r: r}
	return s.sendMultipart(w, r, all.status, form.media, func(w io.Writer, parts *partWriter) error { return all.write(w, parts, gaps) })
}

// images yields every instance, open until the next one is asked for, or why it cannot be shown.
// The rendering is nil only if the listing fails.
func (a *renderedList) images(headers iter.Seq2[*retrieve.Described, error]) iter.Seq2[*rendering, *problem] {
	return func(yield func(*rendering, *problem) bool) {
		for found, err := range headers {
			if err != nil {
				yield(nil, failure(err))
				return
			}
			if !a.image(found, yield) {
				return
			}
		}
	}
}

func (a *renderedList) image(found *retrieve.Described, yield func(*rendering, *problem) bool) bool {
	g := &rendering{server: a.server, in: found.Instance, look: a.look}
	if bad := g.openPixels(a.r, found.Header); bad != nil {
		return yield(g, bad)
	}
	defer g.obj.Close()
	if g.img == nil {
		return yield(g, newProblem(http.StatusNotAcceptable, "a video cannot be rendered together with other instances", "ask for /rendered of the instance"))
	}
	if bad := g.settle(a.r); bad != nil {
		return yield(g, bad)
	}
	return yield(g, nil)
}

// plan finds out what can be shown.
func (a *renderedList) plan(form offer) *problem {
	hash := sha256.New()
	why := notFound()
	a.status = http.StatusOK
	for g, bad := range a.images(a.r.candidates(a.server.archive, a.r.selection())) {
		switch {
		case bad == nil:
			a.shown[g.in.Revision()] = true
			fmt.Fprintf(hash, "%s %x\n", g.in.SOPInstanceUID, revision(g.in))
		case g != nil && unseen(bad):
			why, a.status = bad, http.StatusPartialContent
			if bad.status == http.StatusRequestEntityTooLarge {
				a.large++
			}
		default:
			return bad
		}
	}
	if len(a.shown) == 0 {
		return why
	}
	fmt.Fprint(hash, a.r.root, a.status)
	a.etag = weak(etagOf(hash.Sum(nil), a.look.tag(nil, form)))
	return a.r.countIfBodiless(a.server.archive, a.shown, a.etag)
}

func (a *renderedList) write(w io.Writer, parts *partWriter, gaps *leftOut) error {
	for g, bad := range a.images(a.r.countedHeaders(a.server.archive, a.shown, parts)) {
		switch {
		case bad == nil:
			if err := g.writeParts(w, a.r, parts, nil, gaps); err != nil {
				return err
			}
		case bad.cause != nil:
			return bad.cause
		default:
			return fmt.Errorf("%w: %s", status.ErrUnavailable, bad.what)
		}
	}
	return gaps.end(a.server, parts)
}
