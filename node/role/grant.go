package role

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"osteon/dicomsvc/access"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/typed"
)

const (
	// limitsMax bounds each list of limits in a grant.
	limitsMax = 64
	// issuerRunesMax is the length of the VR LO.
	issuerRunesMax = 64
	// viewKeyBytesMax bounds one KEYWORD=VALUE.
	viewKeyBytesMax = 256
)

// A Grant gives a role to a person or a token. If it has limits, it covers only the studies that
// meet all of them. Somebody with several grants may do what any of them allows.
type Grant struct {
	Role Role `json:"role"`
	// Sites limits the grant to studies that arrived at one of these sites.
	Sites []string `json:"sites,omitempty"`
	// Issuers limits the grant to patients with one of these Issuers of Patient ID.
	Issuers []string `json:"issuers,omitempty"`
	// View limits the grant to studies that match every KEYWORD=VALUE.
	View []string `json:"view,omitempty"`
	// FollowLinks makes a DICOM query for a patient find the linked identities too, within the limits.
	FollowLinks bool `json:"follow_links,omitempty"`
	// Because names the source of the grant, such as "local user" or "group X at provider Y".
	Because string `json:"because,omitempty"`
}

// Limited reports whether the grant covers only some studies.
func (g Grant) Limited() bool { return len(g.Sites)+len(g.Issuers)+len(g.View) > 0 }

// Allows reports whether the grant includes an action, for the studies that it covers. A limited
// grant includes no action on planned work, because a worklist names patients who have no study.
func (g Grant) Allows(act access.Action) bool {
	planned := act == access.Worklist || act == access.Schedule || act == access.Perform ||
		act == access.MPPS && g.Role != Store && g.Role != Read // these two serve as the users of modalities
	if g.Limited() && (planned || !table[g.Role].limitable) {
		return false
	}
	return g.Role.Allows(act)
}

// String describes the role and its limits, as in "clinician (sites a, b; issuers X)".
func (g Grant) String() string {
	var limits []string
	add := func(name string, values []string) {
		if len(values) > 0 {
			limits = append(limits, name+" "+strings.Join(values, ", "))
		}
	}
	add("sites", g.Sites)
	add("issuers", g.Issuers)
	add("view", g.View)
	if limits == nil {
		return string(g.Role)
	}
	return fmt.Sprintf("%s (%s)", g.Role, strings.Join(limits, "; "))
}

// Clean checks a grant that an admin typed for a person, and returns it in the form to store.
// nodes are the members of the ring. The error wraps config.ErrUsage.
func (g Grant) Clean(nodes []place.Node) (Grant, error) { return g.clean(nodes, OfPeople()) }

func (g Grant) clean(nodes []place.Node, among []Role) (_ Grant, err error) {
	if g.Role, err = parse(string(g.Role), among); err != nil {
		return Grant{}, err
	}
	if g.Limited() && !table[g.Role].limitable {
		return Grant{}, fmt.Errorf("%w: the role %s covers the whole ring, so it cannot be limited to sites, issuers or a view", config.ErrUsage, g.Role)
	}
	if max(len(g.Sites), len(g.Issuers), len(g.View)) > limitsMax {
		return Grant{}, fmt.Errorf("%w: a role takes at most %d sites, %[2]d issuers and %[2]d keys of a view", config.ErrUsage, limitsMax)
	}
	g.Sites, g.Issuers, g.View = slices.Clone(g.Sites), slices.Clone(g.Issuers), slices.Clone(g.View)
	for i, site := range g.Sites {
		if g.Sites[i], err = typed.Site(nodes, site); err != nil {
			return Grant{}, err
		}
		if !slices.ContainsFunc(nodes, func(n place.Node) bool { return string(n.Site) == g.Sites[i] }) {
			return Grant{}, fmt.Errorf("%w: the ring has no site %.80q; osteon status lists the sites", config.ErrUsage, site)
		}
	}
	for i, issuer := range g.Issuers {
		if g.Issuers[i], err = cleanIssuer(issuer); err != nil {
			return Grant{}, err
		}
	}
	if err := cleanView(g.View); err != nil {
		return Grant{}, fmt.Errorf("%w: view: %w", config.ErrUsage, err)
	}
	return g, nil
}

// ParseIssuers reads the issuers of a command line, one from each text. It never splits a text,
// because a part of a name may be another issuer. It refuses a text that looks like a list: a comma
// needs a space after it or a backslash before it. The error wraps config.ErrUsage.
func ParseIssuers(texts []string) (issuers []string, _ error) {
	for _, text := range texts {
		if strings.Contains(strings.NewReplacer(`\,`, "", ", ", "").Replace(text), ",") {
			return nil, fmt.Errorf("%w: issuer %.80q: repeat --issuer or ;issuer= for each issuer; "+
				`if the comma is part of the name, write it as '\,'`, config.ErrUsage, text)
		}
		issuers = append(issuers, strings.ReplaceAll(text, `\,`, ","))
	}
	return issuers, nil
}

func cleanIssuer(text string) (string, error) {
	issuer := strings.TrimSpace(text)
	if issuer == "" || utf8.RuneCountInString(issuer) > issuerRunesMax || !utf8.ValidString(issuer) ||
		strings.ContainsAny(issuer, `*?\`) || strings.ContainsFunc(issuer, unicode.IsControl) {
		return "", fmt.Errorf("%w: issuer %.80q: want an Issuer of Patient ID of 1 to %d characters, without wildcards", config.ErrUsage, text, issuerRunesMax)
	}
	return issuer, nil
}

// cleanView rewrites the keys of a view in the form in which they are matched.
func cleanView(view []string) error {
	for _, key := range view {
		if len(key) > viewKeyBytesMax {
			return fmt.Errorf("%.40q is longer than %d bytes", key, viewKeyBytesMax)
		}
	}
	if err := typed.CleanViews([]config.AEView{{Keys: view}}); err != nil {
		return err
	}
	_, err := config.ParseViewKeys(view)
	return err
}
