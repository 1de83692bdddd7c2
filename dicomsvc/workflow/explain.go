package workflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

var errTooMany = errors.New("too many entries to explain an answer")

// An emptyAnswer says why a device's query of the worklist has found nothing.
type emptyAnswer struct {
	svc *Service
	who catalog.Principal
	how catalog.Extended
}

// explain returns the outcome for the audit log. It names keys, and never their values.
func (e emptyAnswer) explain(ctx context.Context, keys []catalog.Key) string {
	scoped := func(keys []catalog.Key) string {
		return e.count(ctx, e.svc.scopeOf(e.who, access.Worklist).asking(keys), keys)
	}
	var causes []string
	for _, tag := range restricting(keys) {
		if found := scoped(without(keys, tag)); found != "" {
			causes = append(causes, fmt.Sprintf("without %s, %s", cmp.Or(tag.Keyword(), tag.String()), found))
		}
	}
	if len(causes) > 0 {
		return "nothing found; " + strings.Join(causes, "; ")
	}
	if found := e.count(ctx, &scope{resolver: e.svc.newResolver()}, keys); found != "" {
		return "nothing found; without the device's issuer and view, " + found
	}
	if found := scoped(nil); found != "" {
		return "nothing found; without all keys, " + found
	}
	return "nothing found; the worklist has no open entry for this device"
}

// count returns how many entries match, in words. It is empty if it finds none.
func (e emptyAnswer) count(ctx context.Context, s *scope, keys []catalog.Key) string {
	n := 0
	s.readMax = explainedReadMax
	err := e.svc.worklist(ctx, s, keys, e.how, func(*dicom.Dataset) bool {
		n++
		return n < explainedCountMax
	})
	switch {
	case n == 0 && err != nil && len(keys) == 0:
		return "some entries may match"
	case n == 0:
		return ""
	case n == explainedCountMax || err != nil:
		return fmt.Sprintf("%d or more entries match", n)
	case n == 1:
		return "1 entry matches"
	}
	return fmt.Sprintf("%d entries match", n)
}

// restricting returns the first keys that have a value.
func restricting(keys []catalog.Key) (tags []dicom.Tag) {
	for _, k := range keys {
		if tags = append(tags, restricting(k.Item)...); strings.Trim(strings.Join(k.Values, ""), "* ") != "" && k.Tag != dicom.SpecificCharacterSet {
			tags = append(tags, k.Tag)
		}
	}
	return tags[:min(len(tags), explainedKeysMax)]
}

func without(keys []catalog.Key, tag dicom.Tag) []catalog.Key {
	keys = slices.DeleteFunc(slices.Clone(keys), func(k catalog.Key) bool { return k.Tag == tag })
	for i := range keys {
		keys[i].Item = without(keys[i].Item, tag)
	}
	return keys
}
