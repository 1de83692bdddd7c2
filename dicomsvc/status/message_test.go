package status

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"osteon/raft/catalog"
)

func TestMessageDropsOnlyThePrefixesOfKinds(t *testing.T) {
	usage := errors.New("wrong request")
	raced := catalog.Result{Code: catalog.CodeRaced, Detail: "undo that first"}.Err()
	for want, err := range map[string]error{
		"not found":                ErrNotFound,
		"study: not found":         fmt.Errorf("study: %w", ErrNotFound),
		"undo that first":          fmt.Errorf("%w: %w", ErrConflict, raced),
		"line 3: undo that first":  fmt.Errorf("line 3: %w", raced),
		"give a date":              fmt.Errorf("%w: %w: give a date", usage, ErrMalformed),
		`no AE is "not found: x"`:  fmt.Errorf("%w: no AE is %q", ErrNotFound, "not found: x"),
		"not allowed: read only":   fmt.Errorf("%w: read only", ErrDenied),
		"one\nundo that first":     errors.Join(fmt.Errorf("%w: one", usage), raced),
		"not found: only in words": errors.New("not found: only in words"),
	} {
		if got := Message(err, usage); got != want {
			t.Errorf("Message(%q) = %q, want %q", err, got, want)
		}
	}
}

func TestCausePrefersTheKindToTheStatus(t *testing.T) {
	for want, got := range map[string]string{
		"needs-approval": Cause(fmt.Errorf("%w: %w", ErrConflict, catalog.ErrUnsigned), 409),
		"conflict":       Cause(errors.New("not approved"), 409),
		"not-found":      Cause(nil, 404),
		"failed":         Cause(nil, 500),
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestGuideListsEveryCause(t *testing.T) {
	guide, err := os.ReadFile("../../docs/guide/api.md")
	if err != nil {
		t.Fatal(err)
	}
	codes := slices.Collect(maps.Values(generalCauses))
	for _, c := range causes {
		codes = append(codes, c.code)
	}
	for _, code := range codes {
		if !strings.Contains(string(guide), "`"+code+"`") {
			t.Errorf("the guide lacks the cause %q", code)
		}
	}
}

func TestEveryKindFitsAnErrorComment(t *testing.T) {
	for _, kind := range Kinds() {
		if len(kind.Error()) > 64 {
			t.Errorf("DIMSE would cut %q", kind)
		}
	}
}
