package node

import (
	"osteon/node/hospital"
)

// openHospital connects the HL7 services to the archive and the HL7 ports.
func (n *Node) openHospital() {
	self := n.member.Self()
	n.hospital = hospital.New(hospital.Config{
		Archive: n.archive, Catalog: n.member.Catalog(), Node: self.Name, Site: string(self.Site),
		Settings: &n.cfg, LocalTime: n.localTime, Dial: n.dialer.DialHost, Env: n.env,
	})
	n.servers.HandleHL7(n.hospital.Inbox().Serve)
}

// Hospital returns the node's HL7 services.
func (n *Node) Hospital() *hospital.Services { return n.hospital }
