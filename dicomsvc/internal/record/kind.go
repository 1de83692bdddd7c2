// Package record keeps the replicated records of all services.
//
// A service declares a [Kind] and gets a typed [Table]. The table checks versions, retries after a
// race, and waits until the local catalog has applied a change. Each record has an [Envelope], which
// is derived from its body and indexed by the catalog. The envelope and the kind's [Rules] drive
// erasure, expiry and the removal of an owner, so a service has no loops of its own for these.
//
// Before edition 6 the catalog has no index of envelopes. Lookups then read all records of a kind.
package record

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"osteon/raft/catalog"
)

// OnIdentity says what a merge, a move or a change of ID does to a record.
type OnIdentity string

// The rules for a change of identity.
const (
	NamesNobody     OnIdentity = "names nobody"
	FollowsStudy    OnIdentity = "follows its study"     // whose patient is looked up at each use
	FollowsMerges   OnIdentity = "follows merges"        // which are applied at each use
	KeepsFirstName  OnIdentity = "keeps the first ID"    // it shows the patient as its sender named them
	StaysWithPerson OnIdentity = "stays with its person" // it stops while its study is somebody else's
)

// OnErasure says which erasures remove a record.
type OnErasure string

// The rules for an erasure.
const (
	NothingToErase OnErasure = "nothing to erase"
	// GoesWithMain is for the records that Parts of another kind returns.
	GoesWithMain OnErasure = "goes with its main record"
	// GoesWithItsStudy removes a record only with one of its studies.
	GoesWithItsStudy OnErasure = "goes with its study"
	// GoesWithStudies removes a record with one of its studies, or with the last study of a patient.
	GoesWithStudies OnErasure = "goes with its study or its patient's last study"
	// GoesWithPerson removes a record with one of its studies, or if a request named its patient. A
	// patient whose only study is erased may still have an appointment.
	GoesWithPerson OnErasure = "goes with its study or its person"
)

// OnOwnerLoss says what happens to a record when its user is removed or its token is revoked.
type OnOwnerLoss string

// The rules for the loss of an owner.
const (
	NoOwner       OnOwnerLoss = "no owner"
	OutlivesOwner OnOwnerLoss = "outlives its owner"
	EndsWithOwner OnOwnerLoss = "ends with its owner"
)

// OnExpiry says whether a record expires.
type OnExpiry string

// The rules for expiry.
const (
	Expires      OnExpiry = "expires" // at Envelope.Expires
	UntilRemoved OnExpiry = "stays until it is removed"
)

// InBackup says whether backups carry a record. catalog.KindsOfWork gives the reasons for omissions.
type InBackup string

// The rules for backups.
const (
	Carried       InBackup = "carried"
	CarriedInPart InBackup = "carried in part"
	Omitted       InBackup = "omitted"
)

// Rules say what the events outside a service do to its records. Every field is required.
type Rules struct {
	Identity  OnIdentity
	Erasure   OnErasure
	OwnerLoss OnOwnerLoss
	Expiry    OnExpiry
	Backup    InBackup
}

// A Kind declares records whose values are each a T. A T holds its own key, and the number of the
// record from which it was read.
type Kind[T any] struct {
	Number catalog.WorkKind
	// Name is the plural that an admin reads, such as "shared links".
	Name string
	// Holds selects the keys of this kind, if several kinds share a Number.
	Holds func(key string) bool
	Rules Rules

	Decode func(catalog.WorkRecord) (T, error)
	// Encode is nil for a view, whose rows have their own commands.
	Encode func(T) (Row, error)
	// Blank returns the value that Load and Update use for a key without a record.
	Blank func(key string) T
	// Envelope may be nil if the records name nobody and do not expire.
	Envelope func(Source, T) (Envelope, error)

	// The remaining fields are optional.

	// Parts returns the removals of the records that go with a record. They are applied first.
	Parts func(Source, T) ([]Change, error)
	// Needed reports whether a record must outlive its expiry for now.
	Needed func(Source, T) (bool, error)
	// End returns the record as it is after the loss of its owner. Its envelope must then name no
	// owner. If End is nil, the record is removed.
	End func(value T, now time.Time) T
	// Grant describes a record that still gives its studies to somebody, or returns "". It is required
	// for StaysWithPerson, and previews of corrections show it.
	Grant func(value T, now time.Time) string
	// Mentions decides whether an erasure concerns a record whose envelope is Unsure.
	Mentions func(Source, T, Erased) (bool, error)
	// BeforeErasure returns changes that must precede a record's erasure. Its error postpones the
	// erasure of all kinds, so a kind that has it is erased first.
	BeforeErasure func(Source, T) ([]Change, error)
	// Undecided returns the Mark inside a value that an erasure must not remove, or else nil. Such a
	// kind needs the rule GoesWithPerson. Its service calls Store.MarkMissed and Mark.Uncover.
	Undecided func(T) *Mark
	// Unread reports whether a value's envelope may still gain patients and studies. An erasure that
	// came after the value stays incomplete meanwhile. A kind that has Undecided needs it.
	Unread func(T) bool
}

// A Source is what the functions of a Kind may read.
type Source struct {
	Context context.Context
	Catalog *catalog.Reader
	// Issuer is the issuer of the Patient IDs that name none.
	Issuer string
	// Changed is when the record was last changed. It is set for Kind.Envelope only.
	Changed time.Time
}

// A Declared kind is a Kind without its type.
type Declared = Kind[any]

// declared holds the kinds in the order of their erasure. Only Register changes it.
var declared []*Declared

// Kinds returns the kinds that the program's packages have registered.
func Kinds() []*Declared { return slices.Clone(declared) }

// Register declares a kind. Call it only to initialize a package's variable. It panics if the
// declaration is incomplete, so no program with such a kind can start.
func Register[T any](k Kind[T]) Table[T] {
	d := &Declared{
		Number: k.Number, Name: k.Name, Holds: k.Holds, Rules: k.Rules,
		Decode:   func(w catalog.WorkRecord) (any, error) { return k.Decode(w) },
		Encode:   func(v any) (Row, error) { return k.Encode(v.(T)) },
		Blank:    func(key string) any { return k.Blank(key) },
		Envelope: untyped(k.Envelope), Parts: untyped(k.Parts), Needed: untyped(k.Needed), BeforeErasure: untyped(k.BeforeErasure),
	}
	if k.Mentions != nil {
		d.Mentions = func(s Source, v any, e Erased) (bool, error) { return k.Mentions(s, v.(T), e) }
	}
	if k.Undecided != nil {
		d.Undecided = func(v any) *Mark { return k.Undecided(v.(T)) }
		d.Unread = func(v any) bool { return k.Unread(v.(T)) }
	}
	if k.End != nil {
		d.End = func(v any, now time.Time) any { return k.End(v.(T), now) }
	}
	if k.Grant != nil {
		d.Grant = func(v any, now time.Time) string { return k.Grant(v.(T), now) }
	}
	add(d)
	return Table[T]{d, k.Decode}
}

func untyped[T, R any](f func(Source, T) (R, error)) func(Source, any) (R, error) {
	if f == nil {
		return nil
	}
	return func(s Source, v any) (R, error) { return f(s, v.(T)) }
}

func add(d *Declared) {
	if err := check(d); err != nil {
		panic(fmt.Sprintf("record: the kind %d (%s) %v", d.Number, d.Name, err))
	}
	if d.Holds == nil {
		d.Holds = func(string) bool { return true }
	}
	rank := func(d *Declared) int {
		if d.BeforeErasure != nil {
			return int(d.Number) - 256
		}
		return int(d.Number)
	}
	declared = append(declared, d)
	slices.SortStableFunc(declared, func(a, b *Declared) int { return cmp.Compare(rank(a), rank(b)) })
}

func check(d *Declared) error {
	r, about, backup := d.Rules, d.Number.About(), Carried
	if about.NoBackupOf != "" {
		backup = CarriedInPart
	} else if about.NoBackup != "" {
		backup = Omitted
	}
	switch {
	case d.Name == "" || about.Kind == 0:
		return errors.New("needs a name, and a row in the catalog's table of kinds")
	case r.Identity == "" || r.Erasure == "" || r.OwnerLoss == "" || r.Expiry == "" || r.Backup == "":
		return errors.New("must set every field of Rules")
	case r.Backup != backup:
		return fmt.Errorf("declares %q for backups, but the catalog's table of kinds says %q", r.Backup, backup)
	case r.Identity != NamesNobody && r.Erasure == NothingToErase:
		return errors.New("names patients or studies, so an erasure must remove it")
	case r.Identity == StaysWithPerson && d.Grant == nil:
		return errors.New("needs a Grant for its rule on identities")
	case d.Envelope == nil && (r.erasable() || r.OwnerLoss != NoOwner || r.Expiry == Expires):
		return errors.New("needs an Envelope for its rules")
	}
	return nil
}

func (r Rules) erasable() bool { return r.Erasure != NothingToErase && r.Erasure != GoesWithMain }

// KindOf returns the kind of a record, or nil if no package of this program declares it.
func KindOf(w catalog.WorkRecord) *Declared {
	for _, d := range declared {
		if d.Number == w.Kind && d.Holds(w.Key) {
			return d
		}
	}
	return nil
}
