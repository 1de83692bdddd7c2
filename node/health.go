package node

import (
	"time"

	"osteon/node/health"
)

// newReporter wires the Reporter to the jobs that it reports on.
func (n *Node) newReporter() *health.Reporter {
	a := n.archive
	return health.New(health.Config{
		Member: n.member, AETitle: n.cfg.DIMSE.AET, LinkAddress: n.cfg.Link.Advertise, Trial: n.cfg.HTTP.Trial,
		PlainKey: n.cfg.RootKey.Plain, CACovers: n.cfg.CA.Covers,
		BackedUp: n.backups.Written, ProveEvery: time.Duration(n.cfg.Drill.Interval()), LinkBulk: n.cfg.Link.Bulk,
		Ready: n.Ready, Storing: n.storing, Following: n.follower.Status,
		Policy: n.policy, Assessor: n.assessor, Driller: n.driller, Disks: n.disks, Keys: n.keys,
		Registry: n.registry, Users: n.users, Servers: n.servers, CertificateHosts: n.cfg.CertificateHosts(),
		Store: a.Store(), Stats: a.Stats(), Backlog: a.Backlog(),
		Ring: a.Ring(), Warmer: a.Warmer(), Repairer: a.Repairer(), Scrubber: a.Scrubber(), Copier: a.Offsite(),
		CopyChoice: n.offRing,
		Recorder:   n.audit.recorder, Syslog: n.audit.syslog, HL7Inbox: n.hospital.Inbox(),
		Poison: a.Poison, Holds: a.Holds, OldestCommitment: a.Commitment().Oldest, CountDeliveries: a.Deliverer().CountDeliveries,
		HL7Queues: n.hospital.Outbox().Summary, Prefetch: n.hospital.Prefetch().Status,
		RouteFaults: n.transfer.Routes.Failing, RouteMistakes: n.transfer.Routes.Mistakes,
		Migrations: n.transfer.Migrations().Summary, Sends: n.transfer.Dispatch.Backlogs,
		Queue: n.transfer.Dispatch.All(), SyslogWaiting: n.audit.replicas.Queue().Waiting,
		Instances: a.Instances, Open: a.Open, Alerts: n.alerts, LanguageFaults: n.languages.Faults,
		Questions: func() *health.Questions {
			if s, isKnown := n.api.Desk().Summary(); isKnown {
				return new(health.Questions(s))
			}
			return nil
		},
	})
}
