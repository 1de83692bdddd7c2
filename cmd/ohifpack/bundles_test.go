package main

import (
	"reflect"
	"testing"
)

func TestBundlesAreStampedAndEscaped(t *testing.T) {
	files := []file{
		{"7.bundle.ab.js", []byte(`load("8.bundle.c4.js", "8.bundle.css", "é \é \\é 😀")`)},
		{"app.bundle.css", []byte("é")},
	}
	want := []file{
		{"7.bundle.s1.ab.js", []byte(`load("8.bundle.s1.c4.js", "8.bundle.css", "\u00e9 \u00e9 \\\u00e9 \ud83d\ude00")`)},
		files[1],
	}
	if finishBundles(files, "s1"); !reflect.DeepEqual(files, want) {
		t.Errorf("got %q, want %q", files, want)
	}
}

func TestCompactingKeepsLicences(t *testing.T) {
	const readable = "// SPDX-License-Identifier: LGPL-2.1+\nf( 1 );"
	files := []file{{"a.js", []byte("/*! MIT */\n// why\nf( '// text' );")}, {"b.js", []byte(readable)}}
	want := []file{{"a.js", []byte("/*! MIT */f(\"// text\");\n")}, files[1]}
	if err := compactBundles(files, []string{"*.js"}); err != nil || !reflect.DeepEqual(files, want) {
		t.Errorf("got %q, %v, want %q", files, err, want)
	}
	if compactBundles([]file{{"c.js", []byte("f(")}}, []string{"*.js"}) == nil {
		t.Error("a broken script was packed")
	}
}
