package ledger

import (
	"context"
	"slices"

	"osteon/raft/catalog"
)

// A Mapping gives a patient of a source another identity here.
type Mapping struct {
	// From is the identity at the source. An empty issuer stands for any.
	From catalog.PatientKey `json:"from"`
	To   catalog.PatientKey `json:"to"`
}

func mappingShelf(source string) string { return "m " + source + `\` }

func mappingKey(source string, from catalog.PatientKey) string {
	return "map " + source + `\` + from.ID + `\` + from.Issuer
}

// PutMappings replaces the table of ID mappings of a source.
func (l *Ledger) PutMappings(ctx context.Context, source string, table []Mapping) error {
	kept := make(map[string]bool, len(table))
	for batch := range slices.Chunk(table, 4*BatchMax) {
		var changes []catalog.PutWork
		for _, m := range batch {
			w, err := l.get(ctx, catalog.WorkMigration, mappingKey(source, m.From))
			if err != nil {
				return err
			}
			if change := put(w.Kind, w.Key, mappingShelf(source), w.Number, m); !kept[w.Key] && !slices.Equal(change.Body, w.Body) {
				changes = append(changes, change)
			}
			kept[w.Key] = true
		}
		if err := l.commitAll(ctx, changes...); err != nil {
			return err
		}
	}
	var removals []catalog.PutWork
	for w, err := range l.catalog.WorkBetween(ctx, catalog.WorkMigration, mappingShelf(source), mappingShelf(source)) {
		if err != nil {
			return err
		}
		if !kept[w.Key] {
			removals = append(removals, w.Removal())
		}
	}
	for batch := range slices.Chunk(removals, 4*BatchMax) {
		if err := l.commitAll(ctx, batch...); err != nil {
			return err
		}
	}
	return nil
}

// Mapped returns the identity that a patient of a source has here. It is from if no row applies.
func (l *Ledger) Mapped(ctx context.Context, source string, from catalog.PatientKey) (catalog.PatientKey, error) {
	for _, key := range []catalog.PatientKey{from, {ID: from.ID}} {
		w, err := l.get(ctx, catalog.WorkMigration, mappingKey(source, key))
		if err != nil {
			return from, err
		}
		if w.Number != 0 {
			m, err := decode[Mapping](w)
			return m.To, err
		}
	}
	return from, nil
}
