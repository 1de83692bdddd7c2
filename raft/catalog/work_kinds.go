package catalog

import (
	"context"
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
)

// These kinds are views. Their rows lie in other tables and have commands of their own. Record and
// Records present the rows as work records, so that they can have envelopes too.
const (
	WorkPerformed WorkKind = 200 // a performed procedure step; the body is its N-CREATE
	WorkHidden    WorkKind = 201 // who hid an expired study
	WorkOwed      WorkKind = 202 // a study that waits to be forwarded, up to edition 5
	WorkDelivered WorkKind = 203 // what an AE has of a forwarded study
	WorkUser      WorkKind = 204 // a local user
	WorkEmergency WorkKind = 205 // the latest emergency access of a user or a token
	WorkCutoff    WorkKind = 206 // the last revocation of a user's sessions
	WorkRoute     WorkKind = 207 // a routing rule
)

// A KindOfWork is what the catalog knows about a kind of record.
type KindOfWork struct {
	Kind WorkKind
	// Setting is the prefix of the settings that a view presents. A record's key is the rest of the name.
	Setting string
	// NoBackup says why backups omit the records whose keys start with NoBackupOf. If it is empty,
	// backups carry all records.
	NoBackup, NoBackupOf string
}

const (
	whyNoPosition  = "a position in a feed means nothing in another ring"
	whyNoMigration = "a study that counts as copied may be lost, so a restored ring must list the source again"
)

var kindsOfWork = []KindOfWork{
	{Kind: WorkScheduled},
	{Kind: WorkItem},
	{Kind: WorkSubscription},
	{Kind: WorkHL7Message},
	{Kind: WorkHL7Part},
	{Kind: WorkHL7Seen},
	{Kind: WorkIdentity, NoBackup: whyNoPosition, NoBackupOf: "position"},
	{Kind: WorkOrder},
	{Kind: WorkReport},
	{Kind: WorkLink},
	{Kind: WorkDoubt},
	{Kind: WorkOutbound, NoBackup: whyNoPosition, NoBackupOf: "cursor "},
	{Kind: WorkErased},
	{Kind: WorkMigration, NoBackup: whyNoMigration},
	{Kind: WorkRemoteStudy, NoBackup: whyNoMigration},
	{Kind: WorkRemoteIndex, NoBackup: whyNoMigration},
	{Kind: WorkShare},
	{Kind: WorkPseudonym},
	{Kind: WorkSend},
	{Kind: WorkRouted, NoBackup: whyNoPosition, NoBackupOf: "c "},
	{Kind: WorkLabel},
	{Kind: WorkBatch},
	{Kind: WorkUpload},
	{Kind: WorkArrival},
	{Kind: WorkPerformed},
	{Kind: WorkHidden, Setting: "retention/hidden/"},
	{Kind: WorkOwed, Setting: "owed/"},
	{Kind: WorkDelivered, Setting: "delivered/"},
	{Kind: WorkUser, Setting: "people/user/"},
	{Kind: WorkEmergency, Setting: "emergency/"},
	{Kind: WorkCutoff, Setting: "people/cutoff/"},
	{Kind: WorkRoute, Setting: "route/rule/"},
}

// KindsOfWork returns all kinds of records.
func KindsOfWork() []KindOfWork { return slices.Clone(kindsOfWork) }

// About describes a kind. It returns the zero value for an unknown one.
func (k WorkKind) About() KindOfWork {
	if i := slices.IndexFunc(kindsOfWork, func(about KindOfWork) bool { return about.Kind == k }); i >= 0 {
		return kindsOfWork[i]
	}
	return KindOfWork{}
}

// rows returns the bytes that precede the key in each row of a kind.
func (k WorkKind) rows() []byte {
	switch {
	case k < WorkPerformed:
		return append(keyOf(tableWork), byte(k))
	case k == WorkPerformed:
		return keyOf(tablePerformed)
	}
	return appendKeyPrefix(keyOf(tableSetting), k.About().Setting)
}

// A getter reads one row of a state or a view. It returns nil if there is none.
type getter func(key []byte) ([]byte, error)

// record returns a record of any kind. Its number is zero if there is none.
func (get getter) record(kind WorkKind, key string) (WorkRecord, error) {
	value, err := get(appendKeyString(kind.rows(), key))
	if len(value) == 0 || err != nil {
		return WorkRecord{Kind: kind, Key: key}, err
	}
	return get.decode(kind, key, value)
}

// decode presents a row as a record. The number of a view changes with its row, but need not grow.
func (get getter) decode(kind WorkKind, key string, value []byte) (WorkRecord, error) {
	switch {
	case kind < WorkPerformed:
		row, err := decodeWorkRow(kind, key, value)
		return row.WorkRecord, err
	case kind == WorkPerformed:
		return get.performed(key, value)
	}
	sum := settingSum(value)
	return WorkRecord{Kind: kind, Key: key, Number: binary.BigEndian.Uint64(sum[:]) | 1, Body: value[min(1, len(value)):]}, nil
}

// performed presents a performed step. Its index is the AE that created it.
func (get getter) performed(uid string, value []byte) (WorkRecord, error) {
	row, err := decodePerformedRow(value)
	w := WorkRecord{Kind: WorkPerformed, Key: uid, Number: uint64(len(row.messages)), At: row.first}
	if err != nil || !row.created {
		return w, err
	}
	for _, id := range row.messages {
		key := keyPerformedMessage(uid, id)
		value, err := get(key)
		if err != nil {
			return w, err
		}
		if m, err := decodeMessageRow(key, value); m.Create || err != nil {
			w.Index, w.Body = m.CallingAE, m.Body
			return w, err
		}
	}
	return w, nil
}

// Record is Work for any kind, views included. If there is no record, its number is zero.
func (r *Reader) Record(ctx context.Context, kind WorkKind, key string) (w WorkRecord, err error) {
	err = r.read(ctx, func(v *view) error {
		w, err = getter(v.get).record(kind, key)
		return err
	})
	return w, err
}

// Records yields the records of a kind whose keys start with prefix and are not below from, in the
// order of their keys.
func (r *Reader) Records(ctx context.Context, kind WorkKind, prefix, from string) iter.Seq2[WorkRecord, error] {
	start := len(kind.rows())
	low, high := appendKeyPrefix(kind.rows(), max(prefix, from)), after(appendKeyPrefix(kind.rows(), prefix))
	return eachRowOf(ctx, r, low, high, func(v *view, row, value []byte) (WorkRecord, error) {
		key, _, ok := cutKeyString(row[start:])
		if !ok {
			return WorkRecord{}, fmt.Errorf("%w key of a record", ErrMalformed)
		}
		return getter(v.get).decode(kind, key, value)
	})
}

// CountWork counts the records of a kind whose Index starts with prefix, up to most.
func (r *Reader) CountWork(ctx context.Context, kind WorkKind, prefix string, most int) (n int, err error) {
	var known bool
	err = r.read(ctx, func(v *view) error {
		n, known, err = v.laneCount(kind, prefix)
		return err
	})
	if most > 0 {
		n = min(n, most)
	}
	if known || err != nil {
		return n, err
	}
	low := appendKeyPrefix(append(keyOf(tableWorkIndex), byte(kind)), clip(prefix, maxIndexBytes))
	for _, err := range eachRowIn(ctx, r, low, after(low), func(_, _ []byte) (WorkRecord, error) { return WorkRecord{}, nil }) {
		if n++; err != nil || n == most {
			return n, err
		}
	}
	return n, nil
}
