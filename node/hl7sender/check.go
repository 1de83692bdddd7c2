package hl7sender

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/parse"
	"osteon/erasure/place"
	"osteon/node/config"
)

// Any as a sender's application matches every MSH-3. An empty facility matches every MSH-4.
const Any = "*"

// Notices are the values of a sender's Notify.
var Notices = []string{"images", "steps"}

var namePattern = regexp.MustCompile(`^[\pL\pN_][\pL\pN_.-]*$`)

// faults collects what is wrong with a sender, each under the name of its setting.
type faults []error

func (f *faults) add(setting string, err error) {
	if err != nil {
		*f = append(*f, fmt.Errorf("%s: %w", setting, err))
	}
}

// clean returns a sender as it is stored, or all its faults. sites are those of the ring.
func clean(s inbox.Sender, sites []place.SiteID) (inbox.Sender, error) {
	for _, text := range []*string{
		&s.Name, &s.Application, &s.Facility, &s.Issuer, &s.Charset, &s.Zone, &s.Site, &s.Ack, &s.ProcessingID, &s.Address,
	} {
		*text = parse.Trim(*text)
	}
	s.From, s.Issuers, s.Notify = cleanList(s.From), cleanList(s.Issuers), cleanList(s.Notify)
	var f faults
	cleanIdentity(&s, &f)
	cleanDefaults(&s, sites, &f)
	cleanFields(&s, &f)
	checkReceiver(s, &f)
	return s, errors.Join(f...)
}

func cleanList(items []string) (list []string) {
	seen := map[string]bool{"": true}
	for _, item := range items {
		if item = parse.Trim(item); !seen[item] {
			seen[item], list = true, append(list, item)
		}
	}
	return list
}

func cleanIdentity(s *inbox.Sender, f *faults) {
	if len(s.Name) > nameBytesMax || !namePattern.MatchString(s.Name) {
		f.add("name", fmt.Errorf("%.70q is not a name: want 1 to %d letters, digits, dots, hyphens and underscores", s.Name, nameBytesMax))
	}
	s.Application = cmp.Or(s.Application, s.Name)
	if s.Facility == Any {
		s.Facility = ""
	}
	f.add("application", checkText(s.Application, textCharsMax))
	f.add("facility", checkText(s.Facility, textCharsMax))
	if len(s.From) > listMax {
		f.add("from", fmt.Errorf("has %d entries; the limit is %d, so name networks instead", len(s.From), listMax))
		return
	}
	for _, text := range s.From {
		_, err := config.ParsePrefix(text)
		f.add("from", err)
	}
}

func cleanDefaults(s *inbox.Sender, sites []place.SiteID, f *faults) {
	if s.Issuer == inbox.AnyIssuer {
		f.add("issuer", errors.New("must be one assigning authority; to trust all, put * among the trusted issuers"))
	}
	f.add("issuer", checkIssuer(s.Issuer))
	if len(s.Issuers) > listMax {
		f.add("issuers", fmt.Errorf("has %d entries; the limit is %d, and * trusts all", len(s.Issuers), listMax))
	}
	for _, issuer := range s.Issuers[:min(len(s.Issuers), listMax)] {
		f.add("issuers", checkIssuer(issuer))
	}
	if s.Charset != "" {
		f.add("charset", hl7.CheckCharset(s.Charset))
	}
	_, err := config.LoadZone(s.Zone)
	f.add("zone", err)
	if s.Site != "" {
		site, err := parse.Site(place.SiteID(s.Site), sites...)
		if err == nil && !slices.Contains(sites, site) {
			err = fmt.Errorf("the ring has no site %.70q; its sites are %q", s.Site, sites)
		}
		f.add("site", err)
		s.Site = string(site)
	}
	if s.Ack = strings.ToLower(s.Ack); s.Ack == "asked" {
		s.Ack = inbox.AckAsAsked
	}
	if s.Ack != inbox.AckAsAsked && s.Ack != inbox.AckOriginal {
		f.add("ack", fmt.Errorf("%.20q is neither asked nor %s", s.Ack, inbox.AckOriginal))
	}
	s.ProcessingID = strings.ToUpper(s.ProcessingID)
	if !slices.Contains([]string{"", "P", "T", "D", inbox.AnyProcessingID}, s.ProcessingID) {
		f.add("processing_id", fmt.Errorf("%.20q is not one of P (production), T (training), D (debugging) and * (any)", s.ProcessingID))
	}
}

func cleanFields(s *inbox.Sender, f *faults) {
	typed := s.Fields
	s.Fields = map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(typed)) {
		name, path := fieldName(key), strings.ToUpper(parse.Trim(typed[key]))
		if _, known := inbox.Fields[name]; !known {
			f.add("fields", fmt.Errorf("%.40q is not one of %s", key, strings.Join(slices.Sorted(maps.Keys(inbox.Fields)), ", ")))
		} else if path != "" {
			f.add("fields."+name, hl7.CheckPath(path))
			s.Fields[name] = path
		}
	}
}

// fieldName returns the key in inbox.Fields for a name that a person typed.
func fieldName(typed string) string {
	return strings.ReplaceAll(strings.ToLower(parse.Trim(typed)), "-", "_")
}

func checkReceiver(s inbox.Sender, f *faults) {
	for _, notice := range s.Notify {
		if !slices.Contains(Notices, notice) {
			f.add("notify", fmt.Errorf("%.20q is not one of %s", notice, strings.Join(Notices, ", ")))
		}
	}
	if s.Address == "" {
		if len(s.Notify) > 0 {
			f.add("notify", errors.New("needs the address at which the system receives messages"))
		}
		return
	}
	host, port, err := net.SplitHostPort(s.Address)
	if n, perr := strconv.ParseUint(port, 10, 16); err != nil || perr != nil || n == 0 || host == "" ||
		strings.Contains(host, " ") || checkText(host, textCharsMax) != nil {
		f.add("address", fmt.Errorf("%.80q is not HOST:PORT", s.Address))
	}
}

func checkText(text string, charsMax int) error {
	if utf8.RuneCountInString(text) > charsMax || !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
		return fmt.Errorf("want at most %d characters, and no control character", charsMax)
	}
	return nil
}

func checkIssuer(issuer string) error {
	if strings.ContainsAny(issuer, `\&^`) {
		return fmt.Errorf(`%.70q has one of \, & and ^: give only the authority's name (PID-3.4.1) or only its OID (PID-3.4.2)`, issuer)
	}
	return checkText(issuer, issuerCharsMax)
}
