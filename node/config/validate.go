package config

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"osteon/raft/catalog"
	"osteon/raft/link"
)

// hostExample stands in the configuration of the package until an admin has named his machine.
const hostExample = "HOST.hospital.example"

// Validate reports every fault of a filled Config at once, each with the setting's name and what it takes.
func (c *Config) Validate() error {
	var faults []error
	fault := func(setting, format string, args ...any) {
		faults = append(faults, fmt.Errorf("%s: %s", setting, fmt.Sprintf(format, args...)))
	}
	if c.Dir == "" {
		fault("dir", "is required: the directory that holds everything the node keeps")
	}
	for _, s := range []struct {
		setting, address string
		mayBeOff         bool
	}{
		{"dimse.listen", c.DIMSE.Listen, true}, {"http.listen", c.HTTP.Listen, true},
		{"dimse.tls.listen", c.DIMSE.TLS.Listen, true}, {"dimse.tls.legacy", c.DIMSE.TLS.Legacy, true},
		{"dimse.tls.obsolete", c.DIMSE.TLS.Obsolete, true},
		{"hl7.listen", c.HL7.Listen, true}, {"hl7.tls.listen", c.HL7.TLS.Listen, true},
		{"share.listen", c.Share.Listen, true},
		{"link.listen", c.Link.Listen, false}, {"link.advertise", c.Link.Advertise, false},
	} {
		if s.mayBeOff && s.address == Off {
			continue
		}
		if _, port, err := net.SplitHostPort(s.address); err != nil {
			fault(s.setting, "%q is not host:port", s.address)
		} else if _, err := net.LookupPort("tcp", port); err != nil {
			fault(s.setting, "%q has an invalid port: use a number up to 65535", s.address)
		}
	}
	if host, _, err := net.SplitHostPort(c.Link.Advertise); err == nil && (host == "" || host == hostExample || net.ParseIP(host).IsUnspecified()) {
		fault("link.advertise", "%s is not an address that other nodes can reach: name this machine's host:port", c.Link.Advertise)
	}
	if _, err := c.PublicHosts(); err != nil && (len(c.Hosts) > 0 || c.UsesRingCertificate()) {
		fault("hosts", "%v", err)
	}
	if _, err := ParseCovers(c.CA.Covers...); err != nil {
		fault("ca.covers", "%v", err)
	}
	c.HL7.validate(fault)
	c.Share.validate(fault)
	validateTokenCommands(c.TokenCommands, fault)
	c.RootKey.Source().validate("root_key", fault)
	c.RootKey.Previous.validate("root_key.previous", fault)
	if _, err := link.ParseBulk(c.Link.Bulk); err != nil {
		fault("link.bulk", "%v", err)
	}
	if err := checkTitle(c.DIMSE.AET); err != nil {
		fault("dimse.aet", "%v", err)
	}
	if c.HTTP.Listen != Off && !IsLoopback(c.HTTP.Listen) && c.HTTP.TLSCert == "" {
		fault("http.listen", "%s is not loopback: set http.tls_cert and http.tls_key, or listen on 127.0.0.1", c.HTTP.Listen)
	}
	for i, o := range c.HTTP.Origins {
		switch u, err := url.Parse(o); {
		case o == "*" && !c.RequiresToken():
			fault(fmt.Sprintf("http.origins[%d]", i), "lets every web page read the archive through a browser on this machine: set http.auth, or name the origins")
		case o != "*" && (err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || o != strings.ToLower(u.Scheme+"://"+u.Host)):
			fault(fmt.Sprintf("http.origins[%d]", i), "%q is not an origin: want https://host or https://host:port, in lower case and without a slash at the end", o)
		}
	}
	for i, p := range c.Proxies {
		if _, err := ParsePrefix(p); err != nil {
			fault(fmt.Sprintf("proxies[%d]", i), "%v", err)
		}
	}
	for _, f := range c.DIMSE.TLS.faults() {
		fault(f[0], "%s", f[1])
	}
	for _, f := range c.DIMSE.Users.faults() {
		fault(f[0], "%s", f[1])
	}
	for _, f := range c.Audit.faults() {
		fault(f[0], "%s", f[1])
	}
	for i, t := range c.HTTP.Tokens {
		if len(t) < 16 {
			fault(fmt.Sprintf("http.tokens[%d]", i), "is shorter than 16 characters")
		}
	}
	if isHalfPair(c.HTTP.TLSCert, c.HTTP.TLSKey) {
		fault("http.tls_cert", "and http.tls_key must be set together"+nameItTwice)
	}
	if c.Ack.Degraded != "local" && c.Ack.Degraded != "refuse" {
		fault("ack.degraded", "%q is neither local nor refuse", c.Ack.Degraded)
	}
	if c.Ack.Policy != "journalled" && c.Ack.Policy != "catalogued" {
		fault("ack.policy", "%q is neither journalled nor catalogued", c.Ack.Policy)
	}
	if c.Survive != "" && !c.Survive.Valid() {
		fault("survive", "%q is not one of node, site, site+node, two-sites", c.Survive)
	}
	if c.Commit.Floor != "" && !c.Commit.Floor.Valid() {
		fault("commit.floor", "%q is not one of none, node, site, site+node, two-sites", c.Commit.Floor)
	}
	for _, s := range []struct {
		setting string
		d       Duration
	}{{"ack.wait", c.Ack.Wait}, {"seal.quiet", c.Seal.Quiet}, {"seal.old", c.Seal.Old}, {"seal.anew", c.Seal.Anew}, {"repair.grace", c.Repair.Grace}, {"codec.timeout", c.Codec.Timeout},
		{"scrub.every", c.Scrub.Every}, {"quarantine.keep", c.Quarantine.Keep}, {"drill.every", c.Drill.Interval()}, {"copy.keep", c.Copy.Keep}, {"journal.hot_age", c.Journal.HotAge}} {
		if s.d < 0 {
			fault(s.setting, "%s is negative", time.Duration(s.d))
		}
	}
	for _, s := range []struct {
		setting string
		n       int64
	}{
		{"seal.bytes", c.Seal.Bytes}, {"repair.rate", c.Repair.Rate}, {"scrub.rate", c.Scrub.Rate}, {"journal.segment_bytes", c.Journal.SegmentBytes},
		{"journal.hot_bytes", c.Journal.HotBytes}, {"dimse.associations_max", int64(c.DIMSE.AssociationsMax)},
		{"dimse.associations_per_ae", int64(c.DIMSE.AssociationsPerAE)}, {"dimse.associations_per_host", int64(c.DIMSE.AssociationsPerHost)},
		{"dimse.operations_max", int64(c.DIMSE.OperationsMax)},
		{"http.connections_max", int64(c.HTTP.ConnectionsMax)}, {"http.connections_per_host", int64(c.HTTP.ConnectionsPerHost)},
		{"codec.workers", int64(c.Codec.Workers)}, {"drill.studies", int64(c.Drill.Studies)},
		{"copy.rate", c.Copy.Rate}, {"journal.hot_instances", int64(c.Journal.HotInstances)},
	} {
		if s.n < 0 {
			fault(s.setting, "%d is negative", s.n)
		}
	}
	if n := c.Catalog.CacheBytes; n != 0 && n < catalog.CacheBytesMin {
		fault("catalog.cache_bytes", "%d is below the minimum of %d; writes can use up to half of it", n, catalog.CacheBytesMin)
	}
	if _, err := c.Search.NameMatching(); err != nil {
		fault("search.names", "%v", err)
	}
	if _, err := LoadZone(c.Search.Timezone); err != nil {
		fault("search.timezone", "%v", err)
	}
	if p := c.Codec.Path; p != "" && p != Off && !filepath.IsAbs(p) {
		fault("codec.path", "%q is neither off nor an absolute path", p)
	}
	if _, err := severity(c.Log.Level); err != nil {
		fault("log.level", "%v", err)
	}
	if err := checkIssuer(c.Issuer); err != nil {
		fault("issuer", "%v", err)
	}
	titles := map[string]bool{}
	for i, ae := range c.AEs {
		setting := fmt.Sprintf("aes[%d]", i)
		if _, err := ae.Record(); err != nil {
			for line := range strings.Lines(err.Error()) {
				faults = append(faults, fmt.Errorf("%s.%s", setting, strings.TrimSuffix(line, "\n")))
			}
		}
		if titles[ae.Title] {
			fault(setting+".title", "%q is named twice", ae.Title)
		}
		titles[ae.Title] = true
	}
	for _, l := range c.DIMSE.Ports() {
		if c.Promiscuous != nil && *c.Promiscuous && !IsLoopback(l.Address) {
			fault("promiscuous", "is on while %s is %s: register the AEs, or listen on 127.0.0.1", l.Setting, l.Address)
		}
	}
	if c.Promiscuous != nil && *c.Promiscuous && len(c.Proxies) > 0 {
		fault("promiscuous", "is on although proxies forward remote callers: turn it off, and register the AEs")
	}
	return errors.Join(faults...)
}

// IsLoopback reports whether a listen address is reachable from this machine only.
func IsLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	if host == "localhost" {
		return true
	}
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback()
}
