package rewind

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// This file decides who has access afterwards. Nothing that was granted since stays, because an attacker
// may have granted it.

// namesMax bounds the names in one note.
const namesMax = 100

func (w *rewind) name(names []string, format string) {
	if len(names) == 0 {
		return
	}
	text := strings.Trim(fmt.Sprintf("%q", names[:min(len(names), namesMax)]), "[]")
	if len(names) > namesMax {
		text += fmt.Sprintf(" and %d more", len(names)-namesMax)
	}
	w.notes = append(w.notes, fmt.Sprintf(format, text))
}

// missing names the entries of a list that another lacks, or has otherwise.
func missing[T any](list, other []T, name func(T) string) (names []string) {
	known := map[string]T{}
	for _, v := range other {
		known[name(v)] = v
	}
	for _, v := range list {
		if !reflect.DeepEqual(v, known[name(v)]) {
			names = append(names, name(v))
		}
	}
	return names
}

func (w *rewind) tokens(ctx context.Context) error {
	old, err1 := w.Earlier.Bearers(ctx)
	last, err2 := w.Newest.Bearers(ctx)
	name := func(t catalog.Bearer) string { return t.Name }
	revoked, err := missing(old, last, name), cmp.Or(err1, err2)
	for _, t := range old {
		if id := hex.EncodeToString(t.Hash[:]); slices.Contains(revoked, t.Name) {
			err = cmp.Or(err, w.Do(catalog.RemoveBearer{Name: t.Name}, setting.TokenGrants.Key(id).Remove(), setting.TokenCreators.Key(id).Remove(),
				setting.BulkTokens.Key(t.Name).Remove()))
		}
	}
	w.name(revoked, "These tokens stay revoked: %s.")
	w.name(missing(last, old, name), "These tokens were created since, and no longer work: %s.")
	return err
}

func (w *rewind) users(ctx context.Context) error {
	var added, removed, changed []string
	err := w.Settings(ctx, setting.User.Prefix(), func(name string, old, last []byte) []byte {
		switch {
		case old == nil:
			added = append(added, name)
		case last == nil || accountOf(old) != accountOf(last):
			removed = append(removed, name)
			return nil
		default:
			changed = append(changed, name)
		}
		return old
	})
	for _, name := range changed { // the earlier password would revive the sessions that its change has ended
		err = cmp.Or(err, w.Do(setting.SessionCutoff.Key(name).Put(setting.Cutoff{At: w.now.UTC(), Nonce: strconv.FormatInt(w.now.UnixNano(), 16)})))
	}
	w.name(added, "These users were added since, and are gone: %s.")
	w.name(removed, "These users stay removed: %s. If that is wrong, run osteon user add on a node.")
	w.name(changed, "These users have their earlier password, second factor and roles again: %s. Change them with osteon user set.")
	return err
}

// accountOf tells a user from a namesake.
func accountOf(stored []byte) (a struct{ ID, Created string }) {
	_ = json.Unmarshal(stored, &a) // a damaged record counts as another user's
	return a
}

// signIn keeps a ring closed to anonymous callers although it has lost its last user or token.
func (w *rewind) signIn(ctx context.Context) error {
	var closed, hasPeople [2]bool
	for i, c := range []*catalog.Catalog{w.Earlier, w.Newest} {
		tokens, err1 := c.Bearers(ctx)
		users, err2 := setting.User.All(ctx, c)
		providers, err3 := c.Settings(ctx, setting.IdentityProviders.Name())
		if err := cmp.Or(err1, err2, err3); err != nil {
			return err
		}
		hasPeople[i] = len(users)+len(providers) > 0
		closed[i] = hasPeople[i] || len(tokens) > 0
	}
	// A token alone does not keep the first admin's address from working again.
	if closed[1] && !closed[0] || hasPeople[1] && !hasPeople[0] {
		return w.Do(setting.SignInRequired.Put(true))
	}
	return nil
}

// senders keeps the character sets without which the images stored since cannot be read.
func (w *rewind) senders(ctx context.Context) error {
	old, err1 := w.Earlier.AEs(ctx)
	last, err2 := w.Newest.AEs(ctx)
	err := cmp.Or(err1, err2)
	var added, kept, differing []string
	for _, ae := range last {
		was := catalog.AE{Title: ae.Title, From: ae.From, Issuer: ae.Issuer}
		if i := slices.IndexFunc(old, func(o catalog.AE) bool { return o.Title == ae.Title }); i >= 0 {
			was = old[i]
		} else {
			added = append(added, ae.Title)
		}
		switch was.CharacterSet {
		case ae.CharacterSet:
		case "":
			was.CharacterSet, kept = ae.CharacterSet, append(kept, ae.Title)
			err = cmp.Or(err, w.Do(catalog.PutAE{AE: was}))
		default:
			differing = append(differing, ae.Title)
		}
	}
	w.name(added, "These AEs were registered since, and have lost their services and addresses: %s. Register the right ones again.")
	w.name(kept, "These AEs keep the character set that they got since, because their images need it: %s.")
	w.name(differing, "These AEs have their earlier character set again: %s. Check the names in the studies that they sent since.")
	w.name(missing(old, last, func(ae catalog.AE) string { return ae.Title }), "These AEs"+backAgain)
	return err
}

const backAgain = " were changed or removed since, and are in force again as they were: %s. Check them before you end the restore."

// trusted names what comes back although it may have been taken away for a good reason. The ring could not
// work, or would lose its safeguards, if an attacker's removal of these stayed.
func (w *rewind) trusted(ctx context.Context) error {
	oldApprovers, err1 := w.Earlier.Approvers(ctx)
	approvers, err2 := w.Newest.Approvers(ctx)
	w.name(missing(oldApprovers, approvers, func(a catalog.Approver) string { return a.Name }), "These approvers"+backAgain)
	oldCAs, err3 := w.Earlier.CAs(ctx)
	cas, err4 := w.Newest.CAs(ctx)
	w.name(missing(oldCAs, cas, func(ca catalog.CA) string { return ca.Name }), "These CAs"+backAgain)
	err := cmp.Or(err1, err2, err3, err4)
	for _, family := range []struct{ what, prefix string }{
		{"HL7 senders", setting.HL7Sender.Prefix()}, {"routes", setting.Route.Prefix()}, {"webhook hosts", setting.WebhookHost.Prefix()},
		{"alert receivers", setting.AlertReceiver.Prefix()}, {"rules for devices", setting.DeviceRule.Prefix()},
		{"DICOMweb servers", setting.WebPeers.Prefix()}, {"retention rules", setting.Retention.Prefix()},
		{"de-identification profiles", setting.DeidProfile.Prefix()}, {"settings", setting.IdentityProviders.Name()}, {"settings", setting.AuditKeep.Name()},
	} {
		var back, gone []string
		err = cmp.Or(err, w.Settings(ctx, family.prefix, func(name string, old, _ []byte) []byte {
			if name = cmp.Or(name, family.prefix); old == nil {
				gone = append(gone, name)
			} else {
				back = append(back, name)
			}
			return old
		}))
		w.name(back, "These "+family.what+backAgain)
		w.name(gone, "These "+family.what+" were added since, and are gone: %s.")
	}
	return err
}
