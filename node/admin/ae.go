package admin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/audit/recorder"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/peer/webclient"
	"osteon/dicomsvc/refusal"
	"osteon/node/auth"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/node/typed"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// AETest is what `ae test` prints.
type AETest struct {
	Title   string `json:"title"`
	Address string `json:"address"`
	OK      bool   `json:"ok"`
	// Step is the one that failed: registry, connect, associate, echo, release or search; empty when all is well.
	Step string `json:"step,omitempty"`
	Why  string `json:"why,omitempty"`
	Do   string `json:"do,omitempty"`
	MS   int64  `json:"ms"`
}

// aeAPI serves the registry of AEs and of the CAs that prove them.
type aeAPI struct {
	web      *webclient.Pool
	member   *member.Member
	registry *auth.Registry
	dialer   *auth.Dialer
	refusals *refusal.Log
	trail    *audit.Store
	recorder *recorder.Recorder
	title    string
	now      func() time.Time
	log      *slog.Logger
}

// heardWithin keeps a stalled audit log from holding up the list of AEs.
const heardWithin = 5 * time.Second

func (h *aeAPI) list(c call) ([]ListedAE, error) {
	list := h.aes(c)
	ctx, cancel := context.WithTimeout(c.ctx, heardWithin)
	defer cancel()
	for i := 0; i < len(list) && ctx.Err() == nil; i++ {
		list[i].LastHeard = h.lastHeard(ctx, list[i].Title)
	}
	return list, nil
}

func (h *aeAPI) show(c call) (ListedAE, error) {
	ae, err := h.showAE(c, c.path("title"))
	if err == nil {
		ae.LastHeard = h.lastHeard(c.ctx, ae.Title)
	}
	return ae, err
}

// ListedAE is an AE and where it is recorded.
type ListedAE struct {
	config.AE
	DICOMweb *DICOMweb `json:"dicomweb,omitempty"`
	// Source is ring, for the registry that all nodes share, or file, for the configuration of this node.
	Source string `json:"source"`
	// Shadowed: the ring has a record of this title, which counts instead.
	Shadowed bool `json:"shadowed,omitempty"`
	// LastHeard is the time of its last call to any node, by the audit log.
	LastHeard time.Time `json:"last_heard,omitzero"`
}

// The sources of AEs.
const (
	SourceRing = "ring"
	SourceFile = "file"
)

// aes lists the AEs that this node knows, the ring's first.
func (h *aeAPI) aes(c call) []ListedAE {
	list, seen := []ListedAE{}, map[string]bool{}
	for _, ae := range h.registry.Entries() {
		l := ListedAE{AE: config.AEFromRecord(ae.AE), Source: SourceRing, Shadowed: seen[ae.Title]}
		l.Views = c.shownViews(l.Views)
		if seen[ae.Title] = true; ae.FromFile {
			l.Source = SourceFile
		} else {
			l.DICOMweb = h.shownWeb(ae.Title)
		}
		list = append(list, l)
	}
	return list
}

// showAE returns the record of a title that counts.
func (h *aeAPI) showAE(c call, title string) (ListedAE, error) {
	for _, ae := range h.aes(c) {
		if ae.Title == title {
			return ae, nil
		}
	}
	return ListedAE{}, fmt.Errorf("%w: no AE is registered as %.20q; see osteon ae list", config.ErrNotFound, title)
}

// AEAdd is what `ae add` asks for.
type AEAdd struct {
	config.AE
	// DICOMweb is set if the AE is searched and fetched from over DICOMweb.
	DICOMweb *DICOMweb `json:"dicomweb,omitempty"`
	// Replace takes the place of a record of the same title.
	Replace bool `json:"replace"`
}

func (h *aeAPI) add(c call, req AEAdd) (ListedAE, error) {
	if err := typed.CleanViews(req.Views); err != nil {
		return ListedAE{}, fmt.Errorf("%w: views: %w", config.ErrUsage, err)
	}
	req.webDefaults()
	return h.put(c, req)
}

// put checks an AE and records it.
func (h *aeAPI) put(c call, req AEAdd) (ListedAE, error) {
	if len(req.Services) == 0 { // a device reads the archive only if it was given that right
		req.Services = config.ServiceNames(catalog.AllServices &^ (catalog.ServiceQuery | catalog.ServiceRetrieve))
	}
	record, err := req.Record()
	if err != nil {
		return ListedAE{}, fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	if err := h.member.CatchUp(c.ctx); err != nil {
		return ListedAE{}, err
	}
	if err := h.knownCAs(record); err != nil {
		return ListedAE{}, err
	}
	known, err := h.showAE(c, req.Title)
	if err == nil && known.Source == SourceRing && !req.Replace {
		return ListedAE{}, fmt.Errorf("%w: the AE %s is registered already; change it with osteon ae set %s", config.ErrUsage, req.Title, req.Title)
	}
	web, err := h.webCommands(record.Title, req.DICOMweb)
	if err != nil {
		return ListedAE{}, err
	}
	if err := h.member.Do(c.ctx, c.by, append(web, catalog.PutAE{AE: record})...); err != nil {
		return ListedAE{}, fmt.Errorf("register the AE: %w", err)
	}
	h.log.Info("AE registered", "title", record.Title, "addresses", record.Addresses, "from", record.From, "services", config.ServiceNames(record.Services))
	return h.showAE(c, req.Title)
}

// remove removes a record of the ring.
func (h *aeAPI) remove(c call) (none, error) {
	title := c.path("title")
	if err := h.member.CatchUp(c.ctx); err != nil {
		return none{}, err
	}
	known, err := h.showAE(c, title)
	switch {
	case err != nil:
		return none{}, err
	case known.Source == SourceFile:
		return none{}, fmt.Errorf("%w: the AE %s is listed under aes: in this node's configuration; remove it there and restart the node", config.ErrUsage, title)
	}
	web, err := h.webCommands(title, nil)
	if err != nil {
		return none{}, err
	}
	for _, mark := range []setting.Key[bool]{setting.BulkAEs.Key(title), setting.Archives.Key(title)} {
		if isSet, _ := mark.Get(h.member.Catalog()); isSet { // most have no mark
			web = append(web, mark.Remove())
		}
	}
	if known.CharacterSet != "" {
		key := setting.FormerCharsets.Key(title)
		former, _ := key.Get(h.member.Catalog()) // most titles have none
		web = append(web, key.Put(append(former, setting.FormerCharset{Charset: known.CharacterSet, Until: h.now().UTC()})))
	}
	if err := h.member.Do(c.ctx, c.by, append(web, catalog.RemoveAE{Title: title})...); err != nil {
		return none{}, fmt.Errorf("remove the AE: %w", err)
	}
	h.log.Info("AE removed", "title", title)
	return none{}, nil
}

// test calls an AE with C-ECHO, at each of its addresses until one answers, and says at which step that fails.
func (h *aeAPI) test(c call) (AETest, error) {
	title := c.path("title")
	if server, err := setting.WebPeers.Key(title).Get(h.member.Catalog()); err == nil {
		return h.testWeb(c.ctx, title, server), nil
	}
	t := AETest{Title: title}
	addresses := h.registry.Addresses(title)
	if len(addresses) == 0 {
		addresses = []string{""}
	}
	began := h.now()
	var err error
	for _, t.Address = range addresses {
		if t.Step, err = h.echo(c.ctx, title, t.Address); err == nil {
			break
		}
	}
	if err != nil {
		t.Why, t.Do = err.Error(), aeRemedies[t.Step]
	} else {
		t.OK = true
	}
	t.MS = h.now().Sub(began).Milliseconds()
	if errors.Is(err, auth.ErrHandshake) {
		h.explainHandshake(c.ctx, &t)
	}
	return t, nil
}

// explainHandshake finds out whether the ciphers are why TLS failed, and gives the remedy.
func (h *aeAPI) explainHandshake(ctx context.Context, t *AETest) {
	ctx, cancel := context.WithTimeout(ctx, aeTestPatience)
	defer cancel()
	ae, _ := h.registry.AE(t.Title)
	switch set, agreed := h.dialer.ProbeCiphers(ctx, t.Address); {
	case !agreed:
		t.Do = "check that the AE speaks TLS at this port, and offers AES with RSA or ECDHE key exchange"
	case set > ae.TLS.Ciphers:
		name := config.CiphersName(set)
		t.Why = fmt.Sprintf("the AE offers only %s ciphers, which its record does not allow (%s)", name, t.Why)
		t.Do = fmt.Sprintf("turn on modern TLS at the AE, or allow its ciphers: osteon ae set %s --tls-ciphers %s", t.Title, name)
	default:
		t.Do = "check that the AE's record names its certificate or CA, and that the AE trusts dimse.tls.cert of this node"
	}
}

// aeRemedies is what to do when a step of a test fails.
var aeRemedies = map[string]string{
	"registry":  "register the AE with its address: osteon ae add TITLE --address HOST:PORT",
	"connect":   "check that the AE is up, that its address is right, and that no firewall blocks it",
	"associate": "register this node's title and address at the AE, and check the AE's own title",
	"echo":      "see the log of the AE",
	"release":   "see the log of the AE",
}

// echo runs the steps of a C-ECHO and returns the one that failed.
func (h *aeAPI) echo(ctx context.Context, title, address string) (step string, err error) {
	if address == "" {
		return "registry", errors.New("no AE of this title with an address is registered")
	}
	ctx, cancel := context.WithTimeout(ctx, 2*aeTestPatience)
	defer cancel()
	connecting, stop := context.WithTimeout(ctx, aeTestPatience)
	defer stop()
	conn, err := h.dialer.Dial(connecting, title, address)
	if err != nil {
		return "connect", err
	}
	client, err := dimse.Dial(ctx, conn, dimse.ClientConfig{Association: dul.RequestorConfig{
		CallingAE: h.title, CalledAE: title,
		Contexts: []dul.ProposedContext{{ID: 1, AbstractSyntax: dimse.VerificationClass, TransferSyntaxes: []string{dimse.ImplicitLittleEndian}}},
		Timers:   dul.Timers{ARTIM: aeTestPatience, Idle: aeTestPatience, Linger: time.Second},
	}})
	if err != nil {
		return "associate", err
	}
	defer client.Close()
	if err := client.Echo(ctx); err != nil {
		return "echo", err
	}
	if err := client.Release(ctx); err != nil {
		return "release", err
	}
	return "", nil
}
