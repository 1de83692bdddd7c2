package life

import (
	"net/http"
	"strings"
	"time"

	"osteon/dicomsvc/retrieve"
	"osteon/node"
	"osteon/node/member"
	"osteon/node/nodetest"
)

// disasters are slow, so a story has at most one. They change nothing in the model: every door must
// answer afterwards as before.
var disasters = map[uint64]act{
	2: {"lose everything, and restore", 0, (*world).totalLoss},
	3: {"lose the majority, and recover", 0, (*world).recovery},
	0: {"lose a node to a thief, and rotate the keys", 0, (*world).theft},
}

// muster returns the nodes once all of them run, in any order.
func (w *world) muster() []*nodetest.Node {
	w.correctClocks()
	if w.away != nil {
		w.killOrStart()
	}
	nodes := w.nodes()
	w.dice.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	w.settle(nodes...)
	return nodes
}

// nodes returns the members of the ring.
func (w *world) nodes() []*nodetest.Node {
	return where(w.ring.Nodes(), func(n *nodetest.Node) bool { return n != w.stolen })
}

// goOn checks the whole archive once the ring has its votes and shards back.
func (w *world) goOn(at *nodetest.Node) *study {
	w.workAt(at)
	w.awaitVoters()
	w.await("every shard is back", func() bool { // or the next death would be one too many
		for p, err := range at.Node().Catalog().AllPacks(w.ctx) {
			for i := range must(p, err).Placement {
				if !at.Node().Archive().Store().Reaches(w.ctx, retrieve.ShardsOf(p), i) {
					return false
				}
			}
		}
		return true
	})
	w.end()
	return nil
}

// awaitSafe waits until every study is sealed.
func (w *world) awaitSafe() {
	w.await("every study is sealed", func() bool { return len(must(w.desk.Node().Catalog().Unsealed(w.ctx))) == 0 })
}

func (w *world) totalLoss() *study {
	nodes, key := w.muster(), w.desk.BeginBackups()
	w.awaitSafe()
	time.Sleep(time.Minute)
	losses := func() int {
		return strings.Count(w.ask(root, "GET /api/v1/audit/csv?user=audit+log+watchdog", nil).text, "lose audit records")
	}
	before := losses()
	late, spared := w.somebody(every), []string{"shards", "backup"}
	s := w.scanAs(w.newStudy(late, late.home))
	if w.coin() {
		spared = append(spared, "journal")
	} else {
		must(0, w.desk.Node().Archive().Sealer().SealNow(w.ctx, s.uid))
	}
	w.tell("Ransomware spares only %v, and %s burns down.", spared, nodes[2].Name)
	for _, n := range nodes {
		n.Ransack(spared...)
	}
	nodes[2].Wipe()
	nodes[0].RestoreInPlace(node.RestoreRequest{Identity: key})
	nodes[1].Adopt()
	nodes[2].Adopt()
	w.workAt(nodes[0])
	w.tell("The ring is restored on %s.", w.desk.Name)
	w.do(root, "POST /restore/finish", object{})

	w.goOn(anyOf(w, nodes))
	if after := losses(); after > before {
		fail("a restore looks like tampering", "the audit log has %d more losses", after-before)
	}
	report := w.ask(root, "GET /api/v1/audit/report?patient=ANY", nil).text
	if !strings.Contains(report, "The ring was restored on") {
		fail("a report hides a gap", "the access report names no restore: %s", report)
	}
	return nil
}

func (w *world) recovery() *study {
	nodes := w.muster()
	late := w.somebody(every)
	w.workAt(nodes[0])
	w.awaitSafe() // with a node down, the sealer may keep older images in their journals
	nodes[0].Stop()
	w.workAt(nodes[1])
	w.tell("%s is down.", nodes[0].Name)
	w.scanAs(w.newStudy(late, late.home))
	w.settle(w.desk)
	w.awaitSafe()
	w.tell("The others go down too, and %s recovers the ring alone. Then they follow.", nodes[0].Name)
	nodes[1].Stop()
	nodes[2].Stop()
	epoch := must(member.Recover(w.ctx, nodes[0].Config(), nodes[0].Env(), nil)).Epoch
	nodes[0].Start()
	for _, n := range nodes[1:] {
		must(0, member.Follow(w.ctx, n.Config(), n.Env(), epoch))
		must(node.CompareWithRing(w.ctx, n.Config(), n.Env()))
		n.Start()
	}
	return w.goOn(anyOf(w, nodes))
}

func (w *world) theft() *study {
	nodes := w.muster()
	w.workAt(nodes[0])
	w.awaitSafe()
	w.stolen = nodes[2]
	w.tell("%s is stolen and revoked, and the keys are rotated.", w.stolen.Name)
	w.stolen.Stop()
	w.workAt(w.desk)
	w.do(root, "POST /nodes/"+w.stolen.Name+"/revoke", object{"force": true})
	w.do(root, "POST /keys/rotate", object{"reason": "theft"})
	w.await("the keys are rotated", func() bool { return w.do(root, "GET /keys/rotate", nil)["done"] == true })
	if a := w.ask(w.clinicians[0].token, "GET /dicom-web/studies", nil); a.code != http.StatusUnauthorized {
		fail("an old session outlives the rotation", "%d", a.code)
	}
	time.Sleep(time.Second) // a provider dates its tokens in seconds
	w.signIn(w.clinicians[0])
	for _, g := range w.links {
		g.cookie = ""
	}
	return w.goOn(w.ring.Join("d1", w.stolen.Site))
}
