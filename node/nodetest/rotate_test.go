package nodetest

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/health"
	"osteon/node/member"
	"osteon/node/safety"
	"osteon/raft/catalog"
	"osteon/raft/link"
	"osteon/raft/setting"
	"osteon/raft/vault"
)

func sure[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A stolenNode is the content of a node's directory.
type stolenNode struct {
	env   config.Env
	vault *vault.Vault
	ca    *link.CA
	nodes []catalog.Node
}

// steal ends and revokes a node.
func (s *scenario) steal(name string) stolenNode {
	m := s.node(name).Node().Member()
	sealed, label := sure(setting.CAKey.Get(m.Catalog())), []byte("osteon ca key")
	key := sure(m.Vault().Unwrap(sealed[1:1+sealed[0]], label))
	private := sure(vault.NewAEAD(&key).Open(nil, make([]byte, 12), sealed[1+sealed[0]:], label))
	s.node(name).Kill()
	env := s.node(name).Env()
	s.ring.Await("it is revoked", func() bool {
		_, err := s.change("a1", name, "revoke", safety.DutyRequest{Force: true})
		return err == nil
	})
	ca := sure(link.OpenCA(sure(x509.ParseCertificate(m.Identity().CA)), private, env.Rand, env.Now))
	return stolenNode{env, m.Vault(), ca, m.Topology().Nodes()}
}

// linkAs opens a link with a new certificate from the stolen CA, or from a successor of it.
func (c stolenNode) linkAs(ca *link.CA, id place.NodeID, ringEpoch uint64) *link.Link {
	key := sure(link.NewNodeKey(c.env.Rand))
	cert := sure(ca.Sign(sure(link.NewCSR(c.env.Rand, key)), id, "c", time.Hour))
	shown := sure(link.NewIdentity(ca.Certificate().Raw, cert, key))
	shown.Cert.Certificate, shown.AlsoTrusted = [][]byte{cert, shown.CA.Raw}, []*x509.Certificate{c.ca.Certificate()}
	return sure(link.Open(link.Config{
		Conn: sure(c.env.ListenPacket("")), Identity: shown, RingEpoch: ringEpoch, Now: c.env.Now,
		Resolve: func(id place.NodeID) (string, bool) {
			return c.nodes[slices.IndexFunc(c.nodes, func(n catalog.Node) bool { return n.ID == id })].Address, true
		},
	}))
}

func (s *scenario) askForKeys(l *link.Link, of string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(s.Context(), callMax)
	defer cancel()
	return l.Call(ctx, s.idOf(of), link.KindAdmin, []byte(`{"keys":true}`))
}

func (s *scenario) rotate() {
	s.ring.Await("a rotation begins", func() bool { return s.node("a1").Node().Keys().Rotate(s.Context(), personPrincipal, "test") == nil })
}

func (s *scenario) rotated(at string) bool {
	return sure(s.node(at).Node().Keys().Rotation(s.Context())).Done
}

func TestRotationLocksOutAStolenNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 391, 3, 1, func(cfg *config.Config) { cfg.Seal.Anew = config.Duration(100 * time.Hour) })
		ctx, a := t.Context(), s.node("a1").Node()
		before := s.store("c1", false)
		s.sealPieces(1, 2)
		oldKeys := s.backup()
		recordRead(t, s.node("c1"), "alice")
		wantReaders(t, s.node("a1"), Patience, "alice")
		signedAt, signed := time.Now(), sure(s.node("c1").Node().Member().Link().State("report", nil))
		token := sure(s.ring.token(ctx, "c"))
		c := s.steal("c1")
		early := c.linkAs(c.ca, place.NodeID{7}, 0)
		defer early.Close()
		known := sure(s.askForKeys(early, "a1")) // the revocation alone does not hold

		s.rotate()
		s.awaitConcern("key rotation", health.HealthWarn, "step 1 of 2")
		if _, err := a.Catalog().Token(ctx, token.Hash()); !errors.Is(err, catalog.ErrNotFound) {
			t.Errorf("the join token is still known: %v", err)
		}
		if _, err := s.ring.token(ctx, "c"); !errors.Is(err, config.ErrUsage) {
			t.Errorf("a token for the retired CA: %v", err)
		}
		during := s.store("b1", false)
		s.ring.Await("the rotation is done", func() bool {
			for _, name := range []string{"a1", "b1"} {
				if got, err := s.askForKeys(early, name); err == nil && !bytes.Equal(got, known) {
					t.Fatalf("%s handed out a new key", name)
				}
			}
			return s.rotated("a1")
		})
		for _, ca := range []*link.CA{c.ca, sure(c.ca.Successor())} {
			for _, id := range []place.NodeID{s.idOf("b1"), s.idOf("c1"), {8}} {
				for epoch := range uint64(2) {
					l := c.linkAs(ca, id, epoch)
					_, err := s.askForKeys(l, "a1")
					if l.Close(); err == nil || a.Member().Link().SeenRingEpoch() > 0 {
						t.Errorf("the stolen CA is heard as node %s at ring epoch %d: %v", id, epoch, err)
					}
				}
			}
		}
		if _, err := s.change("b1", "c1", "uncordon", safety.DutyRequest{Force: true}); !errors.Is(err, config.ErrUsage) {
			t.Errorf("uncordon: %v", err)
		}
		if err := a.Member().Do(ctx, personPrincipal, catalog.SetDuty{Node: s.idOf("c1")}); !errors.Is(err, catalog.ErrRaced) {
			t.Errorf("an uncordon that raced the rotation: %v", err)
		}
		if err := s.node("c1").TryStart(); !errors.Is(err, member.ErrRemoved) {
			t.Errorf("start of the stolen node: %v", err)
		}

		// New images are merged with old ones, whose keys the thief has.
		s.set("ring/survive", "site") // which the ring meets while the stolen node's place is vacant
		after := s.sealPieces(3, 4)
		s.ring.Await("the packs are merged", func() bool {
			n, err := a.Archive().Sealer().Reseal(ctx, after.study)
			return n > 0 && err == nil
		})
		if check := sure(a.Keys().CheckTable(ctx, bytes.NewReader(oldKeys))); check.Resealed > 0 {
			t.Errorf("old keys lead to a new pack: %+v", check)
		}
		if _, err := c.vault.Unwrap(packOf(t, a, after.study).WrappedKey, nil); !errors.Is(err, vault.ErrUnknownEpoch) {
			t.Errorf("the stolen vault has the KEK of a new pack: %v", err)
		}
		s.wantReadable("b1", before)
		s.wantReadable("a1", during)
		if _, err := a.Member().Link().Check("report", signed, signedAt); err != nil {
			t.Errorf("an old report: %v", err)
		}
		if _, err := a.Member().Link().Check("report", signed, signedAt.Add(2*time.Hour)); err == nil {
			t.Error("the stolen node signs a later report")
		}
		if r := verifyAudit(t, s.node("b1")); len(r.Problems) > 0 {
			t.Errorf("audit log: %+v", r.Problems)
		}
		s.awaitConcern("key rotation", health.HealthGood, "done")
		s.ring.Await("a later key epoch begins", func() bool { return a.Keys().BeginEpoch(ctx, personPrincipal) == nil })

		other := New(t, Config{Seed: 2})
		defer other.Close()
		restored := other.FoundFrom(bytes.NewReader(s.backup()), "n1", "n").Node()
		if got := sure(restored.Catalog().Settings(ctx, catalog.SettingOfTrust)); len(got) != 1 {
			t.Errorf("a new ring has %d settings of trust, want only its node's key", len(got))
		}
	})
}

// In a frozen ring, the leader dies just after it has drawn the new KEK. It returns after a second
// rotation, to a ring with a node that it has never seen.
func TestRotationOutlivesItsLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 392, 3, 1, nil)
		ctx, a := t.Context(), s.node("a1").Node()
		o := s.store("a1", false)
		if err := a.Archive().Freeze(ctx, personPrincipal, "test"); err != nil {
			t.Fatal(err)
		}
		s.ring.Await("another node leads", func() bool {
			a.Member().HandOver(ctx)
			return s.ring.Leader() != nil && !a.Ring().IsLeader()
		})
		down := s.ring.Leader()
		s.rotate()
		s.ring.Await("a key epoch begins", func() bool { return sure(down.Node().Catalog().KeyEpoch(ctx)).Number > 0 })
		down.PowerCut(0)
		s.ring.Await("the rotation is done", func() bool { return s.rotated("a1") })
		s.rotate()
		s.ring.Await("the second is done", func() bool { return s.rotated("a1") })
		s.awaitConcern("key rotation", health.HealthWarn, "except on "+down.Name)

		keys := a.Member().Vault()
		if keys.Epochs().Oldest != 1 {
			t.Errorf("keys were destroyed during a freeze: %+v", keys.Epochs())
		}
		s.wantNewKeysInUse("a1")
		joined := s.ring.Join("d1", "d")
		s.ring.AwaitReady()
		down.Start()
		s.ring.Await("every node has rotated", func() bool { return len(sure(a.Keys().Rotation(ctx)).Waiting) == 0 })
		s.ring.AwaitReady()
		s.wantReadable(down.Name, o)
		s.wantReadable(joined.Name, o)
		if _, err := down.Node().Member().AskFacts(ctx, joined.Node().ID()); err != nil {
			t.Errorf("the node that was down calls the new one: %v", err)
		}
	})
}

// The node has seen nothing of the rotation, and the others have destroyed the keys that it has.
func TestRotationWithoutANode(t *testing.T) {
	t.Parallel()
	threeSites(t, func(t *testing.T, s *stored) {
		ctx, keys := t.Context(), s.a.Node().Keys()
		s.store()
		s.c.Stop()
		s.ring.Await("a key epoch begins", func() bool { return keys.BeginEpoch(ctx, personPrincipal) == nil })
		s.ring.Await("a rotation begins", func() bool { return keys.Rotate(ctx, personPrincipal, "test") == nil })
		s.awaitDestroyed(3, 2)
		s.b.Stop()
		s.b.Start()
		s.c.Start()
		s.ring.Await("c1 has rotated", func() bool { return len(sure(keys.Rotation(ctx)).Waiting) == 0 })
		s.store()
		s.complete()
	})
}

// A freeze keeps the old keys, but nothing new may be written under them.
func (s *scenario) wantNewKeysInUse(name string) {
	n := s.node(name).Node()
	m, fs := n.Member(), n.Member().Env().FS
	var mu sync.Mutex
	written := map[string]bool{}
	s.node(name).Disk.Watch(func(op Op, path string) error {
		mu.Lock()
		defer mu.Unlock()
		if op == OpWrite {
			written[path] = true
		}
		return nil
	})
	s.store(name, false)
	s.set("ring/name", "renamed")
	s.node(name).Disk.Watch(nil)
	mu.Lock()
	defer mu.Unlock()
	checked := 0
	for path := range written {
		epoch, encrypted, _ := m.Vault().FileEpoch(path)
		if strings.Contains(path, "/journal/") {
			f := sure(fs.Open(path))
			content := sure(io.ReadAll(f))
			f.Close()
			epoch, encrypted = vault.WrappedKey(content[max(0, bytes.Index(content, []byte("OVK1"))):]).Epoch()
		}
		if !encrypted {
			continue
		}
		if checked++; epoch != m.Vault().Epoch() {
			s.Errorf("%s is still written under key epoch %d", path, epoch)
		}
	}
	if checked < 2 {
		s.Errorf("saw writes to %v, want the journal and the Raft log", written)
	}
}
