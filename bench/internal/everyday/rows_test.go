package everyday_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"osteon/bench/internal/everyday"
	"osteon/bench/internal/group"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/listen"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
)

const (
	// The small archive has more matches than a search counts. The large one has too few packs for the
	// job that checks older keys, whose steps would count for the request that runs beside them.
	smallStudies, largeStudies = 1750, 4950
	// rowsSlack is below the growth of the smallest table, which is that of the orders.
	rowsSlack = 40
	// jobsSlack replaces it for work that wakes background jobs, because their order varies. It
	// hides one bare pass over the orders, links or linked identities, but no query of the worklist.
	jobsSlack = 250
	// control names a deliberate scan of the orders' index, which the test must notice.
	control = "count all orders"
)

// wholeRoutes are the GET routes whose purpose is to read a whole table.
var wholeRoutes = map[string]string{
	"/v1/state": "hashes the catalog",
	"/v1/keys":  "exports the key of every pack",

	"/v1/export/position": "begins an export of all studies, and counts up to 1,000 uncopied ones",
	"/v1/export/studies":  "lists all studies for an export, and compares each with its patient's others",
}

func TestRowsReadDoNotGrowWithTheArchive(t *testing.T) {
	small, large := countRows(t, smallStudies), countRows(t, largeStudies)
	for _, name := range slices.Sorted(maps.Keys(large)) {
		growth := large[name] - small[name]
		t.Logf("%s: %d rows, then %+d", name, small[name], growth)
		switch isScan := growth > boundedGrowth[name]+slackFor(name); {
		case name == control && !isScan:
			t.Errorf("a scan of the orders grows by only %d rows, so the test would miss it", growth)
		case name != control && isScan:
			t.Errorf("%s reads %d more rows in the large archive, want %d; "+
				"use an index, or name its bound in boundedGrowth", name, growth, boundedGrowth[name])
		}
	}
}

func slackFor(name string) int {
	isChange := func(r everyday.Request) bool { return r.Name == name && r.Class == everyday.Change }
	others := []string{"the first minutes", "preparation", "store and seal", "idle"}
	if slices.ContainsFunc(everyday.Requests, isChange) || slices.Contains(others, name) {
		return jobsSlack
	}
	return rowsSlack
}

// countRows fills a ring of one node, and returns the rows that each piece of work reads.
func countRows(t *testing.T, studies int) map[string]int {
	costs, faults := map[string]int{}, map[string]error{}
	synctest.Test(t, func(t *testing.T) {
		ring, machine, cfg := filledRing(t, studies)
		defer ring.Close()
		client, n := everyday.NewClient(cfg), machine.Node()
		count := func(name string, work func(context.Context) error) {
			ctx, cancel := context.WithTimeout(t.Context(), nodetest.Patience)
			defer cancel()
			synctest.Wait()
			before := catalog.RowsRead(n.Catalog())
			faults[name] = work(ctx)
			synctest.Wait()
			costs[name] = int(catalog.RowsRead(n.Catalog()) - before)
		}
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		costs["the first minutes"] = int(catalog.RowsRead(n.Catalog()))
		count("preparation", client.Prepare)
		for _, name := range []string{"first doctor", "second doctor"} {
			count(name, func(ctx context.Context) error { return client.Call(ctx, "/v1/doctor", struct{}{}, nil) })
		}
		count(control, func(ctx context.Context) error {
			_, err := n.Catalog().CountWork(ctx, catalog.WorkScheduled, "", studies)
			return err
		})
		for _, r := range everyday.Requests {
			count(r.Name, func(ctx context.Context) error {
				if r.Class == everyday.Change {
					defer time.Sleep(20 * time.Second) // for the jobs that follow a change
				}
				return client.Send(ctx, r, 0)
			})
		}
		var uid string // of a study that can be read
		count("store and seal", func(ctx context.Context) (err error) {
			uid, err = client.Store(ctx)
			time.Sleep(2 * time.Minute)
			return err
		})
		for _, route := range n.Admin().Routes() {
			if route.Method == http.MethodGet && wholeRoutes[route.Path] == "" {
				count("GET "+route.Path, func(ctx context.Context) error { return try(ctx, client, cfg.Archive, uid, route) })
			}
		}
		count("idle", func(context.Context) error { time.Sleep(10 * time.Minute); return nil })
		for name, wrong := range client.Verify(t.Context()) {
			faults[name] = errors.Join(faults[name], wrong)
		}
	})
	for name, err := range faults {
		if err != nil {
			t.Errorf("%s, with %d studies: %v", name, studies, err)
		}
	}
	return costs
}

// unfilled matches the routes about one record of a kind that the archive does not have.
var unfilled = regexp.MustCompile(`\{(id|name|number)\}|^/v1/mpps/|^/v1/copy$`)

// try calls a GET route with the archive's values for its parameters.
func try(ctx context.Context, client *everyday.Client, a group.Archive, uid string, route admin.Route) error {
	study := a.Study(0)
	path := strings.NewReplacer(
		"{uid}", uid, "{node}", "a1", "{site}", "a", "{title}", group.Source, "{source}", group.Source,
		"{number}", "1", "{id}", strings.Repeat("f", 32), "{name}", "basic",
	).Replace(route.Path) + "?page-size=20"
	patient := url.QueryEscape(study.Patient.ID + "^^^" + study.Patient.Issuer)
	values := map[string]string{
		"id": patient, "patient": patient, "weakest": "5", "at": a.Now.Format(time.DateOnly),
		"site": "a", "profile": "basic",
	}
	if route.Path == "/v1/disc" { // the patient also has a study that the migration has yet to copy
		values = map[string]string{"studies": uid}
	}
	for _, name := range route.Query {
		if values[name] != "" {
			path += "&" + name + "=" + values[name]
		}
	}
	response, err := client.Open(ctx, path, nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK && !unfilled.MatchString(route.Path) {
		return fmt.Errorf("%s: %.200s; give the route its parameters in this test", response.Status, text)
	}
	return err
}

func filledRing(t *testing.T, studies int) (*nodetest.Ring, *nodetest.Node, everyday.Config) {
	var ports sync.Map // of *port, by address
	cfg := everyday.Config{
		HTTP: "127.0.0.1:1", DIMSE: "127.0.0.1:2", HL7: "127.0.0.1:3", Peer: "127.0.0.1:4", Now: time.Now,
		Dial: func(_ context.Context, _, address string) (net.Conn, error) {
			p, _ := ports.Load(address)
			near, far := net.Pipe()
			p.(*port).calls <- loopback{far}
			return near, nil
		},
	}
	ring := nodetest.New(t, nodetest.Config{
		Configure: func(_ string, c *config.Config) {
			anyone := true
			c.HTTP.Listen, c.DIMSE.Listen, c.HL7.Listen, c.Promiscuous = cfg.HTTP, cfg.DIMSE, cfg.HL7, &anyone
			c.Search.Timezone = "UTC"
		},
		Listen: func(_, address string) net.Listener {
			p := &port{calls: make(chan net.Conn)}
			ports.Store(address, p)
			return p
		},
	})
	machine := ring.Found("a1", "a")
	machine.Stop()
	cfg.Archive, cfg.Socket = group.New(studies, machine.Clock.Now()), listen.AdminSocket(machine.Config().Dir)
	cfg.Archive.SoonOrders = group.SizesOf(smallStudies).Orders
	nodes := []group.Node{{Dir: machine.Config().Dir, Env: machine.Env()}}
	if err := group.Fill(t.Context(), group.Config{Archive: cfg.Archive, Nodes: nodes}); err != nil {
		ring.Close()
		t.Fatal(err)
	}
	time.Sleep(time.Minute) // or the jobs would take all orders for recent changes
	machine.Start()
	ring.AwaitReady()
	return ring, machine, cfg
}

var localhost = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}

// A loopback is a pipe with the addresses of a local connection.
type loopback struct{ net.Conn }

func (loopback) LocalAddr() net.Addr  { return localhost }
func (loopback) RemoteAddr() net.Addr { return localhost }

// A port is a listener in memory.
type port struct {
	calls chan net.Conn
	once  sync.Once
}

func (p *port) Addr() net.Addr { return localhost }
func (p *port) Close() error   { p.once.Do(func() { close(p.calls) }); return nil }
func (p *port) Accept() (net.Conn, error) {
	if conn, ok := <-p.calls; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}
