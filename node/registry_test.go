package node

import (
	"context"
	"errors"
	"iter"
	"net/netip"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomweb"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/workflow"
	"osteon/node/admin"
	"osteon/node/auth"
	"osteon/node/config"
	"osteon/raft/catalog"
)

// registryNode is a running node of its own ring and a client of its admin socket.
func registryNode(t *testing.T, change func(*config.Config)) (*running, *admin.Client) {
	t.Helper()
	cfg := testConfig(t, filepath.Join(t.TempDir(), "a1"))
	change(&cfg)
	if _, err := Init(t.Context(), cfg, config.Env{}, InitRequest{RingName: "test", NodeName: "a1", Site: "a"}); err != nil {
		t.Fatal(err)
	}
	n := startNode(t, cfg)
	await(t, "node ready", func() bool { return n.Ready() == nil })
	t.Cleanup(func() { n.end(t) })
	return n, admin.Dial(cfg.Dir)
}

// TestTheRegistryCountsAtOnce: what is registered, replaced and removed counts for the next call, without a restart; the ring's
// record wins over the configuration's.
// Behaviours 3, 4.
func TestTheRegistryCountsAtOnce(t *testing.T) {
	t.Parallel()
	no := false
	n, client := registryNode(t, func(c *config.Config) {
		c.Promiscuous, c.DIMSE.LaxTitles = &no, true
		c.AEs = []config.AE{{Title: "FILE"}, {Title: "BOTH", Address: "127.0.0.1:1"}}
	})
	ctx, cancel := context.WithTimeout(t.Context(), testPatience)
	defer cancel()
	near, far := netip.MustParseAddr("192.0.2.5"), netip.MustParseAddr("198.51.100.5")
	may := func(title string, act access.Action) bool {
		return n.registry.Allow(catalog.Principal{Kind: catalog.PrincipalAE, Name: title}, act)
	}
	if p := n.registry.Peer("CT1", near); p.Known || p.Elsewhere || may("CT1", access.Store) {
		t.Errorf("a stranger is %+v", p)
	}
	if !n.registry.Peer("FILE", far).Known || !may("FILE", access.Retrieve) {
		t.Error("an AE of the configuration is not known")
	}
	ct := config.AE{Title: "CT1", Address: "ct1:104", From: []string{"192.0.2.0/24"}, Services: []string{"store"}, Aliases: []string{"OLD"}, Issuer: "A"}
	if _, err := client.AddAE(ctx, admin.AEAdd{AE: ct}); err != nil {
		t.Fatal(err)
	}
	p := n.registry.Peer("CT1", near)
	if !p.Known || p.Issuer != "A" || !slices.Equal(p.Aliases, []string{"OLD"}) || !slices.Equal(n.registry.Addresses("CT1"), []string{"ct1:104"}) {
		t.Errorf("registered: %+v", p)
	}
	if p := n.registry.Peer("CT1", far); p.Known || !p.Elsewhere {
		t.Errorf("from elsewhere: %+v", p)
	}
	if p := n.registry.Peer("CT1", netip.Addr{}); p.Known {
		t.Errorf("from nowhere: %+v", p)
	}
	if !n.registry.Peer("ct1", near).Known {
		t.Error("titles are lax, and another case is a stranger")
	}
	if !may("CT1", access.Store) || may("CT1", access.Query) || may("CT1", access.Admin) {
		t.Error("not the services of the record")
	}
	if _, err := client.AddAE(ctx, admin.AEAdd{AE: config.AE{Title: "CT1"}}); !errors.Is(err, config.ErrUsage) {
		t.Errorf("registered twice: %v", err)
	}
	seesRejected := func(title string) bool {
		return n.registry.SeesRejected(catalog.Principal{Kind: catalog.PrincipalAE, Name: title})
	}
	if seesRejected("CT1") || seesRejected("FILE") {
		t.Error("the quality view was not asked for")
	}
	ct.From, ct.Services = nil, append(ct.Services, "quality")
	if _, err := client.AddAE(ctx, admin.AEAdd{AE: ct, Replace: true}); err != nil || !n.registry.Peer("CT1", far).Known || !seesRejected("CT1") {
		t.Errorf("replaced: %v", err)
	}
	if _, err := client.AddAE(ctx, admin.AEAdd{AE: config.AE{Title: "BOTH", Address: "both:104"}}); err != nil || !slices.Equal(n.registry.Addresses("BOTH"), []string{"both:104"}) {
		t.Errorf("the configuration's record counts before the ring's: %v", err)
	}
	var sources []string
	list, err := client.AEs(ctx)
	for _, ae := range list {
		source := ae.Title + " " + ae.Source
		if ae.Shadowed {
			source += " shadowed"
		}
		sources = append(sources, source)
	}
	if want := []string{"BOTH ring", "CT1 ring", "FILE file", "BOTH file shadowed"}; err != nil || !reflect.DeepEqual(sources, want) {
		t.Errorf("list %q, %v; want %q", sources, err, want)
	}
	for title, want := range map[string]error{"CT1": nil, "FILE": config.ErrUsage, "NOBODY": config.ErrNotFound} {
		if err := client.RemoveAE(ctx, title); !errors.Is(err, want) {
			t.Errorf("remove %s: %v, want %v", title, err, want)
		}
	}
	if n.registry.Peer("CT1", near).Known || may("CT1", access.Store) {
		t.Error("removed, and known still")
	}
}

// TestHTTPTokensOfTheRing: a token is good from when it is created until it expires or is revoked, for its role; only its hash is
// kept.
func TestHTTPTokensOfTheRing(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(c *config.Config) { c.HTTP.Tokens = []string{"0123456789abcdef"} })
	ctx, cancel := context.WithTimeout(t.Context(), testPatience)
	defer cancel()
	good := func(word string) bool {
		return slices.ContainsFunc(n.registry.Tokens(), func(k dicomweb.Token) bool { return k.Hash == dicomweb.NewToken("", word).Hash })
	}
	may := func(name string, act access.Action) bool {
		return n.registry.Allow(catalog.Principal{Kind: catalog.PrincipalToken, Name: name}, act)
	}
	short, err := client.CreateHTTPToken(ctx, admin.HTTPTokenRequest{Name: "short", Roles: []string{"read"}, Valid: config.Duration(time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	long, err := client.CreateHTTPToken(ctx, admin.HTTPTokenRequest{Name: "long", Roles: []string{"store", "admin"}})
	if err != nil {
		t.Fatal(err)
	}
	if !good(short.Token) || !good(long.Token) || !good("0123456789abcdef") || good("another") {
		t.Error("not the tokens that were created")
	}
	if !may("short", access.Query) || may("short", access.Store) || !may("long", access.Retrieve) || !may("config-0", access.Store) || may("nobody", access.Query) {
		t.Error("not what the roles say")
	}
	recorded, err := n.member.Catalog().Bearers(ctx)
	if want := dicomweb.NewToken("", long.Token).Hash; err != nil || len(recorded) != 2 || recorded[0].Hash != want || recorded[0].Roles != catalog.RoleStore|catalog.RoleAdmin {
		t.Errorf("recorded %+v, %v", recorded, err)
	}
	n.ahead.Add(int64(2 * time.Hour))
	if good(short.Token) || may("short", access.Query) || !good(long.Token) {
		t.Error("expiry does not count")
	}
	next, stop := iter.Pull2(n.archive.WorkitemEvents(ctx, catalog.Principal{Kind: catalog.PrincipalToken, Name: "long"}, "AE"))
	defer stop()
	plan := func() {
		t.Helper()
		set := new(dicom.Dataset)
		set.SetStrings(dicom.ScheduledProcedureStepStartDateTime, "20260301101500")
		set.SetStrings(dicom.InputReadinessState, "READY")
		set.SetStrings(dicom.ScheduledProcedureStepPriority, "HIGH")
		set.SetStrings(dicom.ProcedureStepLabel, "Segment")
		if _, err := n.archive.CreateWorkitem(ctx, n.socketCaller(), "", set); err != nil {
			t.Fatal(err)
		}
	}
	if err := n.archive.SubscribeWorkitems(ctx, n.socketCaller(), "AE", workflow.AllWorkitems, false, nil); err != nil {
		t.Fatal(err)
	}
	plan()
	if event, err, _ := next(); event == nil || err != nil {
		t.Errorf("a subscriber heard %v, %v", event, err)
	}
	if err := client.RevokeHTTPToken(ctx, "long"); err != nil || good(long.Token) || may("long", access.Query) {
		t.Errorf("revoked, and good still: %v", err)
	}
	plan()
	if event, err, _ := next(); event != nil || !errors.Is(err, status.ErrDenied) {
		t.Errorf("a subscriber whose token was revoked heard %v, %v", event, err)
	}
	if err := client.RevokeHTTPToken(ctx, "long"); !errors.Is(err, config.ErrNotFound) {
		t.Errorf("revoked twice: %v", err)
	}
}

func TestAnAEThatLeavesTheFileKeepsItsCharacterSet(t *testing.T) {
	t.Parallel()
	n, _ := registryNode(t, func(c *config.Config) { c.AEs = []config.AE{{Title: "OLD", CharacterSet: "ISO_IR 144"}} })
	without := n.cfg
	without.AEs = nil
	await(t, "the character set is known without the AE", func() bool {
		r := auth.NewRegistry(registryConfig(without, n.env, n.Catalog()))
		return access.Directory{AE: r.AE, Former: r.FormerCharsets}.Charset(&catalog.Instance{CallingAE: "OLD", ReceivedAt: time.Now()}) == "ISO_IR 144"
	})
}
