package keys

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/offsite"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/raft/catalog"
	"osteon/raft/link"
	"osteon/raft/setting"
)

// ErasureCertificate says what was erased, when and by whom, and where it could still be read from old copies.
type ErasureCertificate struct {
	Request string       `json:"request"`
	Ring    place.RingID `json:"ring"`
	// At is when the certificate was made, by the node SignedBy.
	At        time.Time  `json:"at"`
	SignedBy  string     `json:"signed_by"`
	Asked     time.Time  `json:"asked"`
	Why       string     `json:"why"`
	Approvals []Approval `json:"approvals"`
	Erased    time.Time  `json:"erased"`
	// Studies are keyed hashes of Study Instance UIDs, which only this ring can compute; Named is whether the one that was asked for is among them.
	Studies   []string `json:"studies"`
	Named     *bool    `json:"named,omitempty"`
	Instances int      `json:"instances"`
	Bytes     int64    `json:"bytes"`
	Kept      int      `json:"kept"`
	KeptWhy   string   `json:"kept_why,omitempty"`
	// Complete tells that every node has destroyed the keys by which old copies of logs, snapshots and disks could be read, and that no off-ring copy
	// has anything left of it.
	Complete bool              `json:"complete"`
	Nodes    []ErasedNode      `json:"nodes"`
	Copies   []offsite.Remains `json:"copies"`
	// Patient is set if the request named a patient. Otherwise it named only studies, and the planned
	// and performed work for other studies has stayed.
	Patient bool `json:"patient"`
	// Records names the kinds of records that still name what was erased. Finalizing the upgrade to
	// edition 6 removes them, but a curator removes "uploads". The erasure is not complete until then.
	Records []string `json:"records,omitempty"`
	// Exceptions say, in sentences, what else the ring still has of the patient or the studies.
	Exceptions []string `json:"exceptions,omitempty"`
	// KeyTables are the exports of key tables from before the erasure: who keeps one, and old shards, can read what was erased.
	KeyTables []time.Time `json:"key_tables"`
	// Beyond is what the ring cannot know of.
	Beyond string `json:"beyond"`
}

// An Approval says who approved an erasure, and when.
type Approval struct {
	Approver string    `json:"approver"`
	At       time.Time `json:"at"`
}

// ErasedNode is how far a node is with its old keys.
type ErasedNode struct {
	Node  string       `json:"node"`
	Site  place.SiteID `json:"site"`
	State string       `json:"state"` // destroyed, pending, or removed: left the ring with its keys
	Since *time.Time   `json:"since,omitempty"`
}

// SignedCertificate is a certificate with what proves it: a statement of the node, as link.Statement encodes it.
type SignedCertificate struct {
	Certificate ErasureCertificate `json:"certificate"`
	Statement   []byte             `json:"statement"`
}

const (
	erasedLabel   = "osteon erasure 1" // what its signature is for
	exportsMax    = 1000
	stillKnown    = "The patient's orders, messages and corrections are still there. They stay while the patient has a study; osteon patient show lists the studies."
	stillBackedUp = "The off-ring copy may still have a backup from before the erasure. The ring removes it once there is a new one and its lock has ended."
	beforeUpgrade = "The patient's corrections have stayed, and so have their orders if they have another study. Erase the patient again after osteon upgrade finalize."
	stillCopying  = "The migration from %s is running. It copies in any study of the patient that this erasure did not remove, such as one that it listed after the request. Erase the patient in that archive too."
	beyondRing    = "Backups of a node's directory that hold its root.key of that time can still be read; so can files that were exported or sent elsewhere, and older copies of the folder backup, and packs with the keys of an older keys.age (osteon key escrow). Whoever keeps them has to destroy them. Studies that arrive after the request, from a device or a migration, are stored as usual."
)

// NoteExport records that the key table was exported, so that certificates of erasure can name the
// export.
func (k *Keeper) NoteExport(ctx context.Context, by catalog.Principal) {
	now := k.env.Now() // two at once are not the same
	err := k.cat.UpdateSetting(ctx, by, setting.KeyExports.Name(), func(was []byte) ([]byte, error) {
		times, _ := setting.KeyExports.Decode(was) // a line that is no time must not hide this export
		times = append(times, now)
		return setting.KeyExports.Put(times[max(0, len(times)-exportsMax):]).Value, nil
	})
	if err != nil {
		k.env.Log.Warn("key export not recorded; erasure certificates will not list it", "err", err)
	}
}

// Certificate signs a certificate of the erasure with the given request ID, as of now. If uid is
// set, the certificate says whether that study was among the erased ones. Errors: config.ErrUsage,
// config.ErrNotFound.
func (k *Keeper) Certificate(ctx context.Context, id, uid string) (s SignedCertificate, err error) {
	var q catalog.Request
	raw, err := hex.DecodeString(id)
	if err != nil || len(raw) != len(q.ID) {
		return s, fmt.Errorf("%w: %.40q is not a request ID: want 32 hexadecimal digits", config.ErrUsage, id)
	}
	copy(q.ID[:], raw)
	k.m.TryCatchUp(ctx)
	r, err := k.cat.Request(ctx, q.ID)
	if errors.Is(err, catalog.ErrNotFound) || err == nil && (r.Kind != catalog.EraseStudies || r.Ended.IsZero()) {
		return s, fmt.Errorf("%w: no erasure with this ID has been carried out; see osteon erase list", config.ErrNotFound)
	}
	if err != nil {
		return s, err
	}
	c := ErasureCertificate{
		Request: id, Ring: k.self.Ring, At: k.env.Now().UTC(), SignedBy: k.self.Name, Asked: r.At, Why: r.Why, Approvals: []Approval{}, Erased: r.Ended,
		Studies: []string{}, Instances: r.Instances, Bytes: r.Bytes, Kept: r.Kept, KeptWhy: r.KeptWhy, KeyTables: []time.Time{}, Beyond: beyondRing,
	}
	for _, a := range r.Approvals {
		c.Approvals = append(c.Approvals, Approval{Approver: a.Approver, At: a.At})
	}
	for _, hash := range r.Erased {
		c.Studies = append(c.Studies, hex.EncodeToString(hash[:]))
	}
	if uid != "" {
		named := slices.Contains(r.Erased, k.cat.UIDHash(uid))
		c.Named = &named
	}
	if c.Nodes, c.Complete, err = k.erasedNodes(ctx, r); err != nil {
		return s, err
	}
	if c.Copies, err = k.cfg.CopyRemains(ctx, r.Erased); err != nil {
		return s, err
	}
	for _, left := range c.Copies { // none: there never was a copy
		c.Complete = c.Complete && left.Shards == 0 && left.Why == ""
	}
	_, err = setting.ErasedPerson(q.ID).Get(k.cat)
	if c.Patient = err == nil; err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return s, err
	}
	if c.Exceptions = r.Exceptions; r.Regrouped() || r.KeptImages() && r.Forgotten {
		c.Complete = false
	} else if r.OfPerson && !r.Forgotten {
		c.Exceptions, c.Complete = append(c.Exceptions, stillKnown), false
	} else if c.Patient && !r.Forgotten {
		c.Exceptions, c.Complete = append(c.Exceptions, beforeUpgrade), false
	}
	if k.cfg.Backups != nil && r.Epoch > 0 {
		if left, err := k.cfg.Backups().CopyOpensBefore(ctx, r.Epoch); left || err != nil {
			c.Exceptions, c.Complete = append(c.Exceptions, stillBackedUp), false
		}
	}
	jobs, err := ledger.At(k.cat.Reader).Jobs(ctx)
	if err != nil {
		return s, err
	}
	for _, job := range jobs {
		c.Exceptions = append(c.Exceptions, fmt.Sprintf(stillCopying, job.Source))
	}
	if k.cfg.RecordRemains != nil {
		if c.Records, err = k.cfg.RecordRemains(ctx, q.ID); err != nil {
			return s, err
		}
		c.Complete = c.Complete && len(c.Records) == 0
	}
	exports, err := setting.KeyExports.Get(k.cat) // skips a line that is no time
	if err != nil && !errors.Is(err, catalog.ErrNotFound) && !errors.As(err, new(*time.ParseError)) {
		return s, err
	}
	for _, at := range exports {
		if !at.After(r.Ended) {
			c.KeyTables = append(c.KeyTables, at)
		}
	}
	body, err := json.Marshal(c)
	if err != nil {
		return s, err
	}
	said, err := k.link.State(erasedLabel, body)
	return SignedCertificate{Certificate: c, Statement: said.Append(nil)}, err
}

// erasedNodes tells how far every node is that ever was in the ring.
func (k *Keeper) erasedNodes(ctx context.Context, r *catalog.RequestRecord) (nodes []ErasedNode, complete bool, err error) {
	keys, err := k.cat.NodeKeys(ctx)
	if err != nil {
		return nil, false, err
	}
	all, err := k.cat.Nodes(ctx)
	complete = r.Epoch > 0
	for _, m := range all {
		told, out := keys[m.ID], ErasedNode{Node: m.Name, Site: m.Site, State: "pending"}
		switch {
		case r.Epoch > 0 && told.Oldest >= r.Epoch:
			out.State, out.Since = "destroyed", &told.At
		case m.State == catalog.NodeRemoved:
			out.State = "removed"
		}
		complete = complete && out.State == "destroyed"
		nodes = append(nodes, out)
	}
	return nodes, complete, err
}

// CheckCertificate verifies that a node of this ring signed the statement, and returns its
// certificate. Otherwise it returns config.ErrUsage.
func (k *Keeper) CheckCertificate(statement []byte) (c ErasureCertificate, err error) {
	said, err := link.ParseStatement(statement)
	if err == nil {
		err = json.Unmarshal(said.Body, &c)
	}
	if err != nil {
		return c, fmt.Errorf("%w: this is not an erasure certificate: %w", config.ErrUsage, err)
	}
	peer, err := k.link.Check(erasedLabel, said, c.At)
	if err != nil {
		return c, fmt.Errorf("%w: the certificate is not this ring's: %w", config.ErrUsage, err)
	}
	c.SignedBy = k.m.Topology().Label(peer.Node)
	return c, nil
}
