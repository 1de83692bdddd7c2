package cluster

import (
	"context"
	"slices"
	"time"

	"osteon/dicomsvc/verdict"
	"osteon/erasure/place"
)

// A Hearing is the result of asking the other nodes about a study. The zero value means that this
// node can list every image that was acknowledged before it asked.
type Hearing struct {
	// Lacks is set if a node that answered knows images that this node cannot list.
	Lacks bool
	// Trails is set if a node that answered has decisions that this node has not applied.
	Trails bool
	// Waiting has the Patient ID of each study of which a node that answered has yet to hand in images,
	// by its UID. Only a hearing about all studies has it. That sets Lacks if the list is cut.
	Waiting map[string]string
	// Unheard is empty if every acknowledged image has a holder that answered. Otherwise it has each
	// node at the sites of those that did not.
	Unheard map[place.NodeID]Contact
	// IsSlow is set if Unheard is not empty, and one of the nodes that did not answer is up.
	IsSlow bool
}

// A Contact says when contact with the nodes of a site that did not answer ended.
type Contact struct {
	// Earliest is the earliest time at which it may have ended.
	Earliest time.Time
	// Latest is the latest. It is zero for those nodes themselves, because all of their images count.
	Latest time.Time
}

// Hear waits until this node can list the images of a study that other nodes have acknowledged, or
// until it knows that it cannot. An empty study means all studies. It waits longer for slow nodes if
// isRecent is set.
func (v *View) Hear(ctx context.Context, study string, isRecent bool) Hearing {
	if v.cfg.Hear == nil {
		return Hearing{}
	}
	return v.cfg.Hear(ctx, study, isRecent)
}

// IsAllUp reports whether every data node is up.
func (v *View) IsAllUp() bool {
	return !slices.ContainsFunc(v.Nodes(), func(n place.Node) bool { return n.Data && !n.Live && !n.Vacant })
}

// Standing returns the verdict that every answer from this node's catalog has now (design P7).
func (v *View) Standing() verdict.Verdict {
	if v.cfg.Lag != nil {
		if lag := v.cfg.Lag(); lag >= StaleAfter {
			return verdict.Verdict{Behind: min(lag, behindMax).Truncate(time.Second)}
		}
	}
	return verdict.Verdict{}
}
