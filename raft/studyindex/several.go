package studyindex

import (
	"iter"
	"slices"
)

// This file lets one store hold several indexes, each under a prefix, and reads them as one.

// Under returns the store of the index whose keys have a prefix.
func (s Store) Under(prefix []byte) Store {
	return Store{
		Get: func(key []byte) ([]byte, error) { return s.Get(slices.Concat(prefix, key)) },
		Set: func(key, value []byte) { s.Set(slices.Concat(prefix, key), value) },
	}
}

// Card returns the card of a study, or nil.
func (s Store) Card(uid string) (*Card, error) { return storedCard(s.Get, uid) }

// Under is Store.Under for an iterator, which must be bounded to the prefix.
func Under(prefix []byte, it Iterator) Iterator { return prefixed{it, prefix} }

type prefixed struct {
	Iterator
	prefix []byte
}

func (p prefixed) SeekGE(key []byte) bool { return p.Iterator.SeekGE(slices.Concat(p.prefix, key)) }
func (p prefixed) SeekLT(key []byte) bool { return p.Iterator.SeekLT(slices.Concat(p.prefix, key)) }
func (p prefixed) Key() []byte            { return p.Iterator.Key()[len(p.prefix):] }

// A Found is a card with the number of the sequence that it came from.
type Found struct {
	*Card
	From int
}

// Merge joins sequences that are each in the order of q. Of equal cards, that of the earlier
// sequence comes first. An error ends the result.
func Merge(q Query, sequences ...iter.Seq2[*Card, error]) iter.Seq2[Found, error] {
	return func(yield func(Found, error) bool) {
		order, heads := newSorter(&q, nil, nil), make([]ranked, len(sequences))
		var pulls []func() (*Card, error, bool)
		advance := func(i int) bool {
			c, err, ok := pulls[i]()
			if heads[i] = (ranked{}); err != nil {
				yield(Found{}, err)
			} else if ok {
				heads[i] = order.rank(c)
			}
			return err == nil
		}
		for i, sequence := range sequences {
			next, stop := iter.Pull2(sequence)
			defer stop()
			if pulls = append(pulls, next); !advance(i) {
				return
			}
		}
		for {
			first := -1
			for i, head := range heads {
				if head.card != nil && (first < 0 || order.compare(head, heads[first]) < 0) {
					first = i
				}
			}
			if first < 0 || !yield(Found{heads[first].card, first}, nil) || !advance(first) {
				return
			}
		}
	}
}
