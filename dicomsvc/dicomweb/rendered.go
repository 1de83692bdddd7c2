package dicomweb

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"image"
	"io"
	"net/http"
	"runtime"
	"strconv"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/layout"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/verdict"
)

// Media types of rendered images (PS3.18 Table 8.7.4-1).
const (
	mediaJPEG = "image/jpeg"
	mediaPNG  = "image/png"
	mediaGIF  = "image/gif"
)

// rendering is one instance on its way to images.
type rendering struct {
	server *Server
	in     *retrieve.Instance
	header *dicom.Dataset
	img    *pixel.Image // nil for a video and for a document
	table  *dicom.FrameTable
	obj    object
	look   look
	frames []int // from 1, that are sent
	// sole says that an instance was asked for: a bare image shows the first of its frames.
	sole bool
	tag  string // tells this representation from others of the same instance

	colours *pixel.Colours
	state   *presentation // by which it is shown, or nil
	region  *region       // of WADO-URI, or nil

	mosaic  *layout.Mosaic // the tiles that a thumbnail stitches, or nil
	stretch float64        // the aspect of the pixels that a thumbnail makes square, or 0
}

// rendered answers Retrieve Rendered Instance and Frames, and thumbnails at every level (PS3.18 §10.4.1.1.3, §10.4.1.1.4): documents as such, and images of 8 bits to a
// channel, with the window, viewport and quality that were asked for (§8.3.5). A thumbnail of a study or series shows its first instance
// with an image, that of an instance its middle frame. That of a tiled image shows all tiles.
func (s *Server) rendered(w http.ResponseWriter, r *request) *problem {
	look, bad := parseLook(r.params, r.resource == resThumbnail)
	if bad != nil {
		return bad
	}
	return (&rendering{server: s, look: look}).send(w, r)
}

func (g *rendering) send(w http.ResponseWriter, r *request) *problem {
	if bad := g.open(r); bad != nil {
		return bad
	}
	switch {
	case g.obj == nil && g.header.String(dicom.SOPClassUID) == pixel.GrayscaleSoftcopyPresentationState:
		return (&presentation{g.in, g.header}).rendered(w, r, g)
	case g.obj == nil:
		return g.document(w, r)
	}
	defer g.obj.Close()
	if r.instance == "" {
		if bad := r.countOnly(g.server.archive, g.in); bad != nil {
			return bad
		}
	}
	if g.img == nil {
		return g.video(w, r)
	}
	if bad := g.settle(r); bad != nil {
		return bad
	}
	form, ok := r.accept.choose(g.offers())
	if !ok {
		return newProblem(http.StatusNotAcceptable, "rendered images cannot be sent in the requested media types",
			`ask for image/jpeg, image/png or image/gif, or for a multipart/related of image/jpeg or image/png`)
	}
	if err := g.planThumbnail(r); err != nil {
		return renderFailure(err)
	}
	g.tag = g.look.tag(g.frames, form) + g.stateTag()
	if form.multipart {
		return g.sendParts(w, r, form)
	}
	return g.sendOne(w, r, form)
}

// open finds the instance and opens its pixels, unless it is a document.
func (g *rendering) open(r *request) *problem {
	bad := notFound()
	compared := map[string]bool{} // the series whose best level was tried
	headers := r.candidates(g.server.archive, r.selection())
	if r.instance != "" {
		headers = verdict.Into(&r.verdict, g.server.archive.Headers(r.Context(), r.who, r.selection()))
	}
	for found, err := range headers {
		if err != nil {
			return failure(err)
		}
		g.in, g.header = found.Instance, found.Header
		if r.resource == resRendered && r.list == "" && (isDocument(g.header) || g.state == nil && g.header.String(dicom.SOPClassUID) == pixel.GrayscaleSoftcopyPresentationState) {
			return nil
		}
		if series := g.in.SeriesInstanceUID; r.instance == "" && isSlide(g.header) && !compared[series] {
			compared[series] = true
			if err := g.chooseLevel(r); err != nil {
				return failure(err)
			}
		}
		if bad = g.openPixels(r, g.header); bad == nil || r.instance != "" || bad.status >= http.StatusInternalServerError {
			return bad
		}
	}
	return bad
}

func (g *rendering) openPixels(r *request, header *dicom.Dataset) *problem {
	frames, err := g.server.archive.Frames(r.Context(), r.who, g.in)
	if err != nil {
		return failure(err)
	}
	obj, err := g.server.archive.Open(r.Context(), r.who, retrieve.AsReceived(g.in))
	if err != nil {
		return failure(err)
	}
	g.img, err = g.server.cfg.Codecs.Open(header, frames, g.in.TransferSyntaxUID, obj)
	if err != nil && !(frames != nil && frames.Video() && frames.Len() == 1 && r.resource == resRendered) {
		obj.Close()
		return renderFailure(err)
	}
	g.obj, g.table = obj, frames
	return nil
}

// settle prepares the frames and colours that are sent.
func (g *rendering) settle(r *request) *problem {
	if g.state != nil {
		if bad := g.present(r); bad != nil {
			return bad
		}
	}
	if g.region != nil {
		g.look.view.Part = g.region.part(g.img.Format)
	}
	if bad := g.pick(r); bad != nil {
		return bad
	}
	var err error
	if g.colours, err = g.img.Colours(g.look.colours); err != nil {
		return newProblem(http.StatusNotAcceptable, "the colours cannot be converted: "+err.Error(), "ask for iccprofile=yes to get the object's own profile")
	}
	return nil
}

// pick settles which frames are sent, and that they are not too large.
func (g *rendering) pick(r *request) *problem {
	count := g.img.Len()
	switch {
	case r.list != "":
		list, bad := parseFrames(r.list)
		if bad != nil {
			return bad
		}
		for _, n := range list {
			if n > count {
				return newProblem(http.StatusNotFound, fmt.Sprintf("frame %d was requested, but the instance has %d", n, count),
					"ask for frames from 1 to Number of Frames (0028,0008)")
			}
		}
		g.frames = list
		if r.resource == resThumbnail {
			g.frames = list[:1]
		}
	case r.resource == resThumbnail:
		g.frames = []int{count/2 + 1}
	case count > partsMax:
		return newProblem(http.StatusRequestEntityTooLarge, fmt.Sprintf("the instance has %d frames, too many for one answer", count),
			"ask for its frames, with /frames/{list}/rendered")
	default:
		g.sole = true
		for i := range count {
			g.frames = append(g.frames, i+1)
		}
	}
	if _, _, err := g.look.view.Size(g.img.Format); err != nil {
		if errors.Is(err, pixel.ErrMalformed) {
			return badLook("viewport", "name a part that lies within the image")
		}
		return renderFailure(err)
	}
	return nil
}

// offers lists the forms that the frames can take. Of several frames of an instance a bare JPEG or PNG shows the first,
// a GIF shows all; frames that were listed come in parts.
func (g *rendering) offers() []offer {
	many := len(g.frames) > 1
	var offers []offer
	for _, media := range []string{mediaJPEG, mediaPNG} {
		if !many || g.sole {
			offers = append(offers, offer{media: media})
		}
		offers = append(offers, offer{media: media, multipart: true, list: many && !g.sole})
	}
	return append(offers, offer{media: mediaGIF})
}

// renderFailure says why an image cannot be made.
func renderFailure(err error) *problem {
	const stored = "retrieve the frames as they are stored, with /frames/{list}"
	switch {
	case errors.Is(err, pixel.ErrNoImage):
		return newProblem(http.StatusNotAcceptable, "the instance cannot be shown as an image: "+err.Error(), "retrieve the instance, or its metadata")
	case errors.Is(err, pixel.ErrUnsupportedSyntax), errors.Is(err, pixel.ErrMalformed):
		return newProblem(http.StatusNotAcceptable, "the image cannot be rendered: "+err.Error(), stored)
	case errors.Is(err, pixel.ErrLimit):
		return newProblem(http.StatusRequestEntityTooLarge, "the image is too large to render: "+err.Error(), "ask for a smaller viewport, or "+stored)
	}
	return failure(err)
}

// paint renders and encodes frame n, from 1.
func (g *rendering) paint(ctx context.Context, n int, media string) ([]byte, error) {
	leave, err := g.server.largeFrames.enter(ctx, g.workload())
	if err != nil {
		return nil, err
	}
	defer leave()
	m, err := g.draw(ctx, n)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	if media == mediaPNG {
		err = pixel.WritePNG(&out, m, g.colours)
	} else {
		err = pixel.WriteJPEG(&out, m, g.look.quality, g.colours)
	}
	return out.Bytes(), err
}

// draw renders a frame when its turn has come: few are in memory at a time.
func (g *rendering) draw(ctx context.Context, n int) (image.Image, error) {
	select {
	case g.server.painters <- struct{}{}:
		defer func() { <-g.server.painters }()
		m, err := g.render(ctx, n)
		if err == nil {
			g.colours.Apply(m)
		}
		return m, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// animate makes a GIF of all frames.
func (g *rendering) animate(ctx context.Context, delay int) ([]byte, error) {
	columns, rows, err := g.look.view.Size(g.img.Format)
	if err != nil {
		return nil, err
	}
	if len(g.frames)*columns*rows > animationPixelsMax {
		return nil, fmt.Errorf("%w: %d frames in one GIF", pixel.ErrLimit, len(g.frames))
	}
	leave, err := g.server.largeFrames.enter(ctx, g.workload())
	if err != nil {
		return nil, err
	}
	defer leave()
	moving := pixel.Animation{Delay: delay}
	for _, n := range g.frames {
		m, err := g.draw(ctx, n)
		if err != nil {
			return nil, err
		}
		moving.Add(m)
	}
	var out bytes.Buffer
	err = moving.Write(&out)
	return out.Bytes(), err
}

// encoders stands for the version of Go, whose image encoders decide the bytes. A client must not
// resume a download at a node that has other encoders.
var encoders = fmt.Sprintf("-%08x", crc32.ChecksumIEEE([]byte(runtime.Version())))

// sendOne sends a bare image.
func (g *rendering) sendOne(w http.ResponseWriter, r *request, form offer) *problem {
	etag := etagOf(revision(g.in), g.tag+encoders)
	if notModified(w, r, etag) {
		return nil
	}
	var body []byte
	var err error
	if form.media == mediaGIF {
		body, err = g.animate(r.Context(), g.img.DelayCentiseconds())
	} else {
		body, err = g.paint(r.Context(), g.frames[0], form.media)
	}
	var caption layout.Caption
	if err == nil { // after the painting, which has just read the frame's groups from disk
		caption, err = g.caption()
	}
	if err != nil {
		w.Header().Del("ETag")
		return renderFailure(err)
	}
	w.Header().Set(captionField, caption.String())
	return g.server.sendPayload(w, r, form.media, etag, inMemory(body))
}

// sendParts sends one part for each frame. The first is made before the header is sent.
func (g *rendering) sendParts(w http.ResponseWriter, r *request, form offer) *problem {
	if notModified(w, r, weak(etagOf(revision(g.in), g.tag))) {
		return nil
	}
	first, err := g.paint(r.Context(), g.frames[0], form.media)
	if err != nil {
		return renderFailure(err)
	}
	return g.server.sendMultipart(w, r, http.StatusOK, form.media, func(w io.Writer, parts *partWriter) error { return g.writeParts(w, r, parts, first, nil) })
}

// writeParts writes one part for each frame. first is the image of the first one; nil: it is still to be made. Frames that do not decode are noted in
// gaps; nil: the answer ends there.
func (g *rendering) writeParts(w io.Writer, r *request, parts *partWriter, first []byte, gaps *leftOut) error {
	base := instanceURL(r.root, g.in.StudyInstanceUID, g.in.SeriesInstanceUID, g.in.SOPInstanceUID) + "/frames/"
	for i, n := range g.frames {
		body := first
		if i > 0 || first == nil {
			var err error
			body, err = g.paint(r.Context(), n, parts.inner)
			if gaps != nil && undecodable(err) {
				gaps.add(err)
				continue
			}
			if err != nil {
				return err
			}
		}
		if err := parts.part(w, parts.inner, base+strconv.Itoa(n)+"/rendered", int64(len(body))); err != nil {
			return err
		}
		if _, err := w.Write(body); err != nil {
			return err
		}
	}
	return nil
}
