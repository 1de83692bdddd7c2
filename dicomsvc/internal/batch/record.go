package batch

import (
	"fmt"
	"math"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

// A batch is one head under its ID, and one item for each study under ID/NUMBER. Both are JSON. The
// head names no patient, so an erasure removes only that patient's items.
const (
	recordVersion = 1
	// contentVersion is that of a head with a Content or a Disc, which need edition 7.
	contentVersion = 2

	indexHeads   = "h "
	indexRunning = indexHeads + "0 " // the heads that the worker looks at
	indexResting = indexHeads + "1 "
)

type head struct {
	Version int `json:"version"`
	Task
	Total int `json:"total"`
	// Parts has the number of the last item in each ZIP of a download.
	Parts   []int                 `json:"parts,omitempty"`
	By      string                `json:"by"`
	ByKind  catalog.PrincipalKind `json:"by_kind"`
	Owner   record.Owner          `json:"owner,omitempty"`
	Mandate string                `json:"mandate,omitempty"`
	Created time.Time             `json:"created"`
	// FormerRing is that setting at the start. It differs in a ring that was made from a backup.
	FormerRing string `json:"former_ring,omitempty"`
	Running    bool   `json:"running,omitempty"`
	// Cancelled says why the batch was cancelled.
	Cancelled string `json:"cancelled,omitempty"`

	id   string
	base uint64
}

// cancel leaves it to the worker to end the items and their sends.
func (h *head) cancel(why string) { h.Cancelled, h.Running = why, true }

func (h *head) delegate() catalog.Principal {
	return access.Delegate(catalog.Principal{Kind: h.ByKind, Name: h.By}, access.DoorBatch, h.Mandate, h.Created)
}

func (h *head) owner(s record.Source) (record.Owner, error) {
	if h.Owner != "" {
		return h.Owner, nil
	}
	return s.OwnerAt(h.delegate(), h.Created)
}

// The states of an item.
const (
	waiting   = "waiting"
	active    = "active" // in the outgoing queue, or in a ZIP that has not ended
	done      = "done"
	partial   = "partial" // done, but objects were held back or are still awaited
	failed    = "failed"
	cancelled = "cancelled"
)

type item struct {
	Version int    `json:"version"`
	Batch   string `json:"batch"`
	Number  int    `json:"number"`
	Study   string `json:"study"`
	// Holder is the study's patient when the study was chosen. It is nil if the study failed at once.
	Holder  *catalog.Holder `json:"holder,omitempty"`
	State   string          `json:"state"`
	Problem string          `json:"problem,omitempty"`
	Entry   string          `json:"entry,omitempty"` // in the outgoing queue
	Expires time.Time       `json:"expires"`

	base uint64
}

func itemKey(batch string, number int) string { return fmt.Sprintf("%s/%06d", batch, number) }
func itemIndex(batch, state string) string    { return "i " + batch + " " + state + " " }

var heads = record.Register(record.Kind[*head]{
	Number: catalog.WorkBatch, Name: "batches",
	Holds: func(key string) bool { return !strings.Contains(key, "/") },
	Rules: record.Rules{
		Identity: record.NamesNobody, Erasure: record.NothingToErase, OwnerLoss: record.EndsWithOwner,
		Expiry: record.Expires, Backup: record.Carried,
	},
	Decode: func(w catalog.WorkRecord) (*head, error) {
		h := &head{id: w.Key, base: w.Number}
		return h, record.DecodeJSON(w, h, &h.Version, contentVersion)
	},
	Encode: func(h *head) (record.Row, error) {
		if h.Content != "" || h.Disc {
			h.Version = contentVersion
		}
		shelf := indexResting
		if h.Running {
			shelf = indexRunning
		}
		return record.JSON(h.id, h.base, fmt.Sprintf("%s%019d", shelf, math.MaxInt64-h.Created.UnixNano()), h)
	},
	Envelope: func(s record.Source, h *head) (e record.Envelope, err error) {
		if e.Expires = h.Created.Add(keptFor); h.Cancelled == "" {
			e.Owner, err = h.owner(s)
		}
		return e, err
	},
	End: func(h *head, _ time.Time) *head {
		h.cancel(ownerRemoved)
		return h
	},
})

var items = record.Register(record.Kind[*item]{
	Number: catalog.WorkBatch, Name: "studies of batches",
	Holds: func(key string) bool { return strings.Contains(key, "/") },
	Rules: record.Rules{
		Identity: record.StaysWithPerson, Erasure: record.GoesWithStudies, OwnerLoss: record.NoOwner,
		Expiry: record.Expires, Backup: record.Carried,
	},
	Decode: func(w catalog.WorkRecord) (*item, error) {
		it := &item{base: w.Number}
		return it, record.DecodeJSON(w, it, &it.Version, recordVersion)
	},
	Encode: func(it *item) (record.Row, error) {
		return record.JSON(itemKey(it.Batch, it.Number), it.base, itemIndex(it.Batch, it.State), it)
	},
	Envelope: func(_ record.Source, it *item) (record.Envelope, error) {
		e := record.Envelope{Studies: []string{it.Study}, Expires: it.Expires}
		if it.Holder != nil {
			e.Patients = []catalog.PatientKey{it.Holder.Patient}
		}
		return e, nil
	},
	Grant: func(it *item, _ time.Time) string {
		if it.State != waiting {
			return ""
		}
		return "batch " + it.Batch + ", waiting"
	},
})
