package share

import (
	"context"
	"crypto/hmac"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"osteon/dicomsvc/share/internal/pieces"
)

// uploadPath precedes the ID in the URL of an upload link.
const uploadPath = Path + "upload/"

var (
	errBusy = refuse(http.StatusServiceUnavailable, "unavailable", "the archive cannot take files now", "try again in a few minutes")
	errCut  = refuse(http.StatusRequestTimeout, "unavailable", "the request did not arrive whole", "send it again")
)

// An uploadHandler serves these paths below /share/upload/ID. All but the page need the link's
// secret as a bearer token.
//
//	GET    /, /console/...   the page
//	GET    /link             the expiry and the space that is left
//	POST   /files            begins an upload
//	GET    /files/UPLOAD     tells which piece comes next
//	PUT    /files/UPLOAD/N   stores piece N; the last piece finishes the upload
//	DELETE /files/UPLOAD     cancels an unfinished upload
type uploadHandler struct {
	*Uploads
	page, next http.Handler

	mu       sync.Mutex
	arriving map[string]int // the pieces in memory, by link
	total    int
}

// Handler serves upload links, and passes other requests to next. page serves a link's page at /
// and its files under /console/.
func (s *Uploads) Handler(page, next http.Handler) http.Handler {
	return &uploadHandler{Uploads: s, page: page, next: next, arriving: map[string]int{}}
}

// terms describes an upload link to its holder.
type terms struct {
	Expires    time.Time `json:"expires"`
	BytesLeft  int64     `json:"bytes_left"`
	PieceBytes int       `json:"piece_bytes"`
	Copies     int       `json:"copies"`
}

func (h *uploadHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	below, isUpload := strings.CutPrefix(r.URL.Path, uploadPath)
	id, rest, hasSlash := strings.Cut(below, "/")
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
	switch {
	case !isUpload || !isID(id):
		h.next.ServeHTTP(w, r)
	case !hasSlash:
		w.Header().Set("Location", id+"/") // relative, which keeps a proxy's sub-path
		w.WriteHeader(http.StatusFound)
	case isRead && (rest == "" || strings.HasPrefix(rest, "console/")):
		h.page.ServeHTTP(w, withPath(r, "/"+rest))
	default:
		w.Header().Set("X-Content-Type-Options", "nosniff")
		answer, err := h.answer(w, r, id, rest)
		if err == nil {
			writeJSON(w, http.StatusOK, answer)
			return
		}
		refused, ok := errors.AsType[refusal](err)
		if errors.Is(err, errNoUpload) {
			refused = errDropped
		} else if !ok {
			if refused = errBusy; r.Context().Err() == nil {
				h.cfg.Log.Warn("upload not taken", "link", id, "err", err)
			}
		}
		writeJSON(w, refused.status, refused)
	}
}

func (h *uploadHandler) answer(w http.ResponseWriter, r *http.Request, id, rest string) (any, error) {
	ctx := r.Context()
	v, err := h.admit(r, id)
	if err != nil {
		return nil, err
	}
	below, isFile := strings.CutPrefix(rest, "files/")
	file, piece, isPiece := strings.Cut(below, "/")
	switch {
	case r.Method == http.MethodGet && rest == "link":
		h.links.audit(ctx, &v.through.record, v.who.From, "open upload link", nil)
		err := h.releaseAbandoned(ctx, v.through)
		used, _ := v.through.used()
		return terms{
			Expires: v.through.Expires, BytesLeft: v.through.Quota - used, PieceBytes: pieces.Bytes,
			Copies: h.pieces.Copies(),
		}, err
	case r.Method == http.MethodPost && rest == "files":
		var o offer
		if body, err := h.read(w, r, offerBytesMax, openReadMax); err != nil || json.Unmarshal(body, &o) != nil {
			return nil, badUpload("the request cannot be read", `send JSON with "name", "size" and a short "message"`)
		}
		return v.begin(ctx, o)
	case r.Method == http.MethodGet && isFile && !isPiece:
		u, err := v.own(ctx, file)
		if err != nil {
			return nil, err
		}
		return u.progress(), nil
	case r.Method == http.MethodDelete && isFile && !isPiece:
		return struct{}{}, v.cancel(ctx, file)
	case r.Method == http.MethodPut && isFile && isPiece:
		return h.put(w, r, v, file, piece)
	}
	h.links.audit(ctx, &v.through.record, v.who.From, "use upload link", errRefused)
	return nil, refuse(errRefused.status, errRefused.Code, "this link only takes files", "open it in a browser")
}

// admit checks a request's secret against the link as the ring has it now.
func (h *uploadHandler) admit(r *http.Request, id string) (visitor, error) {
	ctx := r.Context()
	waiting, cancel := context.WithTimeout(ctx, catchUpMax)
	defer cancel()
	if err := h.ring.AwaitCatchUp(waiting); err != nil {
		return visitor{}, fmt.Errorf("catch up with the ring: %w", err)
	}
	if h.ring.Restoring() {
		return visitor{}, errBusy
	}
	var proven *record
	l, err := h.link(ctx, id)
	secret := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
	if errors.Is(err, errUnknown) || err == nil && !hmac.Equal(hash(secret), l.SecretHash) {
		err = refuse(errUnknown.status, errUnknown.Code, errUnknown.Detail, "check that you have the whole link, or "+askHospital)
	} else if err == nil {
		proven, err = &l.record, h.ended(ctx, l)
	}
	if err != nil {
		h.links.audit(ctx, proven, addressOf(r), "use upload link", err)
	}
	return visitor{Uploads: h.Uploads, who: holder(id, addressOf(r)), through: l}, err
}

func (h *uploadHandler) put(w http.ResponseWriter, r *http.Request, v visitor, file, piece string) (any, error) {
	number, err := strconv.Atoi(piece)
	if err != nil {
		return nil, badUpload("the piece has no number", "number the pieces from 0")
	}
	defer h.count(v.through.id(), -1)
	if !h.count(v.through.id(), 1) {
		return nil, errBusy
	}
	body, err := h.read(w, r, pieces.Bytes+1, pieceReadMax)
	if err != nil {
		return nil, err
	}
	return v.put(r.Context(), file, number, body)
}

// count changes the number of a link's pieces in memory, and reports whether the limits hold.
func (h *uploadHandler) count(id string, change int) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.total += change
	if h.arriving[id] += change; h.arriving[id] == 0 {
		delete(h.arriving, id)
	}
	return h.total <= arrivingMax && h.arriving[id] <= arrivingPerLinkMax
}

// read returns up to most bytes of a request's body.
func (h *uploadHandler) read(w http.ResponseWriter, r *http.Request, most int64, timeout time.Duration) ([]byte, error) {
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(h.cfg.Now().Add(timeout)) // not every connection has deadlines
	body, err := io.ReadAll(io.LimitReader(r.Body, most))
	if err != nil {
		return nil, errCut
	}
	_ = control.SetReadDeadline(time.Time{})
	return body, nil
}
