// Package setting declares every key of the catalog's settings table, with the type of its value.
//
// The table is a replicated map from names to bytes. Code reads and writes it through the keys in
// keys.go, so that a name and its encoding stand in one place:
//
//	name, err := setting.RingName.Get(cat)
//	err = member.Do(ctx, by, setting.Timezone.Key("north").Put("Europe/Berlin"))
//
// Names and encodings are a stored format and never change. An empty value removes a setting.
package setting

import (
	"context"
	"fmt"
	"iter"
	"strings"

	"osteon/raft/catalog"
)

// A Source is a catalog, or a reader of one.
type Source interface {
	Setting(name string) ([]byte, error)
	EachSetting(ctx context.Context, prefix string) iter.Seq2[catalog.NamedSetting, error]
}

// A Key names one setting, whose value is a T.
type Key[T any] struct {
	name  string
	codec codec[T]
}

// Name returns the name under which the value is stored.
func (k Key[T]) Name() string { return k.name }

// Get returns the value. It returns the zero value and catalog.ErrNotFound if none is set.
func (k Key[T]) Get(from Source) (value T, err error) {
	stored, err := from.Setting(k.name)
	if err != nil {
		return value, err
	}
	return k.Decode(stored)
}

// Decode reads a stored value.
func (k Key[T]) Decode(stored []byte) (T, error) {
	value, err := k.codec.decode(stored)
	if err != nil {
		err = fmt.Errorf("setting %s: %w", k.name, err)
	}
	return value, err
}

// Put returns the command that sets the value.
func (k Key[T]) Put(value T) catalog.PutSetting {
	return catalog.PutSetting{Key: k.name, Value: k.codec.encode(value)}
}

// Remove returns the command that removes the setting.
func (k Key[T]) Remove() catalog.PutSetting { return catalog.PutSetting{Key: k.name} }

// A Family is a set of settings whose names share a prefix and whose values are each a T.
type Family[T any] struct {
	prefix string
	codec  codec[T]
}

// Prefix returns the beginning of every name in the family.
func (f Family[T]) Prefix() string { return f.prefix }

// Key returns the member with the given ID, which is the rest of its name.
func (f Family[T]) Key(id string) Key[T] { return Key[T]{f.prefix + id, f.codec} }

// An Entry is one stored member of a family.
type Entry[T any] struct {
	Key[T]
	ID     string
	Stored []byte
}

// Value decodes the entry. The caller decides whether one faulty entry stops it.
func (e Entry[T]) Value() (T, error) { return e.Decode(e.Stored) }

// Each yields the members in the order of their IDs, all from one moment.
func (f Family[T]) Each(ctx context.Context, from Source) iter.Seq2[Entry[T], error] {
	return func(yield func(Entry[T], error) bool) {
		for s, err := range from.EachSetting(ctx, f.prefix) {
			id := strings.TrimPrefix(s.Name, f.prefix)
			if !yield(Entry[T]{f.Key(id), id, s.Value}, err) {
				return
			}
		}
	}
}

// All returns what Each yields. It is for families with few members.
func (f Family[T]) All(ctx context.Context, from Source) (all []Entry[T], err error) {
	for e, err := range f.Each(ctx, from) {
		if err != nil {
			return all, err
		}
		all = append(all, e)
	}
	return all, nil
}
