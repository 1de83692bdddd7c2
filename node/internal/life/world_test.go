package life

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"osteon/dicomsvc/dimse"
	"osteon/node/config"
	"osteon/node/listen"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
	"osteon/raft/ring"
)

// root stands for the token of an admin.
const root = "root"

// A world is a ring with the model of its hospitals.
type world struct {
	model
	ctx     context.Context
	ring    *nodetest.Ring
	desk    *nodetest.Node // at which everybody works
	away    *nodetest.Node // which is dead
	stolen  *nodetest.Node
	jumped  *nodetest.Node // whose clock is wrong
	ports   sync.Map
	web     *http.Transport
	admin   string            // the token
	limited map[string]string // tokens
	doubts  map[string]bool   // the questions about patients that were seen
	mayAsk  bool              // the present act gives a reason for one
	outside outside
	dice    *rand.Rand // of the present act
	story   []string
	seen    map[string]bool // requests, acts, doors and kinds of records
}

// A failure is a broken rule. It ends a story by a panic.
type failure struct{ rule, detail string }

func fail(rule, format string, args ...any) { panic(&failure{rule, fmt.Sprintf(format, args...)}) }

func must[T any](v T, err error) T {
	if err != nil {
		fail("a call fails", "%v\n%s", err, debug.Stack())
	}
	return v
}

// attempt returns the failure of f, or nil.
func attempt(f func()) (failed *failure) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case *failure:
			failed = r
		default:
			panic(r)
		}
	}()
	f()
	return nil
}

// notNow ends an act that has nothing to act on.
var notNow = &failure{}

func need(ok bool) {
	if !ok {
		panic(notNow)
	}
}

// one picks from a list. It favours the newest entries, so that acts meet on the same studies.
func one[T any](w *world, list []T) T {
	need(len(list) > 0)
	return list[max(w.dice.IntN(len(list)), w.dice.IntN(len(list)))]
}

func anyOf[T any](w *world, list []T) T { return list[w.dice.IntN(len(list))] }

func (w *world) coin() bool { return w.dice.IntN(2) == 0 }

func (w *world) tell(format string, args ...any) {
	w.story = append(w.story, fmt.Sprintf(format, args...))
	w.ring.Logf(format, args...)
}

func (w *world) await(what string, ok func() bool) {
	for pause := 50 * time.Millisecond; !ok(); pause += pause / 2 {
		if time.Sleep(pause); pause > time.Minute {
			fail("the archive does not finish", "%s: not so after minutes", what)
		}
	}
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{ctx: t.Context(), seen: map[string]bool{}, model: model{items: map[string]*item{}, accessions: map[string]int{}}}
	w.town, w.doubts = town(rand.New(rand.NewPCG(seed, 68))), map[string]bool{}
	others, archives, server := newPort(), newPort(), &http.Server{Handler: &w.outside}
	go dimse.Serve(w.ctx, archives, dimse.ServerConfig{Handler: pacs{o: &w.outside}, Grace: time.Second})
	go server.Serve(others)
	w.web = &http.Transport{DisableCompression: true, DialContext: func(context.Context, string, string) (net.Conn, error) { return w.dial(httpPort) }}
	w.ring = nodetest.New(t, nodetest.Config{
		Seed: seed, LogLevel: slog.LevelWarn,
		Configure: func(_ string, c *config.Config) {
			c.HTTP.Listen, c.DIMSE.Listen, c.HL7.Listen = httpPort, dicomPort, hl7Port
			c.Seal.Quiet = config.Duration(20 * time.Second)
		},
		Raft: func(c *ring.Config) { c.CommitWait, c.Heartbeat = 100*time.Millisecond, 4*time.Second },
		Dial: func(_ context.Context, _, address string) (net.Conn, error) {
			if address == pacsAddress {
				return archives.dial()
			}
			return others.dial()
		},
		Listen: func(node, address string) net.Listener {
			p := newPort()
			w.ports.Store(node+address, p)
			return p
		},
	})
	t.Cleanup(func() {
		w.web.CloseIdleConnections()
		w.ring.Close()
		server.Close()
		time.Sleep(time.Minute)
	})
	w.ring.Net.Lines(nodetest.Path{}, nodetest.Path{})
	w.desk = w.ring.Found("a1", "a")
	w.ring.Join("b1", "b")
	w.ring.Join("c1", "c")
	w.awaitVoters()
	return w
}

func (w *world) awaitVoters() {
	w.ring.AwaitReady()
	w.ring.Await("three voters", func() bool {
		return len(where(w.desk.Node().Ring().Servers(), func(s ring.Server) bool { return s.Voter && w.desk.Node().Member().Topology().Live(s.Node) })) == 3
	})
}

func approverKey(n int) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(bytes.Repeat([]byte{byte(n + 1)}, ed25519.SeedSize))
}

// setUp does what an admin does on the first day.
func (w *world) setUp() {
	socket := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(context.Context, string, string) (net.Conn, error) {
		return w.dial(listen.AdminSocket(w.desk.Config().Dir))
	}}}
	made := must(socket.Post("http://osteon/v1/http-tokens", "application/json", strings.NewReader(`{"name":"root","roles":["admin","auditor"]}`)))
	defer made.Body.Close()
	must(0, json.NewDecoder(made.Body).Decode(&struct{ Token *string }{&w.admin}))
	for i, name := range hospitals {
		w.register(name, name)
		w.do(root, "POST /hl7/senders", object{"name": name, "application": "HIS", "facility": name, "from": []string{"127.0.0.1"}, "issuer": name, "issuers": []string{"NATION"}})
		w.request(object{"kind": "add approver", "approver": fmt.Sprint(i), "key": fmt.Sprintf("%x", approverKey(i).Public())})
		w.hire(i, name)
	}
	w.register(mobile, "")
	w.do(root, "POST /hl7/senders", object{"name": index, "application": "HIS", "facility": index, "from": []string{"127.0.0.1"}, "issuer": hospitals[0], "issuers": hospitals[1:]})
	for _, name := range []string{"OLD", "CLINIC", "RESEARCH"} {
		ae := object{"title": name, "dicomweb": object{"url": "http://" + outsideAddress + "/" + name}}
		if name == "CLINIC" {
			ae["issuer"] = hospitals[0]
		}
		w.do(root, "POST /ae", ae)
	}
	w.limited = map[string]string{}
	for name, t := range map[string]object{
		"curator":  {"roles": []string{"curator"}, "issuers": hospitals[:1]},
		"engineer": {"roles": []string{"admin"}},
		"site":     {"roles": []string{"clinician"}, "sites": []string{"a"}},
		"view":     {"roles": []string{"clinician"}, "view": []string{"AccessionNumber=*1*"}},
	} {
		t["name"] = name
		w.limited[name] = w.do(root, "POST /http-tokens", t)["token"].(string)
	}
	w.approve(w.request(object{"kind": "set limits", "per_day": 1000}))
	w.do(root, "POST /routes", object{"name": "research", "when": "true", "to": "RESEARCH", "profile": "basic"})
	w.addRules()
	w.do(root, "POST /providers", object{
		"name": "portal", "secret": "secret", "oidc": object{"issuer": "http://" + outsideAddress, "client_id": "osteon"},
		"groups": []object{{"group": "staff", "grant": object{"role": "clinician"}}},
	})
	for range 4 {
		w.admit()
	}
}

func (w *world) register(title, issuer string) {
	ae := object{"title": title, "issuer": issuer, "address": pacsAddress, "from": []string{"127.0.0.1"}, "replace": true,
		"services": []string{"store", "query", "retrieve", "commitment", "worklist", "mpps"}}
	w.do(root, "POST /ae", ae)
}

func (w *world) request(r object) string {
	r["id"], r["why"] = fmt.Sprintf("%032x", w.next()), "asked for"
	w.do(root, "POST /requests", r)
	return r["id"].(string)
}

func (w *world) approve(id string) {
	cat := w.desk.Node().Catalog()
	current := func() *catalog.RequestRecord { return must(cat.Request(w.ctx, [16]byte(must(hex.DecodeString(id))))) }
	text := catalog.SignedBytes(current().Text(cat.RingTag()))
	for i := range 2 {
		w.do(root, "POST /requests/"+id, object{"approver": fmt.Sprint(i), "signature": ed25519.Sign(approverKey(i), text)})
	}
	w.await("the request is carried out", func() bool { return current().State == catalog.RequestDone && len(must(cat.ErasedStudies(w.ctx))) == 0 })
}

// workAt moves the hospitals to a node, once that has caught up.
func (w *world) workAt(n *nodetest.Node) {
	w.web.CloseIdleConnections()
	w.desk = n
	w.await("the node has caught up", func() bool {
		ctx, cancel := context.WithTimeout(w.ctx, time.Second)
		defer cancel()
		return n.Node().Ready() == nil && n.Node().Member().CatchUp(ctx) == nil
	})
}

func (w *world) settle(nodes ...*nodetest.Node) {
	w.await("the catalog has every image", func() bool {
		return !slices.ContainsFunc(nodes, func(n *nodetest.Node) bool { return n != w.away && n.Node().Archive().Backlog().Waiting() > 0 })
	})
}
