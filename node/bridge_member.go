package node

import (
	"context"

	"osteon/node/member"
)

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
