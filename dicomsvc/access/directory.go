package access

import (
	"strings"

	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// A Directory looks up registered AEs and tokens. Its functions must be quick and safe for
// concurrent use. The zero value knows nobody.
type Directory struct {
	// AE returns the record of a title.
	AE func(title string) (catalog.AE, bool)
	// All returns every record in force, sorted by title.
	All func() []catalog.AE
	// Former returns the character sets of the removed AEs that had a title.
	Former func(title string) []setting.FormerCharset
	// View returns the keys that a study must match for a token to see it; with no keys, the token
	// sees every study. known is false for a revoked token.
	View func(token string) (keys []catalog.Key, known bool)
}

// Lookup returns the record of an AE title, and whether there is one.
func (d Directory) Lookup(title string) (catalog.AE, bool) {
	if d.AE == nil {
		return catalog.AE{}, false
	}
	return d.AE(title)
}

// Notified returns the AEs that are registered for notices of a kind, sorted by title.
func (d Directory) Notified(kind catalog.Notices) (list []catalog.AE) {
	if d.All == nil {
		return nil
	}
	if kind&catalog.NoticeRejection != 0 { // an AE that gets studies must also learn of their rejection
		kind |= catalog.NoticeStudies
	}
	for _, ae := range d.All() {
		if ae.Notices&kind != 0 {
			list = append(list, ae)
		}
	}
	return list
}

// Sender returns the AE record of p, or the zero value if p is not a registered AE.
func (d Directory) Sender(p catalog.Principal) (ae catalog.AE) {
	if p.Kind == catalog.PrincipalAE {
		ae, _ = d.Lookup(p.Name)
	}
	return ae
}

// Hospitals returns the issuers of the registered AEs.
func (d Directory) Hospitals() map[string]bool {
	issuers := map[string]bool{}
	if d.All != nil {
		for _, ae := range d.All() {
			issuers[ae.Issuer] = true
		}
	}
	delete(issuers, "")
	return issuers
}

// Charset returns the character set that the sender of an instance is or was registered with, or "".
func (d Directory) Charset(in *catalog.Instance) string {
	if in.CallingAE == "" {
		return ""
	}
	title := strings.TrimSuffix(in.CallingAE, catalog.AnnotationMark)
	if d.Former != nil {
		for _, former := range d.Former(title) {
			if !in.ReceivedAt.After(former.Until) {
				return former.Charset
			}
		}
	}
	ae, _ := d.Lookup(title)
	return ae.CharacterSet
}
