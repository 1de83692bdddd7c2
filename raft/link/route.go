package link

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"osteon/erasure/place"
)

// A way is a kind of route. Lower ones are better.
type way int

const (
	overUDP way = iota
	overTCP
	byRelay
)

// A route is how the packets of a QUIC connection travel. The zero value is plain UDP.
type route struct {
	way   way
	relay place.NodeID
}

// routing is the state of the routes to one peer. Link.mu guards it. Its durations grow by
// routeLook at each look, so neither a wrong clock nor a pause of this process adds to them.
type routing struct {
	route  route                 // of new streams and connections
	used   time.Duration         // since the route was chosen
	hold   time.Duration         // delays the return to a better route that keeps failing
	routes map[route]*routeState // those that have a connection

	dialled     time.Duration // for how long dials have gone unanswered
	searching   bool
	found       bool          // the peer has answered the search, and the connection is being made
	pause, rest time.Duration // between two searches, and what is left of it
}

// A routeState sums up the connections on one route.
type routeState struct {
	quiet      time.Duration // since a packet arrived
	unanswered time.Duration // since a packet left that should have been acknowledged
	stalled    bool          // unanswered for too long
	outlived   time.Duration // since the peer was heard on another route during the stall
	spare      time.Duration // since a better route took over
}

// works reports whether a route has a control connection, and answers.
func (p *peer) works(r route) bool {
	return slices.ContainsFunc(p.conns[ClassControl], func(c *conn) bool { return c.route == r }) && !p.routes[r].stalled
}

// isNeighbour reports whether a peer, which may be nil, answers without a relay.
func (p *peer) isNeighbour() bool { return p != nil && p.route.way != byRelay && p.works(p.route) }

// choose switches to the best route that works, or to UDP if there is no control connection.
func (p *peer) choose() {
	best := p.route
	if !slices.ContainsFunc(p.conns[ClassControl], func(c *conn) bool { return c.route == best }) {
		best = route{}
	}
	for r := range p.routes {
		if p.works(r) && (r.way < best.way || !p.works(best)) {
			best = r
		}
	}
	if best.way > p.route.way {
		if p.hold = min(max(4*p.hold, routeLook), routeHoldMax); p.used >= routeProven {
			p.hold = 0
		}
	}
	if best != p.route {
		p.route, p.used = best, 0
		p.renew()
	}
}

// observe updates the state of a route from the packet counters of its connections.
func (s *routeState) observe(conns []*conn) {
	var sent, heard bool
	var rtt time.Duration
	for _, c := range conns {
		now := c.q.ConnectionStats()
		sent, heard = sent || now.PacketsSent != c.sent, heard || now.PacketsReceived != c.received
		c.sent, c.received = now.PacketsSent, now.PacketsReceived
		if rtt == 0 || now.SmoothedRTT < rtt {
			rtt = now.SmoothedRTT
		}
	}
	if heard {
		*s = routeState{spare: s.spare}
		return
	}
	// A packet in the first quiet look may be an acknowledgement, which gets no answer.
	if s.unanswered > 0 || sent && s.quiet > 0 {
		s.unanswered += routeLook
	}
	s.quiet += routeLook
	s.stalled = s.unanswered > routePatience+routeRoundTrips*rtt
}

// on returns the QUIC connections on a route.
func (p *peer) on(r route) []*conn {
	return slices.DeleteFunc(slices.Concat(p.conns[:]...), func(c *conn) bool { return c.route != r })
}

// review judges the routes, and returns the connections to close. Silence alone closes none,
// because the peer may only be busy.
func (p *peer) review() (ends []*conn) {
	for r, s := range p.routes {
		if conns := p.on(r); len(conns) > 0 {
			s.observe(conns)
		} else {
			delete(p.routes, r)
		}
	}
	p.choose()
	for r, s := range p.routes {
		if s.stalled && p.works(p.route) && (s.outlived > 0 || p.routes[p.route].quiet == 0) {
			s.outlived += routeLook
		}
		if s.spare += routeLook; r.way <= p.route.way {
			s.spare = 0
		}
		if s.outlived >= routePatience || s.spare >= routeDrain {
			ends = append(ends, p.on(r)...)
			if p.route.way == byRelay { // TCP gave no answer either
				ends = append(ends, p.lines...)
			}
		}
	}
	return ends
}

// wantsSearch reports whether it is time to look for a route, because the peer does not answer.
func (p *peer) wantsSearch() bool {
	if p.works(p.route) {
		p.dialled, p.pause, p.rest = 0, 0, 0
		return false
	}
	if slices.ContainsFunc(p.dialing[:], func(d *dial) bool { return d != nil && !d.answered }) {
		p.dialled += routeLook
	}
	p.rest = max(0, p.rest-routeLook)
	s := p.routes[p.route]
	return !p.searching && p.rest == 0 && (p.dialled >= routePatience || s != nil && s.stalled)
}

// A router is the part of a Link that keeps a working route to each peer.
type router struct{ *Link }

// run looks after the routes until the link closes.
func (rt router) run() {
	tick := time.NewTicker(routeLook)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			endAll(rt.look(), RefusalSuperseded, "another route took over")
		case <-rt.ctx.Done():
			return
		}
	}
}

// look starts the dials that are due, and returns the connections to close. Each goroutine ends
// with its dial, or with the connection that it has made.
func (rt router) look() (ends []*conn) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	for node, p := range rt.peers {
		ends = append(ends, p.review()...)
		if p.wantsSearch() {
			p.searching, p.dialled = true, 0
			routes, connected := rt.detours(), p.routes[route{}] != nil
			rt.wg.Go(func() { rt.searched(p, rt.search(node, routes, connected)) })
		}
		if p.used += routeLook; (p.used-p.hold)%routeRetry == routeRetryFirst {
			for better := range p.route.way {
				rt.wg.Go(func() { _ = rt.try(node, &dial{route: route{way: better}}, dialTime) })
			}
		}
		// A firewall may let only this node open TCP connections, so it opens those that the peer needs.
		if p.route.way == overTCP && slices.ContainsFunc(p.on(p.route), func(c *conn) bool { return c.dialed }) {
			for class := ClassRaft; class < connClasses; class++ {
				if p.pick(class) == nil {
					_, _ = rt.dialMore(p, node, class, false) // the next look tries again
				}
			}
		}
	}
	return ends
}

// detours returns TCP, and then a relay through a random neighbour at each site. mu is held.
func (rt router) detours() []route {
	routes := []route{{way: overTCP}}
	asked := map[place.SiteID]bool{}
	for node, p := range rt.peers {
		if !p.isNeighbour() {
			continue
		}
		if site := p.conns[ClassControl][0].peer.Site; !asked[site] {
			routes, asked[site] = append(routes, route{byRelay, node}), true
		}
	}
	return routes
}

// search connects to a node on the route that answers first. connected says whether there are
// connections over UDP.
func (rt router) search(node place.NodeID, routes []route, connected bool) error {
	if _, err := rt.address(node); err != nil {
		return err
	}
	first := rt.firstTunnel(node, routes)
	if first == nil {
		return ErrUnreachable
	}
	rt.mu.Lock()
	p := rt.peer(node)
	p.found = true
	rt.mu.Unlock()
	// The node is up. It may have been busy or away until now, so UDP gets another chance.
	if connected {
		time.Sleep(routeLook)
	} else {
		_ = rt.try(node, &dial{}, routeHeadStart)
	}
	rt.mu.Lock()
	needless := p.works(p.route)
	rt.mu.Unlock()
	if needless {
		return first.tunnel.Close()
	}
	err := rt.try(node, first, dialTime)
	if err != nil && !isAnswer(err) && first.route.way == overTCP { // TCP carried only the greeting
		return rt.search(node, routes[1:], connected)
	}
	return err
}

// firstTunnel tries all routes at once, and returns a dial for the first tunnel, or nil.
func (rt router) firstTunnel(node place.NodeID, routes []route) (first *dial) {
	ctx, cancel := context.WithTimeout(rt.ctx, dialTime)
	defer cancel()
	opened := make(chan *dial)
	for _, r := range routes {
		go func() { // ends with ctx; the loop below waits for it
			if r.way == byRelay && rt.cfg.Dial != nil {
				select {
				case <-time.After(routeHeadStart):
				case <-ctx.Done():
				}
			}
			t, _ := rt.openTunnel(ctx, node, ClassControl, r) // the dial over UDP reports the silence
			opened <- &dial{route: r, tunnel: t}
		}()
	}
	for range routes {
		if d := <-opened; d.tunnel != nil && first == nil {
			first = d
			cancel()
		} else if d.tunnel != nil {
			_ = d.tunnel.Close()
		}
	}
	return first
}

// searched ends a search. Those who wait for a dial learn of a refusal.
func (rt router) searched(p *peer, err error) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	p.pause = min(max(2*p.pause, backoffFirst), routePauseMax)
	p.searching, p.found, p.rest = false, false, p.pause
	for _, d := range p.dialing {
		if d != nil && isAnswer(err) {
			d.finish(nil, err)
		}
	}
}

// isAnswer reports whether a dial failed although its packets arrived.
func isAnswer(err error) bool {
	return errors.Is(err, ErrRefused) || errors.Is(err, ErrIdentity) || errors.Is(err, ErrWrongNode)
}

// try adds a control connection. Its failure delays no other dial.
func (rt router) try(node place.NodeID, d *dial, patience time.Duration) error {
	c, err := rt.dialPeer(d, node, ClassControl, patience)
	if err == nil {
		rt.log.Info("route to node found", "node", node, "by", [...]string{"UDP", "TCP", "relay"}[d.route.way])
		rt.wg.Go(func() { rt.serve(c) }) // ends with the connection
	}
	return err
}

// Answers reports whether a node answers on any route, even if streams do not take that route yet.
func (l *Link) Answers(node place.NodeID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.peers[node]
	return p != nil && (p.found || slices.ContainsFunc(slices.Collect(maps.Keys(p.routes)), p.works))
}

// routeTo returns the route that new streams to a node take.
func (rt router) routeTo(node place.NodeID) route {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	return rt.peer(node).route
}
