package identity

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// This file lets erasures outlast a restore to an earlier time.

const whyBridged = "Both were linked to an identity that has been erased."

// ofPerson ends the key of a person's mark, so that a later erasure of a study cannot replace it.
const ofPerson = "p"

func markOf(c *catalog.Catalog, p catalog.PatientKey) string {
	return fmt.Sprintf("%x", setting.PersonHash(c, p))
}

// marksOf returns the entries of setting.ErasedIDs for an erasure.
func marksOf(ctx context.Context, c *catalog.Catalog, e Erased) (map[string]setting.ErasedID, error) {
	marks := map[string]setting.ErasedID{}
	for key, at := range e.Patients {
		marks[markOf(c, key)] = setting.ErasedID{Version: 1, At: at}
	}
	people, err := record.NewStore(record.Config{Catalog: c}).People(ctx, record.Erased(e))
	for _, ids := range people {
		for _, key := range ids {
			marks[markOf(c, key)+ofPerson] = setting.ErasedID{Version: 1, At: e.Patients[key], Person: true}
		}
	}
	return marks, err
}

// markErased records the erased IDs before their records go.
func (s *Service) markErased(ctx context.Context, e Erased) error {
	if !s.cfg.Catalog.Reached(catalog.EditionBackup) {
		return nil
	}
	marks, err := marksOf(ctx, s.cfg.Catalog, e)
	if err != nil {
		return err
	}
	var commands []catalog.Command
	for _, id := range slices.Sorted(maps.Keys(marks)) {
		commands = append(commands, setting.ErasedIDs.Key(id).Put(marks[id]))
	}
	return s.propose(ctx, commands...)
}

// ErasedSince returns the IDs that were erased between the two catalogs. It includes those whose records
// were still to be removed. It also sets w.RequestsAbout.
func ErasedSince(ctx context.Context, w *catalog.Rewind) (catalog.ErasedIDs, error) {
	notes, err1 := w.Newest.ErasedStudies(ctx)
	pending, err2 := New(Config{Catalog: w.Newest}).erasedBy(ctx, notes)
	marks, err3 := marksOf(ctx, w.Newest, pending)
	err4 := w.Settings(ctx, setting.ErasedIDs.Prefix(), func(id string, old, last []byte) []byte {
		if _, known := marks[id]; !known && last != nil {
			mark, err := setting.ErasedIDs.Key(id).Decode(last)
			marks[id], err3 = mark, cmp.Or(err3, err)
		}
		return old
	})
	requests, err5 := requestsByPerson(ctx, w.Newest)
	w.RequestsAbout = func(p catalog.PatientKey) [][16]byte { return requests[markOf(w.Newest, p)] }
	return func(p catalog.PatientKey) (time.Time, bool) {
		id := markOf(w.Newest, p)
		return marks[id].At, marks[id+ofPerson].Person
	}, errors.Join(err1, err2, err3, err4, err5)
}

// requestsByPerson returns the requests for erasure by the markOf the patient whom they name.
func requestsByPerson(ctx context.Context, c *catalog.Catalog) (map[string][][16]byte, error) {
	all, err := setting.ErasedPeople.All(ctx, c)
	requests := map[string][][16]byte{}
	for _, e := range all {
		if id, _ := hex.DecodeString(e.ID); len(id) == 16 {
			person := hex.EncodeToString(e.Stored)
			requests[person] = append(requests[person], [16]byte(id))
		}
	}
	return requests, err
}

// EraseAgain removes the records that erasures have removed since the earlier catalog. It covers the kinds
// of all packages in the program. Identities that an erased one connected stay linked.
func EraseAgain(ctx context.Context, w *catalog.Rewind, erased catalog.ErasedIDs) error {
	before := New(Config{Catalog: w.Earlier})
	err := w.Records(ctx, catalog.WorkLink, func(_, last catalog.WorkRecord) error {
		var l link
		if record.DecodeJSON(last, &l, &l.Version, recordVersion) != nil || l.Why != whyBridged || l.Removed {
			return nil
		}
		if g, err := before.groupOf(ctx, l.Patients[0]); err != nil || !g.has(l.Patients[1]) {
			return err
		}
		pointer, err := w.Newest.Record(ctx, last.Kind, "to"+last.Key)
		return errors.Join(err, w.Take(pointer), w.Take(last))
	})
	if err != nil {
		return err
	}
	return record.EraseAgain(ctx, w, erased)
}
