package dicomweb

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/coder/websocket"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/workflow"
)

// events opens the channel on which an AE hears of workitems (PS3.18 §11.13): a WebSocket that carries one DICOM JSON object
// for each event, with the elements of an N-EVENT-REPORT command that name it.
func (s *Server) events(w http.ResponseWriter, r *request) *problem {
	if r.Header.Get("Upgrade") == "" {
		bad := newProblem(http.StatusUpgradeRequired, "events are sent over a WebSocket", "connect with a WebSocket client, over HTTP/1.1")
		if r.ProtoMajor == 1 { // no later version has the field (RFC 9113 §8.2.2), and clients take the whole answer for malformed
			bad.with("Upgrade", "websocket")
		}
		return bad
	}
	select {
	case s.listening <- struct{}{}:
		defer func() { <-s.listening }()
	default:
		return newProblem(http.StatusServiceUnavailable, "too many subscribers are connected to this node", "use another node of the ring").with("Retry-After", "30")
	}
	conn, err := websocket.Accept(w, r.Request, &websocket.AcceptOptions{OriginPatterns: originPatterns(s.cfg.Origins), InsecureSkipVerify: false})
	if err != nil {
		s.log.Debug("WebSocket not opened", "err", err)
		return nil // Accept has answered
	}
	defer conn.CloseNow()
	ctx := conn.CloseRead(context.WithoutCancel(r.Context())) // ends with the connection; net/http's own ends when it is hijacked
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go s.keepAlive(ctx, cancel, conn) // ends with ctx
	number := 0
	for event, err := range s.cfg.Archive.WorkitemEvents(ctx, r.who, r.ae) {
		if errors.Is(err, status.ErrDenied) { // as when its token was revoked
			conn.Close(websocket.StatusPolicyViolation, "connect with a token that may follow workitems")
			return nil
		}
		if err != nil {
			s.log.Warn("workitem event stream interrupted", "err", err)
			conn.Close(websocket.StatusTryAgainLater, "connect again, or to another node")
			return nil
		}
		number++
		if err := s.sendEvent(ctx, conn, event, number); err != nil {
			s.log.Debug("workitem event not sent", "err", err)
			return nil
		}
	}
	return nil
}

// originPatterns turns the origins of CORS into hosts, which is what a WebSocket is held against.
func originPatterns(origins []string) (hosts []string) {
	for _, o := range origins {
		if u, err := url.Parse(o); err == nil && u.Host != "" {
			o = u.Host
		}
		hosts = append(hosts, o)
	}
	return hosts
}

// keepAlive finds out that a silent client is gone, and ends its channel when the archive shuts down.
func (s *Server) keepAlive(ctx context.Context, end context.CancelFunc, conn *websocket.Conn) {
	defer end()
	tick := time.NewTicker(eventPing)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		asked, cancel := context.WithTimeout(ctx, eventPing)
		err := conn.Ping(asked)
		cancel()
		if err != nil {
			return
		}
	}
}

// The elements of an N-EVENT-REPORT command (PS3.7 §10.3.1) that come with an event.
const (
	affectedSOPClassUID    dicom.Tag = 0x0000_0002
	messageID              dicom.Tag = 0x0000_0110
	affectedSOPInstanceUID dicom.Tag = 0x0000_1000
	eventTypeID            dicom.Tag = 0x0000_1002
)

func (s *Server) sendEvent(ctx context.Context, conn *websocket.Conn, event *workflow.WorkitemEvent, number int) error {
	set := event.Attributes
	short := func(tag dicom.Tag, n uint16) {
		set.Set(dicom.Element{Tag: tag, VR: dicom.US, Value: []byte{byte(n), byte(n >> 8)}})
	}
	text := func(tag dicom.Tag, uid string) {
		set.Set(dicom.Element{Tag: tag, VR: dicom.UI, Value: []byte(uid)})
	}
	text(affectedSOPClassUID, workflow.WorkitemClass)
	short(messageID, uint16(number))
	text(affectedSOPInstanceUID, event.SOPInstance)
	short(eventTypeID, event.Type)
	body, err := dicom.AppendJSON(nil, set, noBulk)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, eventPing)
	defer cancel()
	return conn.Write(ctx, websocket.MessageText, body)
}
