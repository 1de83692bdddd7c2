package alert

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/textproto"
	"strings"

	"github.com/wneessen/go-mail"
	"github.com/wneessen/go-mail/smtp"
)

// errSomeRefused means that the other recipients got the mail, which is therefore not sent again.
var errSomeRefused = errors.New("the mail server refused some recipients")

// mail sends a message. If m is nil, it stops after the server has accepted the addresses.
func (c courier) mail(ctx context.Context, r record, m *message) error {
	session, err := c.connect(ctx, r)
	if err != nil {
		return explain(r, err)
	}
	defer session.Quit() // the server has answered all that matters by then
	msg := mail.NewMsg(mail.WithNoDefaultUserAgent())
	if err := errors.Join(msg.From(r.From), msg.To(r.To...)); err != nil {
		return err
	}
	// The library's Send gives up if one recipient is refused, so that one closed mailbox would
	// silence the alerts for everybody.
	refused := address(session, msg)
	if m == nil || refused != nil && !errors.Is(refused, errSomeRefused) {
		return refused
	}
	from := msg.GetFrom()[0].Address
	msg.SetMessageIDWithValue(m.ID + from[strings.LastIndex(from, "@"):])
	msg.SetDateWithValue(m.Time)
	msg.SetGenHeader("Auto-Submitted", "auto-generated") // no out-of-office replies
	msg.Subject(m.Subject)
	msg.SetBodyString(mail.TypeTextPlain, m.Text)
	if err := transmit(session, msg); err != nil {
		return fmt.Errorf("the mail server did not accept the message: %w; check its log", err)
	}
	return refused
}

// address names the sender and the recipients to the server.
func address(session *smtp.Client, msg *mail.Msg) error {
	from, fromErr := msg.GetSender(false)
	recipients, toErr := msg.GetRecipients()
	if err := errors.Join(fromErr, toErr); err != nil {
		return err
	}
	const advice = "check the address, and whether the server needs a user and a password"
	if err := session.Mail(from); err != nil {
		return fmt.Errorf("the mail server refused the sender %s: %w; %s", from, err, advice)
	}
	var refusals []string
	for _, to := range recipients {
		if err := session.Rcpt(to); err != nil {
			refusals = append(refusals, fmt.Sprintf("%s: %v", to, err))
		}
	}
	switch len(refusals) {
	case 0:
		return nil
	case len(recipients):
		return fmt.Errorf("the mail server refused %s; %s", refusals[0], advice)
	}
	return fmt.Errorf("%w: %s; correct or remove them", errSomeRefused, list(refusals))
}

func transmit(session *smtp.Client, msg *mail.Msg) error {
	w, err := session.Data()
	if err != nil {
		return err
	}
	if _, err := msg.WriteTo(w); err != nil {
		return err
	}
	return w.Close()
}

// connect greets the server, starts TLS and signs in. The connection is closed when ctx ends.
func (c courier) connect(ctx context.Context, r record) (*smtp.Client, error) {
	host, port, err := net.SplitHostPort(r.SMTP)
	if err != nil {
		return nil, err
	}
	secure := &tls.Config{ServerName: host, MinVersion: tls.VersionTLS12}
	if r.CA != "" {
		secure.RootCAs = x509.NewCertPool()
		secure.RootCAs.AppendCertsFromPEM([]byte(r.CA))
	}
	raw, err := c.dial(ctx, "tcp", r.SMTP)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { raw.Close() })
	var conn net.Conn = limitedConn{raw, io.LimitReader(raw, replyBytesMax)}
	startTLS := mail.TLSOpportunistic
	switch {
	case r.TLS == tlsImplicit, r.TLS == "" && port == "465":
		conn, startTLS = tls.Client(conn, secure), mail.NoTLS
	case r.TLS == tlsNone:
		startTLS = mail.NoTLS
	case r.TLS == tlsStart, r.needsTLS():
		startTLS = mail.TLSMandatory
	}
	connected := func(context.Context, string, string) (net.Conn, error) { return conn, nil }
	options := []mail.Option{
		mail.WithDialContextFunc(connected), mail.WithTimeout(sendTimeout),
		mail.WithTLSConfig(secure), mail.WithTLSPolicy(startTLS),
	}
	if r.User != "" { // the library chooses another mechanism if the server has neither of these
		options = append(options, mail.WithUsername(r.User), mail.WithPassword(r.Password),
			mail.WithOpportunisticSMTPAuth(mail.SMTPAuthPlain, mail.SMTPAuthLogin))
	}
	client, err := mail.NewClient(host, options...)
	if err != nil {
		return nil, err
	}
	session, err := client.DialToSMTPClientWithContext(ctx)
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("no answer within %s", sendTimeout)
	}
	return session, err
}

// explain adds the next step to an error of connect.
func explain(r record, err error) error {
	const badCredentials = 535
	reply, isReply := errors.AsType[*textproto.Error](err)
	switch {
	case errors.Is(err, errNoConnection):
		return err
	case isReply && reply.Code == badCredentials:
		return fmt.Errorf("%s refused the user or the password: %w; correct them", r.SMTP, reply)
	case isReply:
		return fmt.Errorf("%s refused the session: %w; check its log", r.SMTP, reply)
	}
	return fmt.Errorf("no mail session with %s: %w; check the port, the TLS mode and the user",
		r.SMTP, err)
}

// A limitedConn bounds the replies, which the library reads into memory.
type limitedConn struct {
	net.Conn
	limited io.Reader
}

func (c limitedConn) Read(p []byte) (int, error) { return c.limited.Read(p) }
