// Package licence decides which licences Osteon may ship, and reads and formats their texts.
// Only the build's tools use it.
package licence

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// allowed lists the licences that any component may have, by SPDX identifier. Each has a phrase by
// which its text is recognised. A licence without a phrase shares that of another.
var allowed = map[string]string{
	"0BSD":          "",
	"Apache-2.0":    "apache license version 2 0",
	"BSD-2-Clause":  "redistribution and use in source and binary forms with or without modification",
	"BSD-3-Clause":  "",
	"BSL-1.0":       "boost software license version 1 0",
	"BlueOak-1.0.0": "blue oak model license",
	"CC0-1.0":       "cc0 1 0 universal",
	"IJG":           "work of the independent jpeg group",
	"ISC":           "distribute this software for any purpose with or without fee is hereby granted",
	"MIT":           "permission is hereby granted free of charge to any person obtaining a copy",
	"MPL-2.0":       "mozilla public license version 2 0",
	"OFL-1.1":       "sil open font license version 1 1",
	"Unlicense":     "free and unencumbered software released into the public domain",
	"Zlib":          "the origin of this software must not be misrepresented",
}

// restrictions are phrases of terms that may stand in one file with an allowed licence.
var restrictions = []string{
	"general public license", "gpl", "lgpl", "agpl", "commons clause", "business source license",
	"server side public license", "elastic license", "non commercial use", "noncommercial",
	"all advertising materials", "good not evil",
}

// secondaryLicences matches the definition in which the MPL itself names the GNU licences.
var secondaryLicences = regexp.MustCompile(`secondary license means either .{0,250} those licenses`)

const advice = "use another library, or review the terms and extend cmd/internal/licence/policy.go"

// CheckText returns an error unless text holds an allowed licence and no known restriction.
func CheckText(text string) error {
	text = " " + secondaryLicences.ReplaceAllString(words(text), "") + " "
	for _, phrase := range restrictions {
		if strings.Contains(text, " "+phrase+" ") {
			return fmt.Errorf("the licence mentions %q; %s", phrase, advice)
		}
	}
	for _, phrase := range allowed {
		if phrase != "" && strings.Contains(text, phrase) {
			return nil
		}
	}
	return fmt.Errorf("the licence is not a listed one; %s", advice)
}

// CheckName returns an error unless an SPDX expression is allowed. It refuses inner parentheses.
func CheckName(expression string) error {
	flat := strings.TrimSuffix(strings.TrimPrefix(expression, "("), ")")
	isUnlisted := func(name string) bool {
		_, listed := allowed[strings.TrimSuffix(name, " WITH LLVM-exception")]
		return !listed
	}
	for choice := range strings.SplitSeq(flat, " OR ") {
		names := strings.Split(choice, " AND ")
		if !strings.ContainsAny(flat, "()") && !slices.ContainsFunc(names, isUnlisted) {
			return nil
		}
	}
	return fmt.Errorf("the licence %q is not a listed one; %s", expression, advice)
}

var nonWord = regexp.MustCompile(`[^\pL\pN]+`)

// words drops the case, punctuation and line breaks in which copies of one licence differ.
func words(text string) string {
	return strings.TrimSpace(nonWord.ReplaceAllString(strings.ToLower(text), " "))
}
