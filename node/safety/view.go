package safety

import (
	"osteon/node/config"
	"osteon/node/member"
	"osteon/raft/catalog"
)

// view holds the parts of the member that every type here reads. They are fixed once it is open.
type view struct {
	member *member.Member
	cat    *catalog.Catalog
	topo   *member.Topology
	env    config.Env
	id     member.Self
}

func viewOf(m *member.Member) view {
	return view{member: m, cat: m.Catalog(), topo: m.Topology(), env: m.Env(), id: m.Self()}
}
