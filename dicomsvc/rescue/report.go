package rescue

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"osteon/erasure"
	"osteon/erasure/place"
)

// This file counts what a rescue has given back, and what is lost.

// Report is what a rescue has given back, and what not.
type Report struct {
	Ring place.RingID `json:"ring"`
	// Applied is the index of the catalog as of which the archive was rescued, and Made is the time up to which the key table knows the ring's decisions.
	Applied uint64    `json:"applied"`
	Made    time.Time `json:"keys_made"`

	Packs     int   `json:"packs"`
	Instances int   `json:"instances"` // written, there already, or NotWritten
	There     int   `json:"there_already"`
	Bytes     int64 `json:"bytes"`
	// Resealed are those of Packs that were read from the packs that have replaced them.
	Resealed int `json:"resealed_packs"`
	// Earlier are those of Packs that were read from the packs that they had replaced.
	Earlier int `json:"earlier_packs,omitempty"`
	// NewerPacks are those of Packs that were sealed after the table was written.
	NewerPacks int `json:"newer_packs,omitempty"`
	// Journalled are those of Instances that came from journals.
	Journalled int `json:"from_journals"`
	// Further are those of Instances under whose UID the ring served another version. They go to Config.Rejected.
	Further int `json:"further_versions"`
	// Deleted are versions left out because they had been deleted.
	Deleted int `json:"deleted"`
	// UnderDeletedUIDs are versions of packs outside the table that were left out only for a tombstone.
	UnderDeletedUIDs int `json:"under_deleted_uids,omitempty"`
	// DeletedSince are those of Instances that a newer catalog lists as deleted after the table was written.
	DeletedSince int `json:"deleted_since,omitempty"`

	// Corrected are those of Instances that leave otherwise than they were received.
	Corrected int `json:"corrected"`
	// Uncorrected are the studies with an instance that left as it was received, because its header
	// could not be corrected.
	Uncorrected []string `json:"uncorrected,omitempty"`
	// CheckPatient are the studies with an instance whose patient the table cannot tell.
	CheckPatient []string `json:"check_patient,omitempty"`
	// PatientConflicts are those of CheckPatient in which a correction seems to have renamed another
	// person, whose move is unconfirmed, or whose report may describe moved images.
	PatientConflicts []string `json:"patient_conflicts,omitempty"`
	// Held are the Study Instance UIDs, the first lostMax, of which nothing may be deleted.
	Held []string `json:"held,omitempty"`

	// Rejected are those of Instances that the ring hid, with the rejection notes. Their files go to
	// Config.Rejected, except for the RejectedSent that Config.Store took.
	Rejected        int             `json:"rejected,omitempty"`
	RejectedSent    int             `json:"rejected_sent,omitempty"`
	RejectedStudies []RejectedStudy `json:"rejected_studies,omitempty"`
	// NotWritten are those of Rejected and Further that have no file, because Config.Rejected is empty.
	NotWritten int `json:"not_written,omitempty"`
	// NotWrittenInDoubt are those of NotWritten that the ring may have shown.
	NotWrittenInDoubt int `json:"not_written_in_doubt,omitempty"`
	// Overruled holds, by study, the instances that the ring showed although a note rejects them. Such
	// a note is withheld, together with the instances that it still rejects.
	Overruled map[string][]string `json:"overruled,omitempty"`
	// KeysOnly says that no catalog has confirmed Rejected and Expired. Then Overruled is unknown, and
	// those instances count as rejected.
	KeysOnly bool `json:"keys_only,omitempty"`
	// Expired are the studies that the table marks as hidden for their age. Some may have been sent
	// again since. Unless a catalog tells which, all their instances count as rejected.
	Expired []string `json:"expired,omitempty"`
	// Withheld counts, by study, those of Instances that did not go to Config.Store.
	Withheld map[string]int `json:"withheld,omitempty"`

	// WithoutIssuer are those of Instances that lack the issuer which the ring had for their Patient ID.
	// IssuerUnrecorded are those that name no issuer, and of which the backup does not record one.
	WithoutIssuer    int `json:"without_issuer,omitempty"`
	IssuerUnrecorded int `json:"issuer_unrecorded,omitempty"`
	// SharedIDs are the studies that lack an issuer although another patient has their Patient ID.
	SharedIDs []string `json:"shared_ids,omitempty"`

	// WithoutArrival are those of Instances that went to an AE which learned only their data sets.
	WithoutArrival int `json:"sent_without_arrival,omitempty"`
	// IssuerUnknown are those that went to a restored ring although the backup does not record their issuer.
	// KeptApart are the first lostMax studies that the ring therefore kept from a patient with the same ID.
	IssuerUnknown int      `json:"issuer_unknown,omitempty"`
	KeptApart     []string `json:"kept_apart,omitempty"`

	// AuditEntries counts the rescued entries of the audit log, and AuditUnread its copies that were
	// not read in full. The caller of Run rescues the audit log and sets them.
	AuditEntries int64 `json:"audit_entries,omitempty"`
	AuditUnread  int   `json:"audit_copies_unread,omitempty"`

	// DamagedShards were decoded around.
	DamagedShards int `json:"damaged_shards"`
	// LostPacks could not be read, or not wholly; LostInstances is what they had more than was written.
	LostPacks     int        `json:"lost_packs"`
	LostInstances int        `json:"lost_instances"`
	Lost          []LostPack `json:"lost"` // the first lostMax
	// These two count the part of that loss which other sources may have made up for.
	UnconfirmedPacks     int `json:"unconfirmed_packs,omitempty"`
	UnconfirmedInstances int `json:"unconfirmed_instances,omitempty"`
	// Unread are instances that journals have, and that neither these nor a pack gave; those of lost packs are not counted again.
	Unread int `json:"unread_in_journals"`
	// Unsealed is how many instances were in no pack as of Applied, with those that are known to have come
	// later. UnsealedRescued are those of them that journals and newer packs gave.
	Unsealed        int `json:"unsealed"`
	UnsealedRescued int `json:"unsealed_rescued,omitempty"`
	// Unopened are the journals that were not read in full. They may hold further unsealed instances.
	Unopened []UnopenedJournal `json:"unopened_journals,omitempty"`
	// UnknownShards are shard files without a key in the table: sealed later, or given up by the ring.
	UnknownShards int `json:"unknown_shards"`
	// Untraced are packs outside the table with too few readable shards to tell whether they replaced a lost pack.
	Untraced int `json:"untraced_packs"`
}

// An UnopenedJournal is the journal in a node's directory, and the reason why it was not read.
type UnopenedJournal struct {
	Dir string `json:"dir"`
	Why string `json:"why"`
}

// LostPack is a pack that was not given back whole.
type LostPack struct {
	Pack   place.PackID `json:"pack"`
	Shards int          `json:"shards"` // found
	Needed int          `json:"needed"`
	Lost   int          `json:"instances"`
	Why    string       `json:"why"`
	// Study is the Study Instance UID, if a manifest or the catalog tells it.
	Study string `json:"study,omitempty"`
	// Unconfirmed says that other sources may have supplied the instances.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
}

// Whole reports whether everything that the table has keys for, and all that the journals listed, was given back.
func (r *Report) Whole() bool { return r.LostPacks == 0 && r.Unread == 0 }

const (
	lostMax = 1000
	whyMax  = 300
)

func (r *run) count(done outcome, in *erasure.ManifestInstance) {
	if _, journalled := r.given[in.Version]; journalled {
		r.given[in.Version] = true
	}
	if done.there {
		r.report.There++
	}
	if done.corrected {
		r.report.Corrected++
	}
	r.report.Instances++
	r.report.Bytes += in.Size
}

func (r *run) progress() {
	if r.cfg.Progress != nil {
		r.cfg.Progress(r.report)
	}
}

func (r *run) countShards(encode place.EncodeID, set *shardSet) {
	r.used += set.files
	r.report.DamagedShards += int(set.damaged.Load())
	if r.listed[encode] == nil {
		r.outside.counted[encode] = true
	}
}

func (r *run) lose(p *listed, got result) {
	if got.reading == nil {
		got.done = int(p.filed.dead)
	}
	p.lost = &LostPack{Pack: p.Pack, Study: got.study, Shards: got.shards, Needed: p.Geometry.K, Lost: max(0, p.Versions-got.done), Why: whyText(got.fault.Error())}
	r.lost[p.Pack] = p
}

func whyText(why string) string { return strings.ToValidUTF8(why[:min(len(why), whyMax)], "") }

// makeUp takes an instance that a journal or an earlier pack has supplied off the loss of its pack.
// packLeft is as in Journalled.
func (r *run) makeUp(pack place.PackID, packLeft func() (int, error)) {
	p := r.lost[pack]
	if p == nil || p.lost == nil {
		return
	}
	if !p.counted && len(p.read) == 0 && packLeft != nil { // the table may lack a deletion
		if left, err := packLeft(); err == nil {
			p.lost.Lost = min(p.lost.Lost, left)
		}
	}
	p.counted = true
	if p.lost.Lost--; p.lost.Lost <= 0 {
		p.lost = nil
	}
}

// stillLost returns the packs that nothing has made up for so far, in the order of the table.
func (r *run) stillLost() (lost []*listed) {
	for _, p := range r.lost {
		if p.lost != nil {
			lost = append(lost, p)
		}
	}
	slices.SortFunc(lost, func(a, b *listed) int { return cmp.Compare(a.Number, b.Number) })
	return lost
}

// reportLost reports the packs that neither successors nor journals have made up for.
func (r *run) reportLost(ctx context.Context) {
	for _, p := range r.stillLost() {
		if p.lost.Unconfirmed = r.unconfirmed(p); p.lost.Unconfirmed {
			r.report.UnconfirmedPacks++
			r.report.UnconfirmedInstances += p.lost.Lost
			p.lost.Why = whyText(p.lost.Why + "; other sources may have supplied its instances, but the catalog is too old to confirm that")
		}
		if p.lost.Study == "" && r.cfg.Catalog != nil {
			if row, err := r.cfg.Catalog.Pack(ctx, p.Pack); err == nil {
				p.lost.Study = row.Study
			}
		}
		r.report.LostPacks++
		r.report.LostInstances += p.lost.Lost
		if len(r.report.Lost) < lostMax {
			r.report.Lost = append(r.report.Lost, *p.lost)
		}
		r.cfg.Log.Error("pack only partly rescued", "pack", p.Pack, "shards", p.lost.Shards, "needed", p.lost.Needed, "err", p.lost.Why)
	}
}
