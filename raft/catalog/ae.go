package catalog

import (
	"osteon/dicomsvc/dicom"
)

// Services are what an AE may use, as bits.
type Services uint16

// The services of an AE. Numbers are never given out again: rows and log entries hold them.
const (
	ServiceStore Services = 1 << iota
	ServiceQuery
	ServiceRetrieve
	ServiceCommitment
	ServiceWorklist
	ServiceMPPS
	ServiceQuality // no service, but the quality view: queries and retrievals give what was rejected for quality, too
	ServiceLinks   // no service either: a query for a patient also finds the linked identities

	servicesKnown = 1<<iota - 1
)

// AllServices are all that there are but ServiceQuality and ServiceLinks, which are asked for by name.
const AllServices Services = servicesKnown &^ (ServiceQuality | ServiceLinks)

// Notices are what an AE is sent without asking, as bits.
type Notices uint8

// The notices of an AE. Numbers are never given out again.
const (
	NoticeIAN  Notices = 1 << iota // Instance Availability Notifications (PS3.4 Annex R)
	NoticeMPPS                     // copies of Modality Performed Procedure Step messages (PS3.4 Annex F)

	// NoticeRejection: rejection notes (IHE RAD, Imaging Object Change Management), those that came and those that are made of decisions
	NoticeRejection
	// NoticeStudies: every study that has become stable, and NoticeCommitment: with a request to take charge of it (PS3.4 Annex J)
	NoticeStudies
	NoticeCommitment

	noticesKnown = 1<<iota - 1
)

// AckPolicy is when an AE's stores are acknowledged (design P1). The zero value is the node's own.
type AckPolicy uint8

// The acknowledgement policies. Numbers are never given out again.
const (
	AckDefault    AckPolicy = iota
	AckJournalled           // two nodes have it fsynced in their journals
	AckCatalogued           // and the catalog has it: every node up to date finds it
)

// DegradedPolicy is what becomes of an AE's stores while no other site answers. The zero value is the node's own.
type DegradedPolicy uint8

// The policies for degraded times. Numbers are never given out again.
const (
	DegradedDefault DegradedPolicy = iota
	DegradedLocal                  // two nodes of this site take it, spooled
	DegradedRefuse                 // it is refused, and the AE keeps it
)

// TLSIdentity is how an AE proves who it is over TLS: by a certificate that is pinned, or by one that a CA of
// the ring has signed. With neither it is known by its title and its address alone.
type TLSIdentity struct {
	// Pins are the SHA-256 of certificates (DER), each good by itself, whoever signed it.
	Pins [][32]byte
	// CAs are names of CAs of the ring.
	CAs []string
	// Names are what a certificate of these CAs must name, one of them: a DNS name or IP address of its Subject Alternative Name,
	// or its Common Name. None: any certificate of these CAs is good.
	Names []string
	// Required: it may call over TLS only.
	Required bool
	// Dial: it is called over TLS.
	Dial bool
	// Ciphers are the oldest that a call to it may use. Any but the default need edition 7.
	Ciphers Ciphers
}

// Ciphers is a set of TLS versions and cipher suites. Each set includes the ones before it.
type Ciphers uint8

// The sets of ciphers. Numbers are never given out again.
const (
	CiphersModern   Ciphers = iota // TLS 1.3, and TLS 1.2 with ECDHE and AEAD
	CiphersLegacy                  // also RSA key exchange and CBC
	CiphersObsolete                // also TLS 1.0 and 1.1
)

// Proves reports whether the identity asks for any proof.
func (t *TLSIdentity) Proves() bool { return len(t.Pins)+len(t.CAs) > 0 }

// View is which studies an AE finds and retrieves.
type View struct {
	// Alias is the title that the AE calls when the view counts; empty: every title that has no view of its own.
	Alias string
	// Keys all have to match a study (PS3.4 §C.2.2.2); several values of one, when one does. VR and Item are not kept.
	Keys []Key
}

// AE is a DICOM application entity that the ring knows: where it is found, from where it may call, and
// what it may do. Titles are as the AE writes them, without surrounding spaces.
type AE struct {
	Title     string
	Aliases   []string // titles besides the node's own under which it may call us
	Addresses []string // host:port, in the order in which they are tried; none: nothing is ever sent to it
	From      []string // network prefixes that it may call from; none: any
	Services  Services
	Issuer    string // of the patient IDs in its objects that name no issuer; empty: none
	// Commitment is the host:port that gets its Storage Commitment reports; empty: the first of Addresses.
	Commitment string
	// CommitmentTitle is the title that is called there; empty: Title.
	CommitmentTitle string
	// Notices are what it is sent without asking.
	Notices Notices
	// Ack and Degraded say when its stores are acknowledged.
	Ack      AckPolicy
	Degraded DegradedPolicy
	// CharacterSet is the Specific Character Set (0008,0005) of what it sends without naming one, its values joined by
	// backslashes; empty: the default repertoire.
	CharacterSet string
	TLS          TLSIdentity
	Views        []View
	// UserRequired: it may call only in the name of a user who proves himself (PS3.7 §D.3.3.7).
	UserRequired bool
	// An AE with an Issuer gets the studies of other issuers under an ID that it can file. ForeignPrefix begins
	// that ID if the person has none of its issuer. KeepsForeignIDs turns all this off. Both need edition 7.
	ForeignPrefix   string
	KeepsForeignIDs bool
	// CorrectsOwn has no effect, because every device corrects its own studies. Rows of edition 7 have it.
	CorrectsOwn bool
}

// strings returns every text of the record but those in the keys of its views.
func (ae *AE) strings() []string {
	list := []string{ae.Issuer, ae.Commitment, ae.CommitmentTitle, ae.CharacterSet, ae.ForeignPrefix}
	for _, l := range [][]string{ae.Aliases, ae.Addresses, ae.From, ae.TLS.CAs, ae.TLS.Names} {
		list = append(list, l...)
	}
	for _, v := range ae.Views {
		list = append(list, v.Alias)
	}
	return list
}

// check holds what every program version agrees on; what makes a good record is for the caller to say.
func (c PutAE) check() error {
	ae := &c.AE
	longest := max(len(ae.Aliases), len(ae.Addresses), len(ae.From), len(ae.TLS.Pins), len(ae.TLS.CAs), len(ae.TLS.Names), len(ae.Views))
	if longest > MaxAEList {
		return invalid("AE", "more than 64 entries in a list")
	}
	for _, v := range ae.Views {
		if err := checkViewKeys("AE", v.Keys); err != nil {
			return err
		}
	}
	for _, s := range ae.strings() {
		if err := checkText("AE", s); err != nil {
			return err
		}
	}
	if ae.Services&^servicesKnown != 0 || ae.Notices&^noticesKnown != 0 || ae.Ack > AckCatalogued || ae.Degraded > DegradedRefuse {
		return invalid("AE", "unknown service, notice or policy")
	}
	if ae.TLS.Ciphers > CiphersObsolete {
		return invalid("AE", "unknown ciphers")
	}
	return checkTitle(ae.Title)
}

// The layouts of an AE in log entries and rows. A record is written in the first one that holds it all, so that programs
// that know no later one go on as long as nobody uses what is new:
//
//	1   title | aliases | addresses | from, each count, strings | services | issuer | commitment
//	2   1 | commitment title | notices u8 | ack u8 | degraded u8 | character set | TLS | views: count, each alias | keys
//	TLS   flags u8: 1 required, 2 dial | pins: count, [32] each | CAs | names
//	keys  count, each tag | values
//	3   2 | flags u8: 1 user required
//	4   3 | foreign prefix | flags u8: 1 keeps foreign IDs, 2 corrects its own studies, 4 legacy ciphers, 8 obsolete ones
const (
	aeVersion         = 1
	aeVersionExtended = 2
	aeVersionLast     = 3
	aeVersionForeign  = 4

	flagUserRequired = 1
)

// layout returns the first layout that holds the record.
func (ae *AE) layout() byte {
	switch {
	case ae.ForeignPrefix != "" || ae.KeepsForeignIDs || ae.CorrectsOwn || ae.TLS.Ciphers != CiphersModern:
		return aeVersionForeign
	case ae.UserRequired || ae.Notices >= NoticeRejection:
		return aeVersionLast
	case ae.extended():
		return aeVersionExtended
	}
	return aeVersion
}

// extended reports whether a record needs layout 2.
func (ae *AE) extended() bool {
	return ae.CommitmentTitle != "" || ae.Notices != 0 || ae.Ack != 0 || ae.Degraded != 0 || ae.CharacterSet != "" ||
		ae.TLS.Proves() || len(ae.TLS.Names) > 0 || ae.TLS.Required || ae.TLS.Dial || len(ae.Views) > 0
}

func appendAE(b []byte, ae AE) []byte {
	version := ae.layout()
	b = appendString(append(b, version), ae.Title)
	b = appendStrings(appendStrings(appendStrings(b, ae.Aliases), ae.Addresses), ae.From)
	b = appendString(appendString(appendUint(b, uint64(ae.Services)), ae.Issuer), ae.Commitment)
	if version == aeVersion {
		return b
	}
	b = append(appendString(b, ae.CommitmentTitle), byte(ae.Notices), byte(ae.Ack), byte(ae.Degraded))
	b = appendTLS(appendString(b, ae.CharacterSet), &ae.TLS)
	b = appendUint(b, uint64(len(ae.Views)))
	for _, v := range ae.Views {
		b = appendViewKeys(appendString(b, v.Alias), v.Keys)
	}
	if version == aeVersionExtended {
		return b
	}
	var flags byte
	if ae.UserRequired {
		flags |= flagUserRequired
	}
	if b = append(b, flags); version == aeVersionLast {
		return b
	}
	return append(appendString(b, ae.ForeignPrefix), bit(ae.KeepsForeignIDs)|bit(ae.CorrectsOwn)<<1|byte(ae.TLS.Ciphers)<<2)
}

func appendViewKeys(b []byte, keys []Key) []byte {
	b = appendUint(b, uint64(len(keys)))
	for _, k := range keys {
		b = appendStrings(appendUint(b, uint64(k.Tag)), k.Values)
	}
	return b
}

func decodeViewKeys(d *decoder) (keys []Key) {
	for n := d.count(MaxAEList); n > 0 && !d.bad; n-- {
		keys = append(keys, Key{Tag: dicom.Tag(d.size(1<<32 - 1)), Values: d.strings()})
	}
	return keys
}

const (
	flagTLSRequired = 1 << iota
	flagTLSDial

	flagsTLSKnown = 1<<iota - 1
)

func appendTLS(b []byte, t *TLSIdentity) []byte {
	var flags byte
	if t.Required {
		flags |= flagTLSRequired
	}
	if t.Dial {
		flags |= flagTLSDial
	}
	b = appendUint(append(b, flags), uint64(len(t.Pins)))
	for _, pin := range t.Pins {
		b = append(b, pin[:]...)
	}
	return appendStrings(appendStrings(b, t.CAs), t.Names)
}

// decodeAE reads what follows the version.
func decodeAE(d *decoder, version byte) (ae AE) {
	ae.Title = d.string(maxStringBytes)
	ae.Aliases, ae.Addresses, ae.From = d.strings(), d.strings(), d.strings()
	ae.Services = Services(d.size(1<<16 - 1))
	ae.Issuer, ae.Commitment = d.string(maxStringBytes), d.string(maxStringBytes)
	if version == aeVersion {
		return ae
	}
	ae.CommitmentTitle = d.string(maxStringBytes)
	ae.Notices, ae.Ack, ae.Degraded = Notices(d.byte()), AckPolicy(d.byte()), DegradedPolicy(d.byte())
	ae.CharacterSet = d.string(maxStringBytes)
	if ae.Notices&^noticesKnown != 0 || ae.Ack > AckCatalogued || ae.Degraded > DegradedRefuse {
		d.fail()
	}
	ae.TLS = decodeTLS(d)
	for n := d.count(MaxAEList); n > 0 && !d.bad; n-- {
		ae.Views = append(ae.Views, View{Alias: d.string(maxStringBytes), Keys: decodeViewKeys(d)})
	}
	if version == aeVersionExtended {
		return ae
	}
	flags := d.byte()
	if ae.UserRequired = flags&flagUserRequired != 0; flags&^flagUserRequired != 0 {
		d.fail()
	}
	if version == aeVersionForeign {
		ae.ForeignPrefix, flags = d.string(maxStringBytes), d.byte()
		ae.KeepsForeignIDs, ae.CorrectsOwn = flags&1 != 0, flags&2 != 0
		if ae.TLS.Ciphers = Ciphers(flags >> 2); ae.TLS.Ciphers > CiphersObsolete {
			d.fail()
		}
	}
	return ae
}

func decodeTLS(d *decoder) (t TLSIdentity) {
	flags := d.byte()
	if flags&^flagsTLSKnown != 0 {
		d.fail()
	}
	t.Required, t.Dial = flags&flagTLSRequired != 0, flags&flagTLSDial != 0
	for n := d.count(MaxAEList); n > 0 && !d.bad; n-- {
		var pin [32]byte
		d.fixed(pin[:])
		t.Pins = append(t.Pins, pin)
	}
	t.CAs, t.Names = d.strings(), d.strings()
	return t
}

// decodeAERow reads a row of tableAE.
func decodeAERow(b []byte) (AE, error) {
	d := &decoder{b: b}
	version := d.byte()
	if version < aeVersion || version > aeVersionForeign {
		d.fail()
	}
	ae := decodeAE(d, version)
	return ae, rowError("AE", d)
}
