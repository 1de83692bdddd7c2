package keys

import (
	"context"
	"errors"
	"time"

	"osteon/raft/setting"
)

// A RotationReport says how far the latest key rotation is.
type RotationReport struct {
	// Number counts the ring's rotations. It is 0 if there was none.
	Number int       `json:"number"`
	Reason string    `json:"reason,omitempty"`
	Began  time.Time `json:"began,omitzero"`
	Ended  time.Time `json:"ended,omitzero"`
	// Done is set once every node that was up has the new keys. Step says what happens until then.
	Done bool   `json:"done"`
	Step string `json:"step,omitempty"`
	// Trusted names the nodes that get the new keys, and Excluded the revoked ones that do not.
	Trusted  []string `json:"trusted,omitempty"`
	Excluded []string `json:"excluded,omitempty"`
	// Waiting names the trusted nodes that have not done the step, or the whole rotation once it is done.
	Waiting []string `json:"waiting,omitempty"`
	// StillKnown says what a thief keeps, and Advice what the admin should do about it.
	StillKnown []string `json:"still_known,omitempty"`
	Advice     []string `json:"advice,omitempty"`
}

// Rotation reports on the latest rotation, as the local catalog has it.
func (k *Keeper) Rotation(ctx context.Context) (RotationReport, error) {
	r, err1 := k.rotation()
	known, err2 := k.cat.NodeKeys(ctx)
	if err := errors.Join(err1, err2); err != nil || r.Number == 0 {
		return RotationReport{}, err
	}
	report := RotationReport{
		Number: r.Number, Reason: r.Reason, Began: r.Began, Ended: r.Ended, Done: !r.Running(),
		StillKnown: stillKnownToThief(), Advice: adviceAfterTheft(),
	}
	if _, err := setting.ServiceCA.Get(k.cat); err == nil {
		report.Advice = append(report.Advice, "When the rotation is done, run osteon ca export, and replace the old "+
			"service CA in browsers and devices. Until then they keep working, but the thief can pose as a node to them.")
	}
	for _, n := range k.m.Topology().Placed() {
		if k.m.Excluded(n.ID) {
			report.Excluded = append(report.Excluded, n.Name)
			continue
		}
		report.Trusted = append(report.Trusted, n.Name)
		if r.KeyEpoch == 0 || r.CA == nil && known[n.ID].Using < r.KeyEpoch || r.CA != nil && !k.hasRotated(n.ID, r.Rotation) {
			report.Waiting = append(report.Waiting, n.Name)
		}
	}
	switch {
	case report.Done:
	case k.cat.Restoring():
		report.Step = "on hold until osteon restore finish"
	case r.CA == nil:
		report.Step = "step 1 of 2: the nodes change to a new key epoch"
	default:
		report.Step = "step 2 of 2: the nodes change to the new CA and rewrite their databases"
	}
	return report, nil
}

func stillKnownToThief() []string {
	return []string{
		"The catalog and the audit log up to the theft, with the names of all patients.",
		"The images on the stolen disks, and the keys of all studies stored before the rotation is done. These keys also open the off-ring copy.",
		"The password hashes and TOTP secrets of local users, and the ring's credentials for other systems.",
		"The keys of pseudonyms, and the key that tells whether a UID was erased. They stay the same.",
		"The old CA's key. It can forge reports with a date before the rotation, and audit checkpoints.",
	}
}

func adviceAfterTheft() []string {
	return []string{
		"Replace the passwords and TOTP secrets of local users.",
		"Replace the credentials of the off-ring copy, identity providers, DICOMweb peers and webhooks, and the TLS keys and tokens in that node's configuration.",
		"Look in the audit log for nodes, users, tokens, links and backup recipients that were added since the theft.",
		"If the recovery key was on that node, replace it with osteon key escrow, and rotate again.",
		"The nodes then destroy their old keys and older backup generations, unless osteon erase freeze is in force. A ring with approvers waits a week. Afterwards copy each root.key again, and run osteon backup.",
	}
}
