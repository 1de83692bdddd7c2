package node

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"time"

	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/audit/atna"
	"osteon/dicomsvc/cluster"
	"osteon/node/config"
)

// newSyslog returns the job that sends the node's audit records to a repository, or nil if the
// configuration names none.
func newSyslog(c config.SyslogConfig, env config.Env, a auditLog, jobs *cluster.Jobs) *atna.Sender {
	if c.To == "" {
		return nil
	}
	return atna.NewSender(atna.Config{
		Queue: a.replicas.Queue(), QueryOf: a.recorder.QueryOf, Log: env.Log, Jobs: jobs,
		Dial: func(ctx context.Context) (net.Conn, error) { return env.Dial(ctx, "tcp", c.To) },
		TLS:  func() (*tls.Config, error) { return atna.LoadTLS(c.To, c.CA, c.Cert, c.Key) },
	})
}

// lastBatchTimeout is how long a repository can delay the node's stop.
const lastBatchTimeout = 2 * time.Second

// announceStop tells the repository that the node stops. The sender's loop must have ended.
func (a auditLog) announceStop(ctx context.Context, log *slog.Logger) {
	if a.syslog == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastBatchTimeout)
	defer cancel()
	a.recorder.Flush()
	a.recorder.Activity(audit.NodeStopped)
	err := a.store.Sync(ctx)
	for sent := 1; sent > 0 && err == nil; {
		sent, err = a.syslog.SendBatch(ctx)
	}
	if err != nil {
		log.Warn("last audit records not sent to the repository; the next start sends them", "err", err)
	}
}
