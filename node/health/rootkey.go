package health

import (
	"osteon/node/keys"
	"osteon/node/member"
	"osteon/node/rootkey"
	"osteon/node/statefile"
	"osteon/raft/setting"
)

// examineKeyLock says whether a thief could read this node's disks.
func (rep *Reporter) examineKeyLock(note noting) {
	const check = "key lock"
	state, fs, dir := rep.member.RootKeyState(), rep.env.FS, rep.member.Dir()
	now := "root.key is a plain file"
	if state.LockedBy != "" {
		now = "root.key is locked by the " + state.LockedBy
	}
	besideRoot, inDir := keys.RecoveryKeyPlaces(fs, dir)
	isAccepted, _ := setting.PlainKeyAccepted.Key(rep.id.Node.String()).Get(rep.cat)
	isAccepted = isAccepted || rep.cfg.PlainKey
	switch {
	case state.Fault != nil:
		note(check, HealthBad, "Remove the cause. The node tries again twice a minute.", "%s, and the move to the configured source failed: %v", now, state.Fault)
	case state.Moving && !rep.cat.Reached(rootkey.Edition):
		note(check, HealthWarn, "Run osteon upgrade finalize when all nodes run this release.", "%s; the move to the configured source waits for the end of the upgrade", now)
	case state.Moving:
		note(check, HealthWarn, "Run osteon doctor again in a minute.", "%s; the move to the configured source is under way", now)
	case state.LockedBy == "" && member.RootKeyIsElsewhere(fs, dir):
		note(check, HealthGood, "", "%s outside the directory of the node; keep its medium apart from the disks", now)
	case state.LockedBy == "" && isAccepted:
		note(check, HealthGood, "", "%s beside the data; an admin has chosen that", now)
	case state.LockedBy == "":
		note(check, HealthWarn, "Set root_key.tpm or root_key.command and restart the node; see guide/root-key.md in the manual. "+
			"If the disks are protected in another way, set root_key.plain to true.", "%s beside the data, so a thief can read the disk", now)
	case statefile.Exists(fs, besideRoot) || statefile.Exists(fs, inDir):
		note(check, HealthWarn, "Move "+keys.RecoveryKeyFile+" off this machine.", "%s, but the recovery key on this node opens the images without it", now)
	case state.TPM:
		note(check, HealthGood, "", "%s, which protects disks that leave this machine", now)
	default:
		note(check, HealthGood, "", "%s", now)
	}
}
