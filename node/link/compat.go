// Package link keeps the names of release 33c290f for programs that were written against it.
// New code imports osteon/raft/link.
package link

import (
	"context"
	"crypto/ecdsa"
	"crypto/x509"
	"io"
	"net"
	"time"

	"osteon/erasure/place"
	"osteon/raft/link"
)

type (
	Bulk         = link.Bulk
	CA           = link.CA
	Class        = link.Class
	Config       = link.Config
	Identity     = link.Identity
	Kind         = link.Kind
	Link         = link.Link
	NodeAddr     = link.NodeAddr
	Peer         = link.Peer
	PeerStats    = link.PeerStats
	Refusal      = link.Refusal
	RefusedError = link.RefusedError
	RemoteError  = link.RemoteError
	Statement    = link.Statement
	Stats        = link.Stats
	Stream       = link.Stream
	Traffic      = link.Traffic
	Windows      = link.Windows
)

const (
	BulkAuto             = link.BulkAuto
	BulkConnsMax         = link.BulkConnsMax
	BulkQUIC             = link.BulkQUIC
	BulkTCP              = link.BulkTCP
	CallBytesMax         = link.CallBytesMax
	ClassBulk            = link.ClassBulk
	ClassControl         = link.ClassControl
	ClassRaft            = link.ClassRaft
	CodeBusy             = link.CodeBusy
	CodeFailed           = link.CodeFailed
	CodeMalformed        = link.CodeMalformed
	CodeOwn              = link.CodeOwn
	CodePanicked         = link.CodePanicked
	CodeRefused          = link.CodeRefused
	CodeTooLarge         = link.CodeTooLarge
	DatagramBytesMax     = link.DatagramBytesMax
	JoinRequestBytesMax  = link.JoinRequestBytesMax
	JoinResponseBytesMax = link.JoinResponseBytesMax
	KindAdmin            = link.KindAdmin
	KindForward          = link.KindForward
	KindGossip           = link.KindGossip
	KindJournalAppend    = link.KindJournalAppend
	KindJournalRead      = link.KindJournalRead
	KindRaft             = link.KindRaft
	KindReadIndex        = link.KindReadIndex
	KindSeal             = link.KindSeal
	KindShardControl     = link.KindShardControl
	KindShardRead        = link.KindShardRead
	KindShardSum         = link.KindShardSum
	KindShardWrite       = link.KindShardWrite
	KindSpare            = link.KindSpare
	RefusalBusy          = link.RefusalBusy
	RefusalClosed        = link.RefusalClosed
	RefusalDown          = link.RefusalDown
	RefusalDuplicate     = link.RefusalDuplicate
	RefusalEpoch         = link.RefusalEpoch
	RefusalExpired       = link.RefusalExpired
	RefusalMalformed     = link.RefusalMalformed
	RefusalNotAllowed    = link.RefusalNotAllowed
	RefusalRing          = link.RefusalRing
	RefusalSuperseded    = link.RefusalSuperseded
	SiteBytesMax         = link.SiteBytesMax
)

var (
	ErrClosed      = link.ErrClosed
	ErrIdentity    = link.ErrIdentity
	ErrJoinRefused = link.ErrJoinRefused
	ErrLost        = link.ErrLost
	ErrMalformed   = link.ErrMalformed
	ErrRefused     = link.ErrRefused
	ErrReset       = link.ErrReset
	ErrTooLarge    = link.ErrTooLarge
	ErrUnknownKind = link.ErrUnknownKind
	ErrUnreachable = link.ErrUnreachable
	ErrWrongNode   = link.ErrWrongNode
)

func Abort(s Stream) { link.Abort(s) }

func Exchange(ctx context.Context, s Stream, request []byte) ([]byte, error) {
	return link.Exchange(ctx, s, request)
}

func Fingerprint(cert *x509.Certificate) [32]byte { return link.Fingerprint(cert) }

func Join(ctx context.Context, conn net.PacketConn, addr string, fingerprint [32]byte, request []byte) ([]byte, error) {
	return link.Join(ctx, conn, addr, fingerprint, request)
}

func MarshalKey(key *ecdsa.PrivateKey) ([]byte, error) { return link.MarshalKey(key) }

func NetConn(s Stream, local place.NodeID) net.Conn { return link.NetConn(s, local) }

func NewCA(ring place.RingID, rand io.Reader, now func() time.Time) (*CA, error) {
	return link.NewCA(ring, rand, now)
}

func NewCSR(rand io.Reader, key *ecdsa.PrivateKey) ([]byte, error) { return link.NewCSR(rand, key) }

func NewIdentity(ca []byte, cert []byte, key *ecdsa.PrivateKey) (Identity, error) {
	return link.NewIdentity(ca, cert, key)
}

func NewNodeKey(rand io.Reader) (*ecdsa.PrivateKey, error) { return link.NewNodeKey(rand) }

func Open(cfg Config) (*Link, error) { return link.Open(cfg) }

func OpenCA(cert *x509.Certificate, der []byte, rand io.Reader, now func() time.Time) (*CA, error) {
	return link.OpenCA(cert, der, rand, now)
}

func ParseBulk(text string) (Bulk, error) { return link.ParseBulk(text) }

func ParseKey(der []byte) (*ecdsa.PrivateKey, error) { return link.ParseKey(der) }

func ParseStatement(b []byte) (Statement, error) { return link.ParseStatement(b) }

func Worn(s Stream) bool { return link.Worn(s) }

func WriteParts(s Stream, head []byte, body []byte) error { return link.WriteParts(s, head, body) }
