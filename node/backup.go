package node

import (
	"context"
	"reflect"

	"osteon/node/internal/backup"
	"osteon/node/member"
)

func (n *Node) newBackups() *backup.Keeper {
	m, saved := n.member, n.member.Path(backup.Dir)
	return backup.New(backup.Config{
		FS: n.env.FS, Dir: m.Dir(), Catalog: m.Catalog(), Vault: m.Vault(), RingEpoch: m.Identity().Epoch, Witness: m.Self().Witness,
		CaughtUp: m.CaughtUp, Room: n.keys.RoomForBackup,
		SaveIdentity: func() error {
			if id, err := member.LoadIdentity(n.env.FS, saved); err == nil && reflect.DeepEqual(id, m.Identity()) {
				return nil
			}
			return m.Identity().Save(n.env.FS, saved)
		},
		AuditSizes: n.audit.replicas.Sizes, WriteAudit: n.audit.replicas.WriteBackupSince,
		Copy: n.offRing.Bucket(), LockFor: n.archive.Offsite().LockFor(), Shards: n.archive.Offsite(),
		Tends: func(ctx context.Context) (bool, error) {
			if err := m.CheckQuorum(ctx); err != nil { // a site that is cut off leaves the copy to the others
				return false, nil
			}
			return n.archive.Offsite().Tends(ctx)
		},
		Now: n.env.Now, Trusted: m.Clocks().Trusted, LockFrom: m.Clocks().Machine, Log: n.env.Log,
	})
}
