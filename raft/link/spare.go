package link

import (
	"context"
	"maps"
	"slices"
	"sync"

	"osteon/erasure/place"
)

// SpareLines frees the file descriptors of lines that rest, wherever more than linesKept do so in one direction. Those that this node
// dialled it closes. For the others it asks their peer (KindSpare, an empty call), which alone knows that no stream is on its way.
// Streams are not touched, and later ones dial again. It returns when the lines are closed, after linePatience at the latest,
// and at once when there is nothing to free. Who calls meanwhile waits for the same.
func (l *Link) SpareLines() {
	_, _, _ = l.sparing.Do("", func() (any, error) { l.spareLines(); return nil, nil }) // it has no result
}

func (l *Link) spareLines() {
	ctx, cancel := context.WithTimeout(l.ctx, linePatience)
	defer cancel()
	var wg sync.WaitGroup
	for _, node := range l.peerIDs() {
		l.retireLines(node, linesKept)
		lines := l.acceptedToSpare(node)
		if len(lines) == 0 {
			continue
		}
		wg.Go(func() { // ends with ctx
			if _, err := l.Call(ctx, node, KindSpare, nil); err != nil {
				l.log.Debug("lines not given back", "node", node, "err", err) // they end by themselves within lineIdleTime
				return
			}
			for _, c := range lines {
				select {
				case <-c.context().Done():
				case <-ctx.Done():
				}
			}
		})
	}
	wg.Wait()
}

// serveSpare answers the call of SpareLines.
func (l *Link) serveSpare(_ context.Context, from Peer, _ []byte) ([]byte, error) {
	l.retireLines(from.Node, 0)
	return nil, nil
}

func (l *Link) peerIDs() []place.NodeID {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.peers))
}

// retireLines closes all lines dialled to a node that rest, if they are more than few.
func (l *Link) retireLines(node place.NodeID, few int) {
	var lines []*conn
	l.mu.Lock()
	if p := l.peer(node); len(p.idle) > few {
		for c := p.restingLine(); c != nil; c = p.restingLine() {
			lines = append(lines, c)
		}
	}
	l.mu.Unlock()
	for _, c := range lines {
		c.end(RefusalClosed, "not needed")
	}
}

// acceptedToSpare returns the lines that a node has dialled and that rest, if they are more than linesKept. It returns a line once
// for each rest, so that a peer that is dead, or of a release without KindSpare, is not waited for again and again.
func (l *Link) acceptedToSpare(node place.NodeID) []*conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	var lines []*conn
	for _, c := range l.peer(node).lines {
		if !c.dialed && c.line.rests() && c.sparedAt != c.line.frames.Load()+1 {
			lines = append(lines, c)
		}
	}
	if len(lines) <= linesKept {
		return nil
	}
	for _, c := range lines {
		c.sparedAt = c.line.frames.Load() + 1
	}
	return lines
}
