package studyindex

import (
	"slices"
	"strings"
)

const (
	// fieldSound stands for the field in the rows of an order that list the studies with one sound.
	fieldSound Field = 0x80
	// soundStudies is the assumed length of such a list, which has no dictionary.
	soundStudies = 1000
)

// Sounds returns how a folded word sounds, or "". Its methods add the sounds of names to an index.
type Sounds func(word string) string

func (of Sounds) in(c *Card) (sounds []string) {
	if c == nil {
		return nil
	}
	for word := range strings.FieldsSeq(c[Name]) {
		if sound := of(word); sound != "" {
			sounds = append(sounds, sound)
		}
	}
	return sounds
}

func keySound(sound string) []byte { return keyOrder(fieldSound, sound+"\x00") }

// Replace is the function Replace for an index with sounds.
func (of Sounds) Replace(s Store, uid string, now *Card) error {
	was, err := storedCard(s.Get, uid)
	if err != nil || was == now || was != nil && now != nil && *was == *now {
		return err
	}
	for _, sound := range of.in(was) {
		s.Set(was.ref().append(keySound(sound)), nil)
	}
	for _, sound := range of.in(now) {
		s.Set(now.ref().append(keySound(sound)), []byte{})
	}
	return Replace(s, uid, now)
}

// Like is the studies whose name has a word with a sound.
func (of Sounds) Like(sound string) Source {
	has := func(c *Card) bool { return slices.Contains(of.in(c), sound) }
	return Source{field: Name, has: has, open: func(c *candidates) {
		c.lists = append(c.lists, list{keySound(sound), c.period})
		c.listed, c.places = c.listed+soundStudies, nil
	}}
}
