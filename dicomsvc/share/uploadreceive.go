package share

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"unicode"
	"unicode/utf8"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/importer/media"
	"osteon/dicomsvc/share/internal/pieces"
	"osteon/raft/catalog"
)

// This file is all that a sender can do. It never looks into the files or into the archive, so no
// answer can depend on either.

const (
	askHospital = "ask the hospital for a new link"
	sendAgain   = "send the files again"
)

var (
	errQuota    = refuse(http.StatusRequestEntityTooLarge, "quota", "the files exceed the space that this link has left", askHospital)
	errTooMany  = refuse(http.StatusRequestEntityTooLarge, "quota", "this link has taken its largest number of uploads", askHospital)
	errDropped  = refuse(http.StatusNotFound, "dropped", "the unfinished upload is no longer kept", sendAgain)
	errChanged  = refuse(http.StatusConflict, "dropped", "a file has changed during the upload", sendAgain)
	errFinished = refuse(http.StatusConflict, "finished", "the upload is finished", "ask the hospital to discard it")
)

func badUpload(detail, remedy string) refusal {
	return refuse(http.StatusBadRequest, "usage", detail, remedy)
}

// An offer announces an upload.
type offer struct {
	Name    string `json:"name"`
	Size    int64  `json:"size"`
	Message string `json:"message,omitempty"`
}

func (o *offer) check() error {
	o.Name, o.Message = strings.ReplaceAll(plainLines(o.Name), "\n", " "), plainLines(o.Message)
	switch {
	case o.Size < 1:
		return badUpload("the file is empty", "choose another file")
	case o.Size > media.ArchiveBytesMax:
		return badUpload(fmt.Sprintf("one upload holds at most %d GiB", media.ArchiveBytesMax>>30), "send fewer files at a time")
	case o.Name == "" || utf8.RuneCountInString(o.Name) > nameMax:
		return badUpload(fmt.Sprintf("the file's name must have 1 to %d characters", nameMax), "rename the file")
	case utf8.RuneCountInString(o.Message) > messageMax:
		return badUpload(fmt.Sprintf("the message has more than %d characters", messageMax), "shorten it")
	}
	return nil
}

// plainLines removes the control characters of a text, except for its line breaks.
func plainLines(text string) string {
	return strings.TrimSpace(strings.Map(func(r rune) rune {
		switch {
		case r == '\t':
			return ' '
		case r != '\n' && unicode.In(r, unicode.Cc, unicode.Bidi_Control):
			return -1
		}
		return r
	}, text))
}

// A visitor has shown the secret of an active upload link.
type visitor struct {
	*Uploads
	who     catalog.Principal
	through *uploadLink
}

// progress tells the sender which piece comes next. The upload is finished if Stored equals Pieces.
type progress struct {
	ID     string `json:"id"`
	Stored int    `json:"stored"`
	Pieces int    `json:"pieces"`
}

func (u *upload) progress() progress { return progress{u.id(), u.Stored, u.file().Count()} }

// beginCall starts a call with the rights of the link's creator, and records it under the link.
func (v visitor) beginCall(operation, id string) (access.Call, error) {
	call, err := v.guard.Begin(v.through.delegate(), access.Share)
	v.who.Node = call.Who.Node
	call.Who, call.Operation, call.Object = v.who, operation, uploadName(id)
	return call, err
}

func uploadName(id string) string { return "upload:" + id }

// begin reserves an upload's whole size, and then records the upload.
func (v visitor) begin(ctx context.Context, o offer) (_ progress, err error) {
	var random [idBytes + 32]byte
	if _, err := io.ReadFull(v.cfg.Rand, random[:]); err != nil {
		return progress{}, fmt.Errorf("draw the upload's key: %w", err)
	}
	id, now := encode(random[:idBytes]), v.cfg.Now().UTC()
	call, err := v.beginCall("begin upload", id)
	defer func() { call.End(ctx, err) }()
	if err == nil {
		err = o.check()
	}
	if err != nil {
		return progress{}, err
	}
	l, err := v.changeLink(ctx, v.who, v.through.id(), func(l *uploadLink) error {
		if err := v.releaseAbandoned(ctx, l); err != nil {
			return err
		}
		if used, _ := l.used(); o.Size > l.Quota-used {
			return errQuota
		}
		if l.Begun++; l.Begun > uploadsMax {
			return errTooMany
		}
		l.Reserved[id] = reservation{Size: o.Size, At: now}
		return nil
	})
	if err != nil {
		return progress{}, err
	}
	u := &upload{
		Version: uploadVersion, Link: l.id(), Note: l.Note, Creator: l.Creator, Patient: l.Patient,
		offer: o, Key: random[idBytes:], Begun: now, Arrived: now,
	}
	u.stored.Key = uploadPrefix + id
	return u.progress(), v.ring.Records().Commit(ctx, v.who, uploads.Put(u))
}

// releaseAbandoned drops from l the reservations of unfinished uploads that are gone. It spares a
// new reservation, whose upload may not be recorded yet.
func (s *Uploads) releaseAbandoned(ctx context.Context, l *uploadLink) error {
	for id, r := range l.Reserved {
		if r.IsWhole || s.cfg.Now().Sub(r.At) < leaseFor {
			continue
		}
		if _, err := s.upload(ctx, id); errors.Is(err, errNoUpload) {
			delete(l.Reserved, id)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// own returns an upload of the visitor's link. An upload that was accepted or discarded
// looks like one that still waits.
func (v visitor) own(ctx context.Context, id string) (*upload, error) {
	r, ok := v.through.Reserved[id]
	if !ok {
		return nil, errDropped
	}
	u, err := v.upload(ctx, id)
	if errors.Is(err, errNoUpload) && r.IsWhole {
		u = &upload{offer: offer{Size: r.Size}}
		u.stored.Key, u.Stored = uploadPrefix+id, u.file().Count()
		return u, nil
	}
	return u, err
}

// put stores the next piece of an upload. Repeating an earlier piece changes nothing.
func (v visitor) put(ctx context.Context, id string, number int, body []byte) (progress, error) {
	u, err := v.own(ctx, id)
	if err != nil {
		return progress{}, err
	}
	f := u.file()
	switch {
	case number < 0 || number >= f.Count() || len(body) != f.SizeOf(number):
		return progress{}, badUpload("the piece has a wrong number or length",
			fmt.Sprintf("cut the file into pieces of %d bytes, and number them from 0", pieces.Bytes))
	case number > u.Stored:
		return progress{}, refuse(http.StatusConflict, "dropped", fmt.Sprintf("piece %d must come first", u.Stored), sendAgain)
	case number < u.Stored:
		return u.progress(), nil
	}
	sum := f.Sum(number, body)
	u, err = v.change(ctx, v.who, id, func(u *upload) error {
		if u.Stored != number {
			return nil
		}
		if u.NextSum != nil && !bytes.Equal(u.NextSum, sum) {
			return errChanged
		}
		u.NextSum = sum
		return nil
	})
	if err == nil && u.Stored == number {
		u, err = v.store(ctx, f, number, body)
	}
	if err != nil {
		return progress{}, err
	}
	return u.progress(), nil
}

// store writes a piece whose content is fixed, and then counts it.
func (v visitor) store(ctx context.Context, f pieces.File, number int, body []byte) (_ *upload, err error) {
	if err := v.pieces.Put(ctx, f, number, body); err != nil {
		return nil, err
	}
	if number == f.Count()-1 {
		var call access.Call
		call, err = v.beginCall("finish upload", f.ID)
		call.Bytes = f.Size
		defer func() { call.End(ctx, err) }()
		if err == nil {
			err = v.finish(ctx, f)
		}
		if err != nil {
			return nil, err
		}
	}
	return v.change(ctx, v.who, f.ID, func(u *upload) error {
		if u.Stored == number {
			u.Stored, u.NextSum, u.Arrived = number+1, nil, v.cfg.Now().UTC()
		}
		return nil
	})
}

// finish checks that every piece still has its copies, and spends the reservation.
func (v visitor) finish(ctx context.Context, f pieces.File) error {
	if err := v.pieces.Repair(ctx, f); errors.Is(err, pieces.ErrMissing) {
		return errDropped
	} else if err != nil {
		return err
	}
	_, err := v.changeLink(ctx, v.who, v.through.id(), func(l *uploadLink) error {
		r, ok := l.Reserved[f.ID]
		if !ok {
			return errDropped
		}
		r.IsWhole = true
		l.Reserved[f.ID] = r
		return v.ended(ctx, l)
	})
	return err
}

// cancel removes an unfinished upload, and gives its reservation back.
func (v visitor) cancel(ctx context.Context, id string) (err error) {
	u, err := v.own(ctx, id)
	if err != nil {
		return err
	}
	if u.isWhole() {
		return errFinished
	}
	call, err := v.beginCall("cancel upload", id)
	defer func() { call.End(ctx, err) }()
	if err == nil {
		err = v.remove(ctx, v.who, id, func(u *upload) error {
			if u.isWhole() {
				return errFinished
			}
			return nil
		})
	}
	if err == nil {
		_, err = v.changeLink(ctx, v.who, v.through.id(), func(l *uploadLink) error {
			delete(l.Reserved, id)
			return nil
		})
	}
	return err
}

// ended returns the refusal of a link that is not active, or nil.
func (s *Uploads) ended(ctx context.Context, l *uploadLink) error {
	state, err := s.stateOf(ctx, l)
	if state == Active || err != nil {
		return err
	}
	return refuse(http.StatusGone, string(state), "this link is "+string(state), askHospital)
}
