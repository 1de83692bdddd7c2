package admin

import (
	"context"
	"errors"
	"maps"
	"net/url"
	"strconv"

	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/hl7/outbox"
	"osteon/node/hl7sender"
)

// hl7Client holds the calls about HL7 senders and their messages.
type hl7Client struct{ conn }

// HL7Setup returns the node's HL7 ports and the default field mapping.
func (a hl7Client) HL7Setup(ctx context.Context) (s HL7Setup, err error) {
	return s, a.call(ctx, "GET", "/v1/hl7/setup", nil, &s)
}

// HL7Senders lists the registered senders.
func (a hl7Client) HL7Senders(ctx context.Context) (list []inbox.Sender, err error) {
	return list, a.call(ctx, "GET", "/v1/hl7/senders", nil, &list)
}

// AddHL7Sender registers a sender and returns it as stored. Errors: ErrUsage with every fault, ErrRing.
func (a hl7Client) AddHL7Sender(ctx context.Context, add inbox.Sender) (s inbox.Sender, err error) {
	return s, a.call(ctx, "POST", "/v1/hl7/senders", add, &s)
}

// ChangeHL7Sender changes some settings of a sender and returns all. Errors: ErrNotFound, ErrUsage, ErrRing.
func (a hl7Client) ChangeHL7Sender(ctx context.Context, name string, change hl7sender.Change) (s inbox.Sender, err error) {
	return s, a.call(ctx, "POST", "/v1/hl7/senders/"+url.PathEscape(name), change, &s)
}

// RemoveHL7Sender unregisters a sender. Errors: ErrNotFound, ErrRing.
func (a hl7Client) RemoveHL7Sender(ctx context.Context, name string) error {
	return a.call(ctx, "DELETE", "/v1/hl7/senders/"+url.PathEscape(name), nil, &none{})
}

var errEnoughMessages = errors.New("the limit is reached")

// HL7Log returns the newest messages that match, up to limit, and whether more match. The filter
// has the query parameters of GET /v1/hl7/messages.
func (a hl7Client) HL7Log(ctx context.Context, filter url.Values, limit int) (list []inbox.Entry, more bool, err error) {
	query := url.Values{pageSizeParameter: {strconv.Itoa(min(limit, inbox.PageMax-1) + 1)}}
	maps.Copy(query, filter)
	list = []inbox.Entry{}
	err = eachItem(ctx, a.conn, "/v1/hl7/messages", query, func(e inbox.Entry) error {
		if len(list) == limit {
			return errEnoughMessages
		}
		list = append(list, e)
		return nil
	})
	if errors.Is(err, errEnoughMessages) {
		return list, true, nil
	}
	return list, false, err
}

// HL7Message returns a message of the log with its text. Errors: ErrNotFound.
func (a hl7Client) HL7Message(ctx context.Context, id string) (d inbox.Detail, err error) {
	return d, a.call(ctx, "GET", "/v1/hl7/messages/"+url.PathEscape(id), nil, &d)
}

// ReplayHL7 applies a message of the log again, with its sender's current settings.
func (a hl7Client) ReplayHL7(ctx context.Context, id string) (e inbox.Entry, err error) {
	return e, a.call(ctx, "POST", "/v1/hl7/messages/"+url.PathEscape(id)+"/replay", nil, &e)
}

// HL7Queues returns the queue of outgoing messages of each receiver.
func (a hl7Client) HL7Queues(ctx context.Context) (list []outbox.Queue, err error) {
	return list, a.call(ctx, "GET", "/v1/hl7/queue", nil, &list)
}

// RetryHL7Queue sends a receiver's refused and waiting messages now. Errors: ErrNotFound, ErrRing.
func (a hl7Client) RetryHL7Queue(ctx context.Context, receiver string) (r HL7Retried, err error) {
	return r, a.call(ctx, "POST", "/v1/hl7/queue/retry", HL7Retry{receiver}, &r)
}
