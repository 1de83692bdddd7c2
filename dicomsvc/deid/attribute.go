package deid

import (
	"regexp"
	"strings"
	"sync"

	"osteon/dicomsvc/dicom"
)

var (
	typedTag    = regexp.MustCompile(`^\(?(?:0?x)?([0-9a-f]{4})[,:|]?(?:0x)?([0-9a-f]{4})\)?$`)
	punctuation = strings.NewReplacer("'s", "", "’s", "", "'", "", "_", "", "-", "", "/", "")
)

var lowerKeywords = sync.OnceValue(func() map[string]dicom.Tag {
	tags := map[string]dicom.Tag{}
	for keyword, tag := range dicom.Keywords() {
		tags[strings.ToLower(keyword)] = tag
	}
	return tags
})

// Tag returns the tag that e.Attribute names. Case, spaces and punctuation do not matter, so
// "series description" and "0008,103e" name the same attribute.
func (e Exception) Tag() (dicom.Tag, bool) {
	if tag, ok := dicom.ParseTag(e.Attribute); ok {
		return tag, true
	}
	name := punctuation.Replace(strings.Join(strings.Fields(strings.ToLower(e.Attribute)), ""))
	if digits := typedTag.FindStringSubmatch(name); digits != nil {
		return dicom.ParseTag(digits[1] + digits[2])
	}
	tag, ok := lowerKeywords()[name]
	return tag, ok
}

// NeedsUTF8 reports whether the exception's value has characters beyond ASCII.
func (e Exception) NeedsUTF8() bool {
	return strings.ContainsFunc(e.Value, func(r rune) bool { return r > 0x7F })
}
