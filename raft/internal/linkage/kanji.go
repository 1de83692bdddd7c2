package linkage

import (
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/ikawaha/kagome-dict/ipa"
)

// This file reads Japanese names in kanji. The dictionary takes 90 MB, and is loaded at its first use.

// kanjiMax bounds the characters of a name that is read, and readingsMax the readings of its parts.
const kanjiMax, readingsMax = 8, 512

var (
	romaji = regexp.MustCompile(`^(n|m|([kgsztdnhfbpmrwyj]|ch|sh|ts|[kgnhbpmr]y|kk|ss|tt|pp|tch|ssh)?[aeiou]h?)+$`)
	// These turn Hepburn, Kunrei and the letters that romanized makes of kana into one spelling.
	kunrei     = strings.NewReplacer("tch", "ch", "shi", "si", "sh", "sy", "chi", "ti", "ch", "ty", "tsu", "tu", "fu", "hu", "ji", "zi", "j", "zy", "di", "zi", "du", "zu")
	contracted = strings.NewReplacer("iy", "y", "ou", "o", "mb", "nb", "mp", "np", "mm", "nm")
	longO      = regexp.MustCompile(`oh([^aeiouy]|$)`)
	silentKana = strings.NewReplacer("ッ", "", "ー", "")
)

func plainRomaji(word string) string {
	return undoubled(contracted.Replace(longO.ReplaceAllString(kunrei.Replace(word), "o$1")))
}

// isJapanese reports whether a name in letters or kana could be a Japanese one.
func isJapanese(n name) bool {
	isForeign := func(word string) bool { return len(word) > 1 && !romaji.MatchString(word) }
	return n.script == syllables && !n.isKorean || n.script == latin && !slices.ContainsFunc(slices.Concat(n.family, n.given), isForeign)
}

// kanaOf returns the ways to read some kanji, those of the longest words first.
func kanaOf(kanji string) (list []string) {
	if kanji == "" {
		return []string{""}
	}
	d := ipa.Dict()
	lengths, ids := d.Index.CommonPrefixSearch(kanji)
	for i, length := range slices.Backward(lengths) {
		rests := kanaOf(kanji[length:])
		for _, id := range ids[i] {
			features := d.Contents[id] // they end with the reading and the pronunciation
			for j := 0; j < len(rests) && len(list) < readingsMax; j++ {
				if kana := features[len(features)-2] + rests[j]; !slices.Contains(list, kana) {
					list = append(list, kana)
				}
			}
		}
	}
	return list
}

// readAs returns the word of a name that is a reading of some kanji, or else their first reading.
func readAs(kanji string, other name) (reading []string) {
	all := slices.Concat(other.family, other.given)
	for _, kana := range kanaOf(kanji) {
		word := plainRomaji(romanized(silentKana.Replace(kana)))
		if i := slices.IndexFunc(all, func(w string) bool { return plainRomaji(w) == word }); i >= 0 {
			return all[i : i+1]
		}
		if reading == nil {
			reading = words(strings.NewReplacer("sy", "sh", "ty", "ch", "ti", "chi", "zy", "j", "zi", "ji", "hu", "fu").Replace(word))
		}
	}
	return reading
}

// compareWithKanji compares a with the Japanese readings of a name. given is empty if family holds all.
func compareWithKanji(a name, family, given string) match {
	best, all := unreadable, family+given
	if utf8.RuneCountInString(all) > kanjiMax {
		return best
	}
	for cut := range all + " " {
		if cut == 0 || given != "" && cut != len(family) {
			continue
		}
		read := name{family: readAs(all[:cut], a), given: readAs(all[cut:], a)}
		if len(read.family) == 0 || len(read.given) == 0 && cut < len(all) {
			continue
		}
		if m := compareGroups(read, a); m.given.role == plain && (best == unreadable || m.weight() > best.weight()) {
			best = m
		}
	}
	return best
}
