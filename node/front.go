package node

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/fhir"
	"osteon/erasure/place"
	"osteon/node/auth"
	"osteon/node/config"
	"osteon/node/health"
	"osteon/node/history"
	"osteon/node/internal/language"
	"osteon/node/listen"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// registryConfig picks the settings that say who may call.
func registryConfig(cfg config.Config, env config.Env, cat *catalog.Catalog) auth.RegistryConfig {
	return auth.RegistryConfig{
		Catalog: cat, AEs: cfg.AEs, Tokens: cfg.HTTP.Tokens, Promiscuous: cfg.AllowsUnknownAEs(), Trial: cfg.HTTP.Trial, LaxTitles: cfg.DIMSE.LaxTitles,
		Now: env.Now, Log: env.Log,
	}
}

// openAuth reads this node's DICOM certificate and the keys that verify users.
func (n *Node) openAuth() (err error) {
	if n.issued, n.renewal, err = openServiceCA(n.cfg, n.member); err != nil {
		return err
	}
	if t := n.cfg.DIMSE.TLS; t.Cert != "" {
		if n.dimseCert, err = n.issued.Open(t.Pair(), n.env); err != nil {
			return fmt.Errorf("dimse.tls: %w", err)
		}
	}
	logDamagedTrust(&n.cfg, n.env.Log)
	n.dialer = auth.NewDialer(n.registry, n.dimseCert, n.env.Dial)
	n.users, err = auth.NewUsers(n.registry, n.cfg.DIMSE.Users)
	return err
}

// openServers binds the node's ports and gives them their routes.
func (n *Node) openServers() (err error) {
	cfg := &n.cfg
	names, _ := cfg.Search.NameMatching() // Validate has looked
	hosts, _ := config.ParseHosts(cfg.Hosts...)
	n.languages = language.Load(cfg.Languages)
	for _, fault := range n.languages.Faults {
		n.env.Log.Warn("translations not used", "fault", fault)
	}
	n.transfer = newTransfer(n)
	n.registry.UseLinks(n.transfer.Links.Scope)
	n.servers, err = listen.Open(listen.Config{
		Dir: cfg.Dir, DIMSE: cfg.DIMSE, HTTP: cfg.HTTP, HL7: cfg.HL7, Codec: cfg.Codec, Proxies: cfg.Proxies, Issuer: cfg.Issuer,
		Names: names, StrictCalled: cfg.ChecksCalledTitle(),
		Archive: n.archive, Registry: n.registry, Users: n.users, People: n.people, Dialer: n.dialer, Certificate: n.dimseCert,
		Issued: n.issued, Hosts: hosts, Advertise: cfg.Link.Advertise, Languages: n.languages,
		Settled: n.member.CaughtUp, SpareDescriptors: n.member.Link().SpareLines,
		FHIR: fhir.New(fhirConfig(n)), Share: cfg.Share, Links: n.transfer.Links, Uploads: n.transfer.Uploads, Env: n.env,
		LinkAddress: func() string { address, _ := setting.LinkAddress.Get(n.member.Catalog()); return address },
		IsNodeHost: func(host string) bool {
			return slices.ContainsFunc(n.member.Topology().Nodes(), func(node catalog.Node) bool {
				own, _, _ := net.SplitHostPort(node.Address)
				return strings.EqualFold(own, host)
			})
		},
	})
	if err != nil {
		return err
	}
	n.openHospital()
	n.alerts = newAlerts(n)
	n.health = n.newReporter()
	n.history = history.New(history.Config{
		Member: n.member, Stats: n.archive.Stats(), Disks: n.archive.Store().Disks,
		Growth:   func(site place.SiteID) float64 { return n.assessor.Outlook().Growth[site] },
		HotBytes: func() int64 { return n.archive.Warmer().Status().Bytes },
	})
	n.servers.Handle(n.openAdmin())
	return nil
}

// registryJobs keep the ring's records of devices and tokens true.
func (n *Node) registryJobs() []cluster.Job {
	ring := n.archive.Ring()
	jobs := []cluster.Job{{Name: "correct the dates of tokens", Every: 10 * time.Minute, Step: func(ctx context.Context) error {
		if !ring.Leads() {
			return nil
		}
		return n.registry.SetBack(ctx, ring.Time, func(c ...catalog.Command) error { return n.member.Do(ctx, n.member.System(), c...) })
	}}}
	if slices.ContainsFunc(n.cfg.AEs, func(ae config.AE) bool { return ae.CharacterSet != "" }) {
		note := func(ctx context.Context) error { return n.registry.NoteCharsets(ctx, ring.Propose) }
		jobs = append(jobs, cluster.Job{Name: "note the character sets of listed AEs", First: time.Second, Every: time.Minute, Step: note})
	}
	return append(jobs, health.SlowChecks(ring, n.member.Catalog(), n.registry, n.env.Now)...)
}
