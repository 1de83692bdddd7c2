package node

import (
	"context"
	"encoding/json"
	"strconv"
	"time"

	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/pixel"
	"osteon/erasure/place"
	"osteon/node/member"
	"osteon/node/transfer"
	"osteon/raft/link"
)

// newTransfer connects the services that bring studies in and send them out.
func newTransfer(n *Node) *transfer.Services {
	self := n.member.Self()
	services := transfer.New(transfer.Config{
		AskDistance: func(ctx context.Context, at place.NodeID, title string) (d time.Duration, err error) {
			if at == self.Node {
				return n.transfer.Migrations().Distance(ctx, title)
			}
			request, _ := json.Marshal(member.Request{Distance: title}) // a string cannot fail
			answer, err := n.member.Link().Call(ctx, at, link.KindAdmin, request)
			if err != nil {
				return 0, err
			}
			return d, json.Unmarshal(answer, &d)
		},
		Archive: n.archive, Catalog: n.member.Catalog(), Node: self.Name, Site: string(self.Site),
		Settings: &n.cfg, LocalTime: n.localTime, Env: n.env, Signer: n.member.Link(), Local: n.member.Local(),
		Mesh:   n.member.Link(),
		Codecs: func() pixel.Codecs { return n.servers.Codecs() },
		Ship:   func(ctx context.Context, s exchange.Shipment) error { return n.servers.SCP().Ship(ctx, s) },
	})
	n.member.Handle(member.CallDistance, func(ctx context.Context, _ place.NodeID, req member.Request) ([]byte, error) {
		d, err := services.Migrations().Distance(ctx, req.Distance)
		return strconv.AppendInt(nil, int64(d), 10), err
	})
	return services
}
