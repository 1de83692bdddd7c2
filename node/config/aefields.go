package config

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/query"
	"osteon/raft/catalog"
)

// AETLS is how an AE proves who it is over TLS, and whether it must.
type AETLS struct {
	// Required: it may call over TLS only.
	Required bool `yaml:"required" json:"required,omitempty"`
	// Dial: it is called over TLS.
	Dial bool `yaml:"dial" json:"dial,omitempty"`
	// Ciphers is modern, legacy or obsolete: the oldest that a call to it may use. Default: modern.
	Ciphers string `yaml:"ciphers" json:"ciphers,omitempty"`
	// Certificates are the SHA-256 of its certificates in hexadecimal, as osteon ae log and openssl x509 -fingerprint -sha256 print them.
	Certificates []string `yaml:"certificates" json:"certificates,omitempty"`
	// CAs are names of CAs of the ring (osteon ca), any certificate of which is good.
	CAs []string `yaml:"cas" json:"cas,omitempty"`
	// Names are what a certificate of these CAs has to name, one of them. Default: any is good.
	Names []string `yaml:"names" json:"names,omitempty"`
}

// AEView is which studies an AE finds and retrieves.
type AEView struct {
	// Alias is the title that it calls when the view counts. Default: every title that has no view of its own.
	Alias string `yaml:"alias" json:"alias,omitempty"`
	// Keys all have to match: KEYWORD=VALUE as in a C-FIND, several values joined by a backslash.
	Keys []string `yaml:"keys" json:"keys"`
}

// The words for the settings of an AE, in the order of their numbers.
var (
	notices          = []string{"ian", "mpps", "rejection", "studies", "commitment"}
	ackPolicies      = []string{"", "journalled", "catalogued"}
	degradedPolicies = []string{"", "local", "refuse"}
	cipherSets       = []string{"modern", "legacy", "obsolete"}
)

// wordNumber returns the place of a word, 0 with an error where it is none of them.
func wordNumber(words []string, word string) (int, error) {
	i := slices.Index(words, word)
	if i < 0 {
		return 0, fmt.Errorf("%.20q is not one of %s", word, strings.TrimPrefix(strings.Join(words, ", "), ", "))
	}
	return i, nil
}

var foreignPrefix = regexp.MustCompile(`^[A-Za-z0-9._#+-]{1,16}$`)

func (ae AE) checkPrefix() error {
	switch {
	case ae.ForeignPrefix == "":
	case !foreignPrefix.MatchString(ae.ForeignPrefix):
		return fmt.Errorf("%.20q is no prefix: use up to 16 letters, digits and the signs . _ # + -", ae.ForeignPrefix)
	case ae.Issuer == "" || ae.KeepForeignIDs:
		return errors.New("a prefix needs an issuer, and does not go with keeping foreign IDs")
	}
	return nil
}

// extend brings what the later layouts of the record hold into it.
func (ae AE) extend(r *catalog.AE, f *faults) {
	r.UserRequired, r.ForeignPrefix, r.KeepsForeignIDs = ae.UserRequired, ae.ForeignPrefix, ae.KeepForeignIDs
	f.add("foreign_prefix", ae.checkPrefix())
	r.CommitmentTitle, r.CharacterSet = ae.CommitmentTitle, ae.CharacterSet
	if ae.CommitmentTitle != "" {
		f.add("commitment_title", checkTitle(ae.CommitmentTitle))
	}
	for _, word := range ae.Notices {
		i, err := wordNumber(notices, word)
		f.add("notices", err)
		r.Notices |= 1 << i
	}
	if len(ae.Notices) > 0 && len(r.Addresses) == 0 {
		f.add("notices", errors.New("cannot be sent to an AE without an address"))
	}
	if r.Notices&catalog.NoticeCommitment != 0 && (r.Notices&catalog.NoticeStudies == 0 || r.Services&catalog.ServiceCommitment == 0) {
		f.add("notices", errors.New("commitment needs two more settings: add studies to the notifications, and commitment to the allowed services"))
	}
	i, err := wordNumber(ackPolicies, ae.Ack)
	f.add("ack", err)
	r.Ack = catalog.AckPolicy(i)
	i, err = wordNumber(degradedPolicies, ae.Degraded)
	f.add("degraded", err)
	r.Degraded = catalog.DegradedPolicy(i)
	f.add("character_set", checkCharacterSet(ae.CharacterSet))
	if ae.TLS != nil {
		r.TLS, err = ae.TLS.identity()
		f.add("tls", err)
	}
	for _, v := range ae.Views {
		view, err := v.view()
		f.add("views", err)
		if v.Alias != "" && !slices.Contains(ae.Aliases, v.Alias) {
			f.add("views", fmt.Errorf("%.20q is not an alias of the AE", v.Alias))
		}
		if slices.ContainsFunc(r.Views, func(o catalog.View) bool { return o.Alias == view.Alias }) {
			f.add("views", fmt.Errorf("%.20q has two views: combine their keys into one", v.Alias))
		}
		r.Views = append(r.Views, view)
	}
}

// checkCharacterSet returns why s is no value of Specific Character Set (0008,0005).
func checkCharacterSet(s string) error {
	for _, term := range strings.Split(s, `\`) {
		if s != "" && !dicom.KnownCharset(term) {
			return fmt.Errorf("%.20q is not a Defined Term of Specific Character Set, such as ISO_IR 100 (PS3.3 C.12.1.1.2)", term)
		}
	}
	return nil
}

func (t *AETLS) identity() (id catalog.TLSIdentity, err error) {
	id = catalog.TLSIdentity{Required: t.Required, Dial: t.Dial, CAs: t.CAs, Names: t.Names}
	for _, s := range t.Certificates {
		pin, err := pinOf(s)
		if err != nil {
			return id, err
		}
		id.Pins = append(id.Pins, pin)
	}
	set, err := wordNumber(cipherSets, cmp.Or(t.Ciphers, cipherSets[0]))
	id.Ciphers = catalog.Ciphers(set)
	switch {
	case err != nil:
		return id, fmt.Errorf("ciphers: %w", err)
	case id.Ciphers != catalog.CiphersModern && !t.Dial:
		return id, errors.New("ciphers need dial: turn it on, or set them to modern; calls from the AE use the port dimse.tls." + t.Ciphers)
	case len(t.Names) > 0 && len(t.CAs) == 0:
		return id, errors.New("names need cas: the names in a pinned certificate are not checked")
	case t.Dial && !id.Proves():
		return id, errors.New("dial needs certificates or cas, so that this node can verify the AE")
	}
	return id, nil
}

// CiphersName returns the word for a set of ciphers.
func CiphersName(set catalog.Ciphers) string { return cipherSets[set] }

// pinOf reads a SHA-256 in hexadecimal, with or without colons.
func pinOf(s string) (pin [32]byte, err error) {
	b, err := hex.DecodeString(strings.ReplaceAll(s, ":", ""))
	if err != nil || len(b) != len(pin) {
		return pin, fmt.Errorf("%.80q is not a SHA-256 fingerprint: want 64 hexadecimal digits", s)
	}
	return [32]byte(b), nil
}

func (v AEView) view() (catalog.View, error) {
	keys, err := ParseViewKeys(v.Keys)
	if err == nil && len(keys) == 0 {
		err = errors.New("a view without keys shows everything: leave it out")
	}
	return catalog.View{Alias: v.Alias, Keys: keys}, err
}

// ParseViewKeys reads the keys of a view, each KEYWORD=VALUE.
func ParseViewKeys(texts []string) (keys []catalog.Key, err error) {
	for _, s := range texts {
		keyword, value, _ := strings.Cut(s, "=")
		tag, known := dicom.LookupKeyword(keyword)
		switch {
		case !known:
			return nil, fmt.Errorf("%.40q is not a DICOM keyword: want KEYWORD=VALUE", keyword)
		case !query.Scopes(tag):
			return nil, fmt.Errorf("%s cannot be used in a view: choose a patient, study or series attribute", keyword)
		case strings.Trim(value, `*\ `) == "":
			return nil, fmt.Errorf("%s matches everything: give it a value", keyword)
		}
		keys = append(keys, catalog.Key{Tag: tag, Values: strings.Split(value, `\`)})
	}
	return keys, nil
}

// FormatViewKeys is the reverse of ParseViewKeys.
func FormatViewKeys(keys []catalog.Key) (texts []string) {
	for _, k := range keys {
		texts = append(texts, k.Tag.Keyword()+"="+strings.Join(k.Values, `\`))
	}
	return texts
}

// extended shows what the later layouts of a record hold.
func (ae *AE) extended(r catalog.AE) {
	ae.UserRequired, ae.ForeignPrefix, ae.KeepForeignIDs = r.UserRequired, r.ForeignPrefix, r.KeepsForeignIDs
	ae.CommitmentTitle, ae.CharacterSet = r.CommitmentTitle, r.CharacterSet
	for i, word := range notices {
		if r.Notices&(1<<i) != 0 {
			ae.Notices = append(ae.Notices, word)
		}
	}
	ae.Ack, ae.Degraded = ackPolicies[r.Ack], degradedPolicies[r.Degraded]
	if t := r.TLS; t.Proves() || t.Required || t.Dial {
		ae.TLS = &AETLS{Required: t.Required, Dial: t.Dial, CAs: t.CAs, Names: t.Names}
		if t.Ciphers != catalog.CiphersModern {
			ae.TLS.Ciphers = CiphersName(t.Ciphers)
		}
		for _, pin := range t.Pins {
			ae.TLS.Certificates = append(ae.TLS.Certificates, hex.EncodeToString(pin[:]))
		}
	}
	for _, v := range r.Views {
		ae.Views = append(ae.Views, AEView{Alias: v.Alias, Keys: FormatViewKeys(v.Keys)})
	}
}
