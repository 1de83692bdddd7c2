package node

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"osteon/dicomsvc/parse"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/link"
)

// Config is everything that an admin may set of one node. The zero value works once Dir is set: every
// listener on loopback at its standard port.
type Config struct {
	// Dir holds everything that the node keeps. Required.
	Dir string `yaml:"dir" json:"dir"`

	DIMSE   DIMSEConfig   `yaml:"dimse" json:"dimse"`
	HTTP    HTTPConfig    `yaml:"http" json:"http"`
	Link    LinkConfig    `yaml:"link" json:"link"`
	Ack     AckConfig     `yaml:"ack" json:"ack"`
	Seal    SealConfig    `yaml:"seal" json:"seal"`
	Commit  CommitConfig  `yaml:"commit" json:"commit"`
	Repair  RepairConfig  `yaml:"repair" json:"repair"`
	Journal JournalConfig `yaml:"journal" json:"journal"`
	Catalog CatalogConfig `yaml:"catalog" json:"catalog"`
	Search  SearchConfig  `yaml:"search" json:"search"`
	Log     LogConfig     `yaml:"log" json:"log"`
	Codec   CodecConfig   `yaml:"codec" json:"codec"`
	Scrub   ScrubConfig   `yaml:"scrub" json:"scrub"`

	Quarantine QuarantineConfig `yaml:"quarantine" json:"quarantine"`
	Drill      DrillConfig      `yaml:"drill" json:"drill"`
	Copy       CopyConfig       `yaml:"copy" json:"copy"`

	// Survive is what new packs shall survive: node, site, site+node, two-sites; empty: the strongest of
	// site+node, site and node that the ring can meet.
	Survive place.Survive `yaml:"survive" json:"survive"`
	// Issuer is the issuer of the patient IDs in objects that this node receives without one (0010,0021), unless their AE has its own. Set it
	// alike at all nodes of a site. Default: none.
	Issuer string `yaml:"issuer" json:"issuer,omitempty"`
	// AEs are AEs that this node knows besides those of osteon ae.
	AEs []AE `yaml:"aes" json:"aes"`
	// Promiscuous lets AEs call that nobody registered. Only while DIMSE listens on loopback, where it is the default.
	Promiscuous *bool `yaml:"promiscuous" json:"promiscuous"`
	// Proxies are the addresses and networks of load balancers that hold the ring's virtual address: what comes from there over DIMSE or HTTP has to
	// begin with a header of the PROXY protocol, version 2, and counts as coming from where that says. Default: none.
	Proxies []string `yaml:"proxies" json:"proxies,omitempty"`
}

// DIMSEConfig is the DICOM listener.
type DIMSEConfig struct {
	// Listen is host:port. Default 127.0.0.1:11112; "off" turns it off.
	Listen string `yaml:"listen" json:"listen"`
	// AET is this node's AE title. Default OSTEON.
	AET string `yaml:"aet" json:"aet"`
	// AssociationsMax bounds the associations open at once. Default 200.
	AssociationsMax int `yaml:"associations_max" json:"associations_max"`
	// AssociationsPerAE bounds those of one calling title. Default 64.
	AssociationsPerAE int `yaml:"associations_per_ae" json:"associations_per_ae"`
	// AssociationsPerHost bounds those of one address whose callers are not registered. Default 128.
	AssociationsPerHost int `yaml:"associations_per_host" json:"associations_per_host"`
	// OperationsMax is the asynchronous operations window agreed to where a caller negotiates one: how many stores and
	// queries of an association are under way at once, 64 at most. 1 turns it off. Default 8.
	OperationsMax int `yaml:"operations_max" json:"operations_max"`
	// StrictCalled rejects associations that call another title than AET. Default true.
	StrictCalled *bool `yaml:"strict_called" json:"strict_called"`
	// LaxTitles compares AE titles, called and calling, regardless of case. Default false: case is significant.
	LaxTitles bool `yaml:"lax_titles" json:"lax_titles"`
	// Relational answers queries and retrievals that lack the unique keys of upper levels although the caller
	// did not negotiate it; some callers expect that. Default false.
	Relational bool `yaml:"relational" json:"relational"`
	// TLS is DICOM over TLS, at ports of its own.
	TLS DIMSETLSConfig `yaml:"tls" json:"tls"`
	// Users says how users are checked in whose name AEs call.
	Users UserIdentityConfig `yaml:"users" json:"users"`
}

// HTTPConfig is the DICOMweb and health listener.
type HTTPConfig struct {
	// Listen is host:port. Default 127.0.0.1:8104; "off" turns it off. Anything but loopback needs TLSCert and Auth.
	Listen string `yaml:"listen" json:"listen"`
	// Auth lets in only who shows a bearer token. Default: on, but on loopback only where Tokens are.
	Auth *bool `yaml:"auth" json:"auth"`
	// AuthForNewNode makes Init and Join record in the new node's directory that Auth defaults to
	// true. It does not affect an existing node. The container image sets it.
	AuthForNewNode bool `yaml:"-" json:"-"`
	// Trial marks a node of osteon dev or osteon demo. Such a node does not warn that it needs no token.
	Trial bool `yaml:"-" json:"-"`
	// Tokens are bearer tokens of this node, each good for everything, beside those of osteon token.
	Tokens []string `yaml:"tokens" json:"-"`
	// PublicRoot is the URL under which clients reach /dicom-web, for the links in answers. Default: what
	// the request says.
	PublicRoot string `yaml:"public_root" json:"public_root"`
	// Origins are the web origins whose pages may use DICOMweb here from a browser (CORS), such as https://viewer.hospital.example; "*" is any, where
	// callers need a token. Default: none.
	Origins []string `yaml:"origins" json:"origins,omitempty"`
	// TLSCert and TLSKey are PEM files; both or none.
	TLSCert string `yaml:"tls_cert" json:"tls_cert"`
	TLSKey  string `yaml:"tls_key" json:"tls_key"`
	// HTTP3 is served besides HTTP/1.1 and HTTP/2 where TLS is, at the UDP port of the same number. Default true.
	HTTP3 *bool `yaml:"http3" json:"http3"`
	// ConnectionsMax bounds the connections open at once. Default 1024.
	ConnectionsMax int `yaml:"connections_max" json:"connections_max"`
	// ConnectionsPerHost bounds those of one address. Default 256.
	ConnectionsPerHost int `yaml:"connections_per_host" json:"connections_per_host"`
}

// LinkConfig is the mesh between nodes.
type LinkConfig struct {
	// Listen is host:port over UDP, and over TCP unless Bulk is quic. Default 127.0.0.1:7400.
	Listen string `yaml:"listen" json:"listen"`
	// Advertise is host:port where other nodes find this one. Default: Listen.
	Advertise string `yaml:"advertise" json:"advertise"`
	// Bulk is how objects and shards travel: tcp, which costs a third of the processor time, quic (one UDP port and nothing
	// else), or auto: tcp where the other node's answers, else quic. Default auto.
	Bulk string `yaml:"bulk" json:"bulk"`
}

// AckConfig is the acknowledgement rule (design P1).
type AckConfig struct {
	// Wait bounds the wait for another site. Default 2s.
	Wait Duration `yaml:"wait" json:"wait"`
	// Degraded is local (two copies here, spooled) or refuse. Default local.
	Degraded string `yaml:"degraded" json:"degraded"`
	// Single acknowledges one copy when no other node answers. Default false.
	Single bool `yaml:"single" json:"single"`
	// Policy is journalled or catalogued (wait until the catalog has it too). Default journalled.
	Policy string `yaml:"policy" json:"policy"`
}

// SealConfig says when studies are sealed.
type SealConfig struct {
	// Quiet is how long nothing arrived for the study. Default 60s.
	Quiet Duration `yaml:"quiet" json:"quiet"`
	// Old is how long an instance may wait although more arrive. Default 10m.
	Old Duration `yaml:"old" json:"old"`
	// Bytes is how much a study may hold unsealed. Default 1 GiB.
	Bytes int64 `yaml:"bytes" json:"bytes"`
	// Anew is how long no node must have come or gone before packs are sealed anew, where that makes them safer or smaller. Default 5m.
	Anew Duration `yaml:"anew" json:"anew"`
}

// CommitConfig is when Storage Commitment succeeds.
type CommitConfig struct {
	// Floor is what an instance's pack has to survive, on the nodes that are up, before it is committed: none, node, site,
	// site+node or two-sites. Default: site where the ring has several, else node, else none. Set it alike at all nodes.
	Floor place.Survive `yaml:"floor" json:"floor"`
}

// RepairConfig says when and how fast the shards of lost nodes are made again elsewhere.
type RepairConfig struct {
	// Rate bounds the bytes of shards that this node makes a second; four times that where two more losses would lose data, no bound
	// where one would. Default 16 MiB.
	Rate int64 `yaml:"rate" json:"rate"`
	// Grace is how long a node may be away before that, while what it holds is safe without it. Set it alike at all nodes. Default 10m.
	Grace Duration `yaml:"grace" json:"grace"`
}

// JournalConfig sizes the journal.
type JournalConfig struct {
	// SegmentBytes is the size of one segment file, unless it has some 16,000 objects before. Default 256 MiB.
	SegmentBytes int64 `yaml:"segment_bytes" json:"segment_bytes"`
	// HotBytes is how much is kept of what is sealed, to be read here without other nodes. Default: a fifth of the disk. Less is kept where less than a tenth
	// of the disk is free.
	HotBytes int64 `yaml:"hot_bytes" json:"hot_bytes"`
	// HotInstances bounds it too: each takes some 80 bytes of memory. Default 200000.
	HotInstances int `yaml:"hot_instances" json:"hot_instances"`
	// HotAge is when it goes although there is room: so long after it was stored here or read. Default 2160h, 90 days.
	HotAge Duration `yaml:"hot_age" json:"hot_age"`
}

// CatalogConfig sizes what the catalog keeps in memory.
type CatalogConfig struct {
	// CacheBytes is how much of its files is kept decrypted. A catalog takes some 100 bytes an instance, and stores slow down once it is many times this size.
	// Default 48 MiB, at least 32 MiB.
	CacheBytes int64 `yaml:"cache_bytes" json:"cache_bytes"`
}

// LogConfig is where and what the node logs.
type LogConfig struct {
	// Level is debug, info, warn or error. Default info.
	Level string `yaml:"level" json:"level"`
}

// Duration is a time.Duration written as 90s, 10m or 30d.
type Duration time.Duration

// UnmarshalYAML is UnmarshalText for a configuration file: its error has the line and lets the decoder go on
// to further faults.
func (d *Duration) UnmarshalYAML(value *yaml.Node) error {
	if err := d.UnmarshalText([]byte(value.Value)); err != nil || value.Kind != yaml.ScalarNode {
		return &yaml.TypeError{Errors: []string{fmt.Sprintf("line %d: %.40q is no duration: want 90s, 10m or 30d", value.Line, value.Value)}}
	}
	return nil
}

// UnmarshalText reads the forms of parse.Duration, which include those of time.ParseDuration.
func (d *Duration) UnmarshalText(text []byte) error {
	v, err := parse.Duration(string(text))
	if err != nil {
		return fmt.Errorf("parse duration: %w", err)
	}
	*d = Duration(v)
	return nil
}

// MarshalText writes the form of time.Duration.String.
func (d Duration) MarshalText() ([]byte, error) { return []byte(time.Duration(d).String()), nil }

// Off turns a listener off.
const Off = "off"

// Fill sets every value that is not set to its default.
func (c *Config) Fill() {
	setString(&c.DIMSE.Listen, "127.0.0.1:11112")
	setString(&c.DIMSE.AET, "OSTEON")
	setString(&c.HTTP.Listen, "127.0.0.1:8104")
	setString(&c.Link.Listen, "127.0.0.1:7400")
	setString(&c.Link.Advertise, c.Link.Listen)
	setString(&c.Link.Bulk, link.BulkAuto.String())
	setString(&c.Ack.Degraded, "local")
	setString(&c.Ack.Policy, "journalled")
	setString(&c.Log.Level, "info")
	setString(&c.Search.Names, "prefix+sound")
	c.DIMSE.TLS.fill()
	c.Drill.fill()
	setDuration(&c.Ack.Wait, 2*time.Second)
	setDuration(&c.Seal.Quiet, 60*time.Second)
	setDuration(&c.Seal.Old, 10*time.Minute)
	setDuration(&c.Seal.Anew, 5*time.Minute)
	setDuration(&c.Scrub.Every, 30*24*time.Hour)
	setDuration(&c.Quarantine.Keep, 30*24*time.Hour)
	if c.Scrub.Rate == 0 {
		c.Scrub.Rate = 64 << 20
	}
	if c.Seal.Bytes == 0 {
		c.Seal.Bytes = 1 << 30
	}
	if c.Repair.Rate == 0 {
		c.Repair.Rate = 16 << 20
	}
	setDuration(&c.Repair.Grace, 10*time.Minute)
	c.Copy.fill()
	setInt(&c.DIMSE.AssociationsMax, 200)
	setInt(&c.DIMSE.AssociationsPerAE, 64)
	setInt(&c.DIMSE.AssociationsPerHost, 128)
	setInt(&c.DIMSE.OperationsMax, 8)
	setInt(&c.HTTP.ConnectionsMax, 1024)
	setInt(&c.HTTP.ConnectionsPerHost, 256)
}

func setString(s *string, value string) {
	if *s == "" {
		*s = value
	}
}

func setInt(n *int, value int) {
	if *n == 0 {
		*n = value
	}
}

func setDuration(d *Duration, value time.Duration) {
	if *d == 0 {
		*d = Duration(value)
	}
}

// strictCalled returns the switch with its default.
func (c *Config) strictCalled() bool { return c.DIMSE.StrictCalled == nil || *c.DIMSE.StrictCalled }

// promiscuous returns the switch with its default: on while DIMSE listens on loopback only.
func (c *Config) promiscuous() bool {
	if c.Promiscuous != nil {
		return *c.Promiscuous
	}
	return len(c.Proxies) == 0 && !slices.ContainsFunc(c.DIMSE.listens(), func(l listening) bool { return !loopback(l.address) })
}

// httpAuth returns the switch with its default: on, but on loopback only where the configuration has tokens or somebody
// in front lets callers from elsewhere in.
func (c *Config) httpAuth() bool {
	if c.HTTP.Auth != nil {
		return *c.HTTP.Auth
	}
	return !loopback(c.HTTP.Listen) || len(c.HTTP.Tokens) > 0 || len(c.Proxies) > 0 || c.HTTP.PublicRoot != ""
}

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
		{"link.listen", c.Link.Listen, false}, {"link.advertise", c.Link.Advertise, false},
	} {
		if s.mayBeOff && s.address == Off {
			continue
		}
		if _, port, err := net.SplitHostPort(s.address); err != nil {
			fault(s.setting, "%q is not host:port", s.address)
		} else if _, err := net.LookupPort("tcp", port); err != nil {
			fault(s.setting, "%q has no port that there is: want up to 65535", s.address)
		}
	}
	if host, _, err := net.SplitHostPort(c.Link.Advertise); err == nil && (host == "" || host == hostExample || net.ParseIP(host).IsUnspecified()) {
		fault("link.advertise", "%s is no address that other nodes can reach: name this machine's host:port", c.Link.Advertise)
	}
	if _, err := link.ParseBulk(c.Link.Bulk); err != nil {
		fault("link.bulk", "%v", err)
	}
	if err := checkTitle(c.DIMSE.AET); err != nil {
		fault("dimse.aet", "%v", err)
	}
	if c.HTTP.Listen != Off && !loopback(c.HTTP.Listen) {
		if c.HTTP.TLSCert == "" {
			fault("http.listen", "%s is not loopback: set http.tls_cert and http.tls_key, or listen on 127.0.0.1", c.HTTP.Listen)
		}
		if !c.httpAuth() {
			fault("http.auth", "is off while http.listen is %s: leave it on, or listen on 127.0.0.1", c.HTTP.Listen)
		}
	}
	if len(c.Proxies) > 0 && c.HTTP.Listen != Off && !c.httpAuth() {
		fault("http.auth", "is off while proxies bring callers from elsewhere: leave it on")
	}
	for i, o := range c.HTTP.Origins {
		switch u, err := url.Parse(o); {
		case o == "*" && !c.httpAuth():
			fault(fmt.Sprintf("http.origins[%d]", i), "lets every web page read the archive through a browser on this machine: set http.auth, or name the origins")
		case o != "*" && (err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || o != strings.ToLower(u.Scheme+"://"+u.Host)):
			fault(fmt.Sprintf("http.origins[%d]", i), "%q is no origin: want https://host or https://host:port, in lower case and without a slash at the end", o)
		}
	}
	for i, p := range c.Proxies {
		if _, err := prefixOf(p); err != nil {
			fault(fmt.Sprintf("proxies[%d]", i), "%v", err)
		}
	}
	for _, f := range c.DIMSE.TLS.faults() {
		fault(f[0], "%s", f[1])
	}
	for _, f := range c.DIMSE.Users.faults() {
		fault(f[0], "%s", f[1])
	}
	for i, t := range c.HTTP.Tokens {
		if len(t) < 16 {
			fault(fmt.Sprintf("http.tokens[%d]", i), "is shorter than 16 characters")
		}
	}
	if (c.HTTP.TLSCert == "") != (c.HTTP.TLSKey == "") {
		fault("http.tls_cert", "and http.tls_key go together")
	}
	if c.Ack.Degraded != "local" && c.Ack.Degraded != "refuse" {
		fault("ack.degraded", "%q is neither local nor refuse", c.Ack.Degraded)
	}
	if c.Ack.Policy != "journalled" && c.Ack.Policy != "catalogued" {
		fault("ack.policy", "%q is neither journalled nor catalogued", c.Ack.Policy)
	}
	if c.Survive != "" && !c.Survive.Valid() {
		fault("survive", "%q is none of node, site, site+node, two-sites", c.Survive)
	}
	if c.Commit.Floor != "" && !c.Commit.Floor.Valid() {
		fault("commit.floor", "%q is none of none, node, site, site+node, two-sites", c.Commit.Floor)
	}
	for _, s := range []struct {
		setting string
		d       Duration
	}{{"ack.wait", c.Ack.Wait}, {"seal.quiet", c.Seal.Quiet}, {"seal.old", c.Seal.Old}, {"seal.anew", c.Seal.Anew}, {"repair.grace", c.Repair.Grace}, {"codec.timeout", c.Codec.Timeout},
		{"scrub.every", c.Scrub.Every}, {"quarantine.keep", c.Quarantine.Keep}, {"drill.every", c.Drill.every()}, {"copy.keep", c.Copy.Keep}, {"journal.hot_age", c.Journal.HotAge}} {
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
		fault("catalog.cache_bytes", "%d is less than %d, of which writes take up to a half", n, catalog.CacheBytesMin)
	}
	if _, err := c.Search.names(); err != nil {
		fault("search.names", "%v", err)
	}
	if _, err := zoneNamed(c.Search.Timezone); err != nil {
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
		if _, err := ae.record(); err != nil {
			for line := range strings.Lines(err.Error()) {
				faults = append(faults, fmt.Errorf("%s.%s", setting, strings.TrimSuffix(line, "\n")))
			}
		}
		if titles[ae.Title] {
			fault(setting+".title", "%q is named twice", ae.Title)
		}
		titles[ae.Title] = true
	}
	for _, l := range c.DIMSE.listens() {
		if c.Promiscuous != nil && *c.Promiscuous && !loopback(l.address) {
			fault("promiscuous", "is on while %s is %s: name the AEs, or listen on 127.0.0.1", l.setting, l.address)
		}
	}
	if c.Promiscuous != nil && *c.Promiscuous && len(c.Proxies) > 0 {
		fault("promiscuous", "is on while proxies bring callers from elsewhere: name the AEs")
	}
	return errors.Join(faults...)
}

// loopback reports whether a listen address is reachable from this machine only.
func loopback(address string) bool {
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
