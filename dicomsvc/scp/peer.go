package scp

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"

	"osteon/dicomsvc"
	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/status"
)

// Peer is what is known of a calling title at an address. The zero value is a stranger.
type Peer struct {
	// Known: the title is registered and may call from there.
	Known bool
	// Elsewhere: the title is registered, for other addresses.
	Elsewhere bool
	// Aliases are titles besides this node's own under which it may call us.
	Aliases []string
	// Issuer is the issuer of the patient IDs in its objects that name none.
	Issuer string
	// CharacterSet is the Specific Character Set of what it sends without naming one.
	CharacterSet string
	// UserRequired: it may call only in the name of a user who proves himself.
	UserRequired bool

	unproven error // why the caller cannot be the AE of this title
}

// peer looks a caller up.
func (s *Server) peer(r *dul.Request) Peer {
	p := s.cfg.Peer(r.CallingAE, addressOf(r.RemoteAddr))
	if p.Known {
		p.unproven = s.cfg.Proven(r.CallingAE, r.TLS)
		p.Known = p.unproven == nil
	}
	return p
}

// addressOf returns the IP address of a network address, the zero value when it has none.
func addressOf(a net.Addr) netip.Addr {
	if a == nil {
		return netip.Addr{}
	}
	at, err := netip.ParseAddrPort(a.String())
	if err != nil {
		return netip.Addr{}
	}
	return at.Addr().Unmap().WithZone("")
}

// hostOf is addressOf as text, empty when there is none.
func hostOf(a net.Addr) string {
	if at := addressOf(a); at.IsValid() {
		return at.String()
	}
	return ""
}

// sameTitle compares AE titles: exactly, case included (PS3.5 §6.2), or regardless of case where LaxTitles is set.
func (s *Server) sameTitle(a, b string) bool {
	return a == b || s.cfg.LaxTitles && strings.EqualFold(a, b)
}

// judge returns why an association is rejected (PS3.8 §9.3.4), nil when it is not. The called title comes first: who
// calls another title means another machine.
func (s *Server) judge(r *dul.Request, p Peer) *dimse.Decision {
	reject := func(rej *dul.Rejection, why, do string) *dimse.Decision {
		return &dimse.Decision{Rejection: rej, Advice: dimse.Advice{Why: why, Do: do}}
	}
	called := func(title string) bool { return s.sameTitle(title, r.CalledAE) }
	switch {
	case errors.Is(s.cfg.Archive.Backlog().Ready(), status.ErrDraining): // a full disk refuses objects, not reads
		return reject(dul.RejectCongestion(), status.ErrDraining.Error(), status.Remedy(status.ErrDraining))
	case s.cfg.StrictCalled && !called(s.cfg.AETitle) && !slices.ContainsFunc(p.Aliases, called):
		return reject(dul.RejectCalledAE(), "the called title is not this node's",
			"configure the peer to call "+s.cfg.AETitle+", register the title as its alias, or set dimse.strict_called: false in the configuration")
	case p.Elsewhere:
		return reject(dul.RejectCallingAE(), "the calling title is registered for other addresses",
			"if this is the AE, register its address: osteon ae set with --from and all its addresses; otherwise find out who is using its title")
	case p.unproven != nil:
		return reject(dul.RejectCallingAE(), "the caller could not be authenticated as this AE: "+p.unproven.Error(),
			"if this is the AE, record its certificate: osteon ae set with --certificate or --ca; otherwise find out who is using its title")
	case p.Known || s.cfg.Promiscuous:
		return nil
	case !s.cfg.Settled():
		return reject(dul.RejectCongestion(), "this node does not have the ring's registry of AEs yet", "try again, or use another node of the ring")
	}
	if similar := s.similarTitle(r.CallingAE); similar != "" {
		return reject(dul.RejectCallingAE(), "the calling title is not registered"+similar, "correct the title on the device; upper and lower case differ")
	}
	return reject(dul.RejectCallingAE(), "the calling title is not registered", "register the AE with osteon ae add")
}

// similarTitle returns a remark if a registered title differs from this one only in case.
func (s *Server) similarTitle(title string) string {
	if all := s.cfg.Archive.Guard().Directory().All; all != nil {
		for _, ae := range all() {
			if ae.Title != title && strings.EqualFold(ae.Title, title) {
				return ", but " + ae.Title + " is"
			}
		}
	}
	return ""
}

// permitted tells which actions a caller may take; each is asked for once.
func (s *Server) permitted(p dicomsvc.Principal) func(access.Action) bool {
	known := map[access.Action]bool{}
	return func(act access.Action) bool {
		may, asked := known[act]
		if !asked {
			may = s.cfg.Archive.Guard().Permits(p, act)
			known[act] = may
		}
		return may
	}
}

// actionOf is the action that the service of a SOP class is; none of those that everybody may use.
func actionOf(abstract string) (act access.Action, limited bool) {
	if m, ok := models[abstract]; ok {
		if m.operation == dimse.CFindRQ {
			return access.Query, true
		}
		return access.Retrieve, true
	}
	switch abstract {
	case dimse.VerificationClass:
		return "", false
	case dimse.StorageCommitmentClass:
		return access.Commit, true
	case dimse.ModalityWorklistFind, dimse.UnifiedStepPush, dimse.UnifiedStepPull, dimse.UnifiedStepWatch, dimse.UnifiedStepQuery:
		return access.Worklist, true
	case dimse.ModalityPerformedStep, dimse.ModalityPerformedStepRetrieve:
		return access.MPPS, true
	}
	return access.Store, isStorage(abstract)
}

// restrict takes back what the caller may not use: its contexts are refused with result 1, user-rejection (PS3.8
// §9.3.3.2). Who may retrieve and not store keeps the storage classes that it offers to receive by C-GET,
// without the role of the SCU (PS3.7 §D.3.3.4); a C-STORE all the same is answered 0124H, not authorised.
func restrict(r *dul.Request, a *dul.Acceptance, may func(access.Action) bool) {
	receives := receivedClasses(r)
	for i, role := range a.Roles {
		if role.SOPClass == dimse.StorageCommitmentClass {
			continue
		}
		a.Roles[i].SCU = role.SCU && may(access.Store)
		a.Roles[i].SCP = role.SCP && may(access.Retrieve)
	}
	for i, c := range a.Contexts {
		abstract := r.Contexts[i].AbstractSyntax
		act, limited := actionOf(abstract)
		if c.Result != dul.ContextAccepted || !limited || may(act) || act == access.Store && receives[abstract] && may(access.Retrieve) {
			continue
		}
		a.Contexts[i] = dul.ContextResult{ID: c.ID, Result: dul.ContextUserRejection}
	}
}

// dialAny connects to an AE at the first of its addresses that answers.
func (s *Server) dialAny(ctx context.Context, title string, addresses []string) (conn net.Conn, err error) {
	for _, address := range addresses {
		connecting, cancel := context.WithTimeout(ctx, s.waits.connect)
		conn, err = s.cfg.Dial(connecting, title, address)
		cancel()
		if err == nil || ctx.Err() != nil {
			break
		}
	}
	return conn, err
}
