package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"osteon/dicomsvc/parse"
)

// CAConfig concerns the ring's service CA.
type CAConfig struct {
	// Covers lists domains and networks that the CA may certify besides the nodes' hosts. A later
	// host within them needs no new CA file.
	Covers []string `yaml:"covers" json:"covers,omitempty"`
	// OneCertificate puts all hosts of this node into one certificate. Each client then needs a CA
	// file that covers them all.
	OneCertificate bool `yaml:"one_certificate" json:"one_certificate,omitempty"`
}

// networkBitsMin keeps the CA from covering most of the internet.
const networkBitsMin = 7

// ParseCovers returns domains, addresses and networks in canonical form, without repeats.
func ParseCovers(texts ...string) (covers []string, err error) {
	if len(texts) > hostsMax {
		return nil, fmt.Errorf("give at most %d domains and networks", hostsMax)
	}
	for _, text := range texts {
		item, err := parseCover(parse.Trim(text))
		if err != nil {
			return nil, err
		}
		if !slices.Contains(covers, item) {
			covers = append(covers, item)
		}
	}
	return covers, nil
}

func parseCover(text string) (string, error) {
	switch n, err := netip.ParsePrefix(text); {
	case err != nil || n.Addr().Is4In6():
	case n.IsSingleIP():
		text = n.Addr().String()
	case n.Bits() >= networkBitsMin:
		return n.Masked().String(), nil
	}
	domain, err := parseHost(strings.TrimPrefix(strings.TrimPrefix(text, "*"), "."))
	if err != nil {
		return "", fmt.Errorf("%.80q is not a domain or a network of one organisation: "+
			"write it like imaging.example.org or 10.20.0.0/16", text)
	}
	return domain, nil
}
