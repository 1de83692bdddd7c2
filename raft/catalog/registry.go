package catalog

import (
	"context"
	"fmt"
	"time"
)

// Roles are what a bearer of an HTTP token may do, as bits.
type Roles uint8

// The roles of HTTP tokens. Numbers are never given out again.
const (
	RoleRead  Roles = 1 << iota // search and retrieve
	RoleStore                   // store
	RoleAdmin                   // everything

	rolesKnown = 1<<iota - 1
)

// Bearer is an HTTP token as recorded: never the token, only its hash.
type Bearer struct {
	Name    string // whom it speaks for
	Hash    [32]byte
	Roles   Roles
	Created time.Time
	Expires time.Time // zero: never
	// Keys are which studies it finds and retrieves, as in the View of an AE; none: all.
	Keys []Key
}

// PutAE records an AE as it is from now on.
type PutAE struct{ AE AE }

// RemoveAE removes an AE; one that is not recorded stays so.
type RemoveAE struct{ Title string }

// PutBearer records an HTTP token. It is refused with CodeRaced when another has its name.
type PutBearer struct{ Bearer Bearer }

// RemoveBearer revokes an HTTP token; one that is not recorded stays so.
type RemoveBearer struct{ Name string }

func (PutAE) number() commandNumber        { return numberPutAE }
func (RemoveAE) number() commandNumber     { return numberRemoveAE }
func (PutBearer) number() commandNumber    { return numberPutBearer }
func (RemoveBearer) number() commandNumber { return numberRemoveBearer }

func (c RemoveAE) check() error { return checkTitle(c.Title) }

func (c PutBearer) check() error {
	if err := checkViewKeys("Bearer.Keys", c.Bearer.Keys); err != nil {
		return err
	}
	if c.Bearer.Roles == 0 || c.Bearer.Roles&^rolesKnown != 0 {
		return invalid("Bearer.Roles", "want known roles, at least one")
	}
	return RemoveBearer{Name: c.Bearer.Name}.check()
}

func (c RemoveBearer) check() error {
	if c.Name == "" {
		return invalid("Bearer.Name", "empty")
	}
	return checkText("Bearer.Name", c.Name)
}

// checkViewKeys bounds the keys of a view.
func checkViewKeys(field string, keys []Key) error {
	if len(keys) > MaxAEList {
		return invalid(field, "more than 64 entries in a list")
	}
	for _, k := range keys {
		if len(k.Values) > MaxAEList {
			return invalid(field, "more than 64 entries in a list")
		}
		for _, s := range k.Values {
			if err := checkText(field, s); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkTitle bounds an AE title (PS3.5 §6.2, AE).
func checkTitle(title string) error {
	if title == "" || len(title) > MaxTitleBytes {
		return invalid("AE.Title", "want 1 to 16 bytes")
	}
	return nil
}

// The layouts of a bearer in log entries and rows, of which the first is written that holds it all; an AE has layouts of its own:
//
//	1   name | hash [32] | roles u8 | created | expires
//	2   1 | keys, as of the view of an AE
const (
	bearerVersion     = 1
	bearerVersionLast = 2
)

func (t *Bearer) layout() byte {
	if len(t.Keys) > 0 {
		return bearerVersionLast
	}
	return bearerVersion
}

// edition: records in the latest layouts are as new as a command that older releases do not know, and so are notices.
func (c PutAE) edition() int {
	if c.AE.layout() == aeVersionForeign {
		return EditionVerdicts
	}
	if c.AE.Services&ServiceLinks != 0 {
		return EditionHL7
	}
	if c.AE.Notices >= NoticeStudies {
		return 3
	}
	return editionOfLayout(c.AE.layout() == aeVersionLast)
}

func (c PutBearer) edition() int { return editionOfLayout(c.Bearer.layout() == bearerVersionLast) }

func editionOfLayout(latest bool) int {
	if latest {
		return 2
	}
	return 1
}

func appendStrings(b []byte, list []string) []byte {
	b = appendUint(b, uint64(len(list)))
	for _, s := range list {
		b = appendString(b, s)
	}
	return b
}

func (d *decoder) strings() (list []string) {
	for n := d.count(MaxAEList); n > 0 && !d.bad; n-- {
		list = append(list, d.string(maxStringBytes))
	}
	return list
}

func appendBearer(b []byte, t Bearer) []byte {
	b = append(appendString(append(b, t.layout()), t.Name), t.Hash[:]...)
	b = appendTime(appendTime(append(b, byte(t.Roles)), t.Created), t.Expires)
	if t.layout() == bearerVersion {
		return b
	}
	return appendViewKeys(b, t.Keys)
}

// decodeBearer reads what follows the version.
func decodeBearer(d *decoder, version byte) (t Bearer) {
	t.Name = d.string(maxStringBytes)
	d.fixed(t.Hash[:])
	t.Roles = Roles(d.byte())
	t.Created, t.Expires = d.time(), d.time()
	if version == bearerVersionLast {
		t.Keys = decodeViewKeys(d)
	}
	return t
}

func (c PutAE) append(b []byte, _ *blobWriter) []byte        { return appendAE(b, c.AE) }
func (c RemoveAE) append(b []byte, _ *blobWriter) []byte     { return appendString(b, c.Title) }
func (c PutBearer) append(b []byte, _ *blobWriter) []byte    { return appendBearer(b, c.Bearer) }
func (c RemoveBearer) append(b []byte, _ *blobWriter) []byte { return appendString(b, c.Name) }

// decodeRegistryCommand reads the commands of this file. A layout of a newer program is ErrUnknownCommand.
func decodeRegistryCommand(n commandNumber, d *decoder) (Command, error) {
	switch n {
	case numberRemoveAE:
		return RemoveAE{Title: d.string(maxStringBytes)}, nil
	case numberRemoveBearer:
		return RemoveBearer{Name: d.string(maxStringBytes)}, nil
	case numberPutAE:
		v := d.byte()
		if (v < aeVersion || v > aeVersionForeign) && !d.bad {
			return nil, fmt.Errorf("%w: AE version %d", ErrUnknownCommand, v)
		}
		return PutAE{AE: decodeAE(d, v)}, nil
	case numberRemoveCA:
		return RemoveCA{Name: d.string(maxStringBytes)}, nil
	case numberPutCA:
		if v := d.byte(); v != caVersion && !d.bad {
			return nil, fmt.Errorf("%w: CA version %d", ErrUnknownCommand, v)
		}
		return PutCA{CA: decodeCA(d)}, nil
	case numberPutBearer:
		v := d.byte()
		if (v < bearerVersion || v > bearerVersionLast) && !d.bad {
			return nil, fmt.Errorf("%w: HTTP token version %d", ErrUnknownCommand, v)
		}
		return PutBearer{Bearer: decodeBearer(d, v)}, nil
	}
	return nil, fmt.Errorf("%w: command %d", ErrUnknownCommand, n)
}

// putRegistry writes a row of the registry, nil to remove it, and counts what changes, so that readers know when to look
// again.
func (s *state) putRegistry(key, row []byte) (Result, error) {
	known, err := s.get(key)
	if err != nil || (known == nil) == (row == nil) && string(known) == string(row) {
		return Result{}, err
	}
	n, err := s.count(metaRegistry)
	if err != nil {
		return Result{}, err
	}
	s.setCount(metaRegistry, n+1)
	s.set(key, row)
	return Result{}, nil
}

func (s *state) putAE(c PutAE) (Result, error) {
	return s.putRegistry(keyText(tableAE, c.AE.Title), appendAE(nil, c.AE))
}

func (s *state) putBearer(c PutBearer) (Result, error) {
	key := keyText(tableBearer, c.Bearer.Name)
	known, err := s.get(key)
	if err != nil {
		return Result{}, err
	}
	if known != nil {
		t, err := decodeBearerRow(known)
		if err != nil {
			return Result{}, s.fault(err)
		}
		if t.Hash != c.Bearer.Hash {
			return refuse(CodeRaced, "another HTTP token has this name; revoke it, or choose another name"), nil
		}
	}
	return s.putRegistry(key, appendBearer(nil, c.Bearer))
}

// decodeBearerRow reads a row of tableBearer.
func decodeBearerRow(b []byte) (Bearer, error) {
	d := &decoder{b: b}
	version := d.byte()
	if version < bearerVersion || version > bearerVersionLast {
		d.fail()
	}
	t := decodeBearer(d, version)
	return t, rowError("HTTP token", d)
}

// AEs returns the AEs of the registry in the order of their titles.
func (r *Reader) AEs(ctx context.Context) ([]AE, error) {
	return collect(eachRow(ctx, r, tableAE, func(_, value []byte) (AE, error) { return decodeAERow(value) }))
}

// Bearers returns the HTTP tokens in the order of their names.
func (r *Reader) Bearers(ctx context.Context) ([]Bearer, error) {
	return collect(eachRow(ctx, r, tableBearer, func(_, value []byte) (Bearer, error) { return decodeBearerRow(value) }))
}

// RegistryVersion returns how often AEs and HTTP tokens have changed: while it is the same, so are they.
func (r *Reader) RegistryVersion() (n uint64, err error) {
	err = r.read(context.Background(), func(v *view) error {
		row, err := v.get(keyMeta(metaRegistry))
		if row == nil || err != nil {
			return err
		}
		d := &decoder{b: row}
		n = d.uint()
		return rowError("counter", d)
	})
	return n, err
}
