package config

import (
	"fmt"
	"slices"
	"time"

	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/link"
)

// Config is everything that an admin may set of one node. The zero value works once Dir is set: every
// listener on loopback at its standard port.
type Config struct {
	// Dir holds everything that the node keeps. Required.
	Dir string `yaml:"dir" json:"dir"`
	// Hosts are the DNS names and IP addresses by which clients reach this node, the usual one first.
	// Default: the host of Link.Advertise.
	Hosts []string `yaml:"hosts" json:"hosts,omitempty"`
	// CA concerns the certificates that the ring issues.
	CA CAConfig `yaml:"ca" json:"ca,omitzero"`

	DIMSE   DIMSEConfig   `yaml:"dimse" json:"dimse"`
	HTTP    HTTPConfig    `yaml:"http" json:"http"`
	HL7     HL7Config     `yaml:"hl7" json:"hl7"`
	Share   ShareConfig   `yaml:"share" json:"share"`
	Link    LinkConfig    `yaml:"link" json:"link"`
	Ack     AckConfig     `yaml:"ack" json:"ack"`
	Seal    SealConfig    `yaml:"seal" json:"seal"`
	Storage StorageConfig `yaml:"storage" json:"storage"`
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
	Audit      AuditConfig      `yaml:"audit" json:"audit"`

	// RootKey says what locks the file root.key.
	RootKey RootKeyConfig `yaml:"root_key" json:"root_key,omitzero"`
	// TokenCommands print bearer tokens for DICOMweb servers.
	TokenCommands []TokenCommand `yaml:"token_commands" json:"token_commands,omitempty"`
	// UseHTTPProxy lets Env.Proxy choose the way to DICOMweb servers and webhooks. Default: they are
	// called directly, since a proxy that was set for sign-in or S3 must not get patient data unasked.
	UseHTTPProxy bool `yaml:"use_http_proxy" json:"use_http_proxy,omitempty"`

	// Survive is what new packs shall survive: node, site, site+node, two-sites; empty: the strongest of
	// site+node, site and node that the ring can meet.
	Survive place.Survive `yaml:"survive" json:"survive"`
	// Issuer is the issuer of the patient IDs in objects that this node receives without one (0010,0021), unless their AE has its own. Set it
	// alike at all nodes of a site. Default: none.
	Issuer string `yaml:"issuer" json:"issuer,omitempty"`
	// Languages is a directory of files TAG.json that add or correct translations. Default: none.
	Languages string `yaml:"languages" json:"languages,omitempty"`
	// AEs are AEs that this node knows besides those of osteon ae.
	AEs []AE `yaml:"aes" json:"aes"`
	// Promiscuous lets AEs store that nobody registered. Only while DIMSE listens on loopback.
	Promiscuous *bool `yaml:"promiscuous" json:"promiscuous"`
	// Proxies are the addresses and networks of load balancers and reverse proxies. Their connections
	// begin with a PROXY protocol header, or else their HTTP requests name the caller in
	// X-Forwarded-For. Default: none.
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
	// Listen is host:port. Default 127.0.0.1:8104; "off" turns it off. Anything but loopback needs TLSCert.
	Listen string `yaml:"listen" json:"listen"`
	// Auth makes a Trial node ask for a token too. Every other node always does.
	Auth *bool `yaml:"auth" json:"auth"`
	// Trial marks a node of osteon dev or osteon demo. On loopback, it admits callers without a name.
	Trial bool `yaml:"-" json:"-"`
	// Demo marks a node of osteon demo. Anonymous callers may use every page of its web console.
	Demo bool `yaml:"-" json:"-"`
	// Tokens are bearer tokens of this node, each good for everything, beside those of osteon token.
	Tokens []string `yaml:"tokens" json:"-"`
	// PublicRoot is the URL under which clients reach /dicom-web, for the links in answers. Default: what
	// the request says.
	PublicRoot string `yaml:"public_root" json:"public_root"`
	// Origins are the web origins whose pages may use DICOMweb here from a browser (CORS), such as https://viewer.hospital.example; "*" is any, where
	// callers need a token. Default: none.
	Origins []string `yaml:"origins" json:"origins,omitempty"`
	// TLSCert and TLSKey are the files of a certificate and its key. TLSCert alone may be RingCertificate.
	TLSCert string `yaml:"tls_cert" json:"tls_cert"`
	TLSKey  string `yaml:"tls_key" json:"tls_key"`
	// TLSPasswordFile holds the password of an encrypted key or a PKCS #12 file.
	TLSPasswordFile string `yaml:"tls_password_file" json:"tls_password_file,omitempty"`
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
	// Bulk is how objects and shards travel: tcp (least CPU), quic (one UDP port), or auto, the default.
	// With auto, sealing and repair use QUIC, and stores and reads use TCP if the other node answers.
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

// StorageConfig says in which form data sets are stored.
type StorageConfig struct {
	// Compress makes this node compress what it receives and what it seals. Default true.
	Compress *bool `yaml:"compress" json:"compress"`
	// HashReads makes every whole read compute the SHA-256, also of a compressed copy.
	HashReads bool `yaml:"hash_reads" json:"hash_reads"`
}

// Compresses returns storage.compress, which defaults to true.
func (c StorageConfig) Compresses() bool { return c.Compress == nil || *c.Compress }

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
	c.HL7.fill()
	setString(&c.Share.Listen, Off)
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
	c.Audit.fill()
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

// ChecksCalledTitle returns dimse.strict_called, which defaults to true.
func (c *Config) ChecksCalledTitle() bool {
	return c.DIMSE.StrictCalled == nil || *c.DIMSE.StrictCalled
}

// AllowsUnknownAEs returns the setting promiscuous. It defaults to true only in a trial whose DICOM
// listens on loopback alone, without proxies.
func (c *Config) AllowsUnknownAEs() bool {
	if c.Promiscuous != nil {
		return *c.Promiscuous
	}
	return c.HTTP.Trial && len(c.Proxies) == 0 && !slices.ContainsFunc(c.DIMSE.Ports(), func(l Port) bool { return !IsLoopback(l.Address) })
}

// RequiresToken is false only for a trial that no other machine can reach.
func (c *Config) RequiresToken() bool {
	isAsked := c.HTTP.Auth != nil && *c.HTTP.Auth || len(c.HTTP.Tokens) > 0
	return !c.HTTP.Trial || isAsked || !IsLoopback(c.HTTP.Listen) || len(c.Proxies) > 0 || c.HTTP.PublicRoot != ""
}

// CodecConfig is the program that decodes and encodes JPEG 2000 and HTJ2K. A node without it uses Env.Decoder.
type CodecConfig struct {
	// Path is the file of osteon-codec; "off": no decoder is used. Default: osteon-codec beside this program, when it is there.
	Path string `yaml:"path" json:"path"`
	// Workers bounds how many frames are worked on at once, each on a core of its own. Default 2.
	Workers int `yaml:"workers" json:"workers"`
	// Timeout is how long one frame may take. Default 60s.
	Timeout Duration `yaml:"timeout" json:"timeout"`
}

// CopyConfig is the off-ring copy: the first shards of every pack, as many as it takes to read it, in a place that no fault of the ring reaches. Set it
// alike at all nodes: each copies what it has.
type CopyConfig struct {
	// To is a directory that is there, such as a mounted share, or s3://BUCKET/PREFIX. Default: no copy.
	To string `yaml:"to" json:"to"`
	// Endpoint is the URL of the S3 service, https://HOST:PORT. Default: Amazon's.
	Endpoint string `yaml:"endpoint" json:"endpoint"`
	// Region of the bucket. Default: the service is asked.
	Region string `yaml:"region" json:"region"`
	// Credentials is a file as the AWS command line has it, with a [default] section.
	Credentials string `yaml:"credentials" json:"credentials"`
	// Keep is how long the copy keeps what the ring has deleted or sealed anew; what was erased goes as soon as no lock is on it. Default 720h, 30 days.
	Keep Duration `yaml:"keep" json:"keep"`
	// Lock has an S3 bucket with object lock refuse for that long to delete anything, whoever asks. Default false.
	Lock bool `yaml:"lock" json:"lock"`
	// Rate is how many bytes a second this node copies at most; a sixteenth of it while somebody stores or reads. Default 16 MiB.
	Rate int64 `yaml:"rate" json:"rate"`
}

func (c *CopyConfig) fill() {
	setDuration(&c.Keep, 30*24*time.Hour)
	if c.Rate == 0 {
		c.Rate = 16 << 20
	}
}

// DrillConfig is how often the ring proves by itself that it can do without a site.
type DrillConfig struct {
	// Every is the time between two drills, each without another site. 0s: none. Default 168h.
	Every *Duration `yaml:"every" json:"every"`
	// Studies is how many are read. Default 20.
	Studies int `yaml:"studies" json:"studies"`
}

const (
	drillEvery = 7 * 24 * time.Hour
)

func (c *DrillConfig) fill() {
	if c.Every == nil {
		every := Duration(drillEvery)
		c.Every = &every
	}
	setInt(&c.Studies, 20)
}

// Interval returns the time between two drills; 0 means that none are run.
func (c *DrillConfig) Interval() Duration {
	if c.Every == nil {
		return Duration(drillEvery)
	}
	return *c.Every
}

// ScrubConfig says how the node looks after its shards.
type ScrubConfig struct {
	// Every is the time in which every shard is read once. Default 720h, 30 days.
	Every Duration `yaml:"every" json:"every"`
	// Rate is how many bytes a second are read at most; a sixteenth of it while somebody stores or reads. Default 64 MiB.
	Rate int64 `yaml:"rate" json:"rate"`
}

// QuarantineConfig is about shards that the ring does not know.
type QuarantineConfig struct {
	// Keep is how long they are kept. Default 720h, 30 days.
	Keep Duration `yaml:"keep" json:"keep"`
}

// SearchConfig is what queries match beyond the letter.
type SearchConfig struct {
	// Names is what fuzzy matching does with the words of a person's name, for callers that negotiate it or ask for
	// fuzzymatching: prefix, sound, prefix+sound, or off. Default prefix+sound.
	Names string `yaml:"names" json:"names"`
	// Timezone is the time zone of stored dates and times that tell no offset from UTC (0008,0201), such as Europe/Berlin: queries that name an offset
	// find and get them by it. Default: that of the node's site (osteon site timezone); without one they are left as they are.
	Timezone string `yaml:"timezone" json:"timezone,omitempty"`
}

// LoadZone returns the named time zone, or nil for an empty name.
func LoadZone(name string) (*time.Location, error) {
	if name == "" {
		return nil, nil
	}
	at, err := time.LoadLocation(name)
	if err != nil || name == "Local" {
		return nil, fmt.Errorf("%.40q is not a time zone: want one such as Europe/Berlin", name)
	}
	return at, nil
}

// NameMatching returns the setting as the front ends take it.
func (c SearchConfig) NameMatching() (catalog.NameMatching, error) {
	switch c.Names {
	case "prefix+sound":
		return catalog.NamesByPrefix | catalog.NamesBySound, nil
	case "prefix":
		return catalog.NamesByPrefix, nil
	case "sound":
		return catalog.NamesBySound, nil
	case Off:
		return 0, nil
	}
	return 0, fmt.Errorf("%q is not one of prefix+sound, prefix, sound, off", c.Names)
}
