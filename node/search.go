package node

import (
	"time"

	"osteon/erasure/place"
	"osteon/raft/setting"
)

// localTime returns the time zone of this node's configuration, else that of its site, nil when there is none.
func (n *Node) localTime() *time.Location {
	name := n.cfg.Search.Timezone
	if name == "" {
		name = n.siteTimezone(n.id.Site)
	}
	at, err := zoneNamed(name)
	if err != nil {
		n.env.Log.Error("time zone of the site not known here: run the program of the other nodes", "err", err)
	}
	return at
}

func (n *Node) siteTimezone(site place.SiteID) string {
	value, err := setting.Timezone.Key(string(site)).Get(n.cat)
	if err != nil {
		return ""
	}
	return value
}

// behind returns for how long this node may have missed what the ring decided; the longest duration while it catches up after a start.
func (n *Node) behind() time.Duration {
	return n.mem.Lag()
}
