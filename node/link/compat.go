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

func Abort(s Stream) { link.Abort(s) }

type Bulk = link.Bulk

const BulkAuto = link.BulkAuto
const BulkConnsMax = link.BulkConnsMax
const BulkQUIC = link.BulkQUIC
const BulkTCP = link.BulkTCP

type CA = link.CA

const CallBytesMax = link.CallBytesMax

type Class = link.Class

const ClassBulk = link.ClassBulk
const ClassControl = link.ClassControl
const ClassRaft = link.ClassRaft
const CodeBusy = link.CodeBusy
const CodeFailed = link.CodeFailed
const CodeMalformed = link.CodeMalformed
const CodeOwn = link.CodeOwn
const CodePanicked = link.CodePanicked
const CodeRefused = link.CodeRefused
const CodeTooLarge = link.CodeTooLarge

type Config = link.Config

const DatagramBytesMax = link.DatagramBytesMax

var ErrClosed = link.ErrClosed
var ErrIdentity = link.ErrIdentity
var ErrJoinRefused = link.ErrJoinRefused
var ErrLost = link.ErrLost
var ErrMalformed = link.ErrMalformed
var ErrRefused = link.ErrRefused
var ErrReset = link.ErrReset
var ErrTooLarge = link.ErrTooLarge
var ErrUnknownKind = link.ErrUnknownKind
var ErrUnreachable = link.ErrUnreachable
var ErrWrongNode = link.ErrWrongNode

func Exchange(ctx context.Context, s Stream, request []byte) ([]byte, error) {
	return link.Exchange(ctx, s, request)
}
func Fingerprint(cert *x509.Certificate) [32]byte { return link.Fingerprint(cert) }

type Identity = link.Identity

func Join(ctx context.Context, conn net.PacketConn, addr string, fingerprint [32]byte, request []byte) ([]byte, error) {
	return link.Join(ctx, conn, addr, fingerprint, request)
}

const JoinRequestBytesMax = link.JoinRequestBytesMax
const JoinResponseBytesMax = link.JoinResponseBytesMax

type Kind = link.Kind

const KindAdmin = link.KindAdmin
const KindForward = link.KindForward
const KindGossip = link.KindGossip
const KindJournalAppend = link.KindJournalAppend
const KindJournalRead = link.KindJournalRead
const KindRaft = link.KindRaft
const KindReadIndex = link.KindReadIndex
const KindSeal = link.KindSeal
const KindShardControl = link.KindShardControl
const KindShardRead = link.KindShardRead
const KindShardSum = link.KindShardSum
const KindShardWrite = link.KindShardWrite
const KindSpare = link.KindSpare

type Link = link.Link

func MarshalKey(key *ecdsa.PrivateKey) ([]byte, error) { return link.MarshalKey(key) }
func NetConn(s Stream, local place.NodeID) net.Conn    { return link.NetConn(s, local) }
func NewCA(ring place.RingID, rand io.Reader, now func() time.Time) (*CA, error) {
	return link.NewCA(ring, rand, now)
}
func NewCSR(rand io.Reader, key *ecdsa.PrivateKey) ([]byte, error) { return link.NewCSR(rand, key) }
func NewIdentity(ca []byte, cert []byte, key *ecdsa.PrivateKey) (Identity, error) {
	return link.NewIdentity(ca, cert, key)
}
func NewNodeKey(rand io.Reader) (*ecdsa.PrivateKey, error) { return link.NewNodeKey(rand) }

type NodeAddr = link.NodeAddr

func Open(cfg Config) (*Link, error) { return link.Open(cfg) }
func OpenCA(cert *x509.Certificate, der []byte, rand io.Reader, now func() time.Time) (*CA, error) {
	return link.OpenCA(cert, der, rand, now)
}
func ParseBulk(text string) (Bulk, error)            { return link.ParseBulk(text) }
func ParseKey(der []byte) (*ecdsa.PrivateKey, error) { return link.ParseKey(der) }
func ParseStatement(b []byte) (Statement, error)     { return link.ParseStatement(b) }

type Peer = link.Peer
type PeerStats = link.PeerStats
type Refusal = link.Refusal

const RefusalBusy = link.RefusalBusy
const RefusalClosed = link.RefusalClosed
const RefusalDown = link.RefusalDown
const RefusalDuplicate = link.RefusalDuplicate
const RefusalEpoch = link.RefusalEpoch
const RefusalExpired = link.RefusalExpired
const RefusalMalformed = link.RefusalMalformed
const RefusalNotAllowed = link.RefusalNotAllowed
const RefusalRing = link.RefusalRing
const RefusalSuperseded = link.RefusalSuperseded

type RefusedError = link.RefusedError
type RemoteError = link.RemoteError

const SiteBytesMax = link.SiteBytesMax

type Statement = link.Statement
type Stats = link.Stats
type Stream = link.Stream
type Traffic = link.Traffic
type Windows = link.Windows

func Worn(s Stream) bool                                  { return link.Worn(s) }
func WriteParts(s Stream, head []byte, body []byte) error { return link.WriteParts(s, head, body) }
