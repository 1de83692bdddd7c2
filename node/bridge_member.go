package node

import (
	"context"

	"osteon/dicomsvc/cluster"
	"osteon/node/member"
	"osteon/node/statefile"
)

type identity = member.Identity
type diskEntry = member.DiskEntry
type peerRequest = member.Request
type refusalQuery = member.RefusalQuery
type peerClock = member.PeerClock
type Device = member.Device
type Replicas = member.Replicas
type Release = member.Release
type Upgrade = member.Upgrade
type JoinRequest = member.JoinRequest
type JoinResult = member.JoinResult
type Recovery = member.Recovery

var ErrNoNode = member.ErrNoNode
var ErrNodeExists = member.ErrNodeExists
var ErrRolledBack = member.ErrRolledBack
var ErrSecondProcess = member.ErrSecondProcess
var ErrRemoved = member.ErrRemoved
var ErrReopen = member.ErrReopen
var refuse = member.Refuse
var loadIdentity = member.LoadIdentity
var wantedVotes = member.WantedVotes
var checkName = member.CheckName
var summed = statefile.Summed
var unsummed = statefile.Unsummed
var writeFile = statefile.Write
var readFile = statefile.Read
var syncDir = statefile.SyncDir
var fileExists = statefile.Exists
var ticks = cluster.Ticks

const joinRefused = member.CodeRefused
const joinUnavailable = member.CodeUnavailable
const replicasRemedy = member.ReplicasRemedy
const certificateValidity = member.CertificateValidity
const quorumPatience = member.QuorumTimeout
const asideSuffix = member.AsideSuffix
const initTimeout = member.CreateTimeout

func Join(ctx context.Context, cfg Config, env Env, req JoinRequest) (JoinResult, error) {
	return member.Join(ctx, cfg, env, req)
}
func Enrolled(cfg Config, env Env) bool { return member.Enrolled(cfg, env) }
func ExamineRecovery(ctx context.Context, cfg Config, env Env, survivors []string) (Recovery, error) {
	return member.ExamineRecovery(ctx, cfg, env, survivors)
}
func Recover(ctx context.Context, cfg Config, env Env, survivors []string) (Recovery, error) {
	return member.Recover(ctx, cfg, env, survivors)
}
func Follow(ctx context.Context, cfg Config, env Env, epoch uint64) error {
	return member.Follow(ctx, cfg, env, epoch)
}
