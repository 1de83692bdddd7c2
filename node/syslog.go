package node

import (
	"context"
	"crypto/tls"
	"net"

	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/audit/atna"
	"osteon/dicomsvc/cluster"
	"osteon/node/config"
)

// newSyslog returns the job that sends the node's audit records to a repository, or nil if the
// configuration names none.
func newSyslog(c config.SyslogConfig, env config.Env, store *audit.Store, jobs *cluster.Jobs) *atna.Sender {
	if c.To == "" {
		return nil
	}
	return atna.NewSender(atna.Config{
		Queue: store.Cursor("syslog"), Log: env.Log, Jobs: jobs,
		Dial: func(ctx context.Context) (net.Conn, error) { return env.Dial(ctx, "tcp", c.To) },
		TLS:  func() (*tls.Config, error) { return atna.LoadTLS(c.To, c.CA, c.Cert, c.Key) },
	})
}
