package admin

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"osteon/node/config"
)

func TestRequestsAreReadAsText(t *testing.T) {
	for body, want := range map[string]string{
		"\ufeff\"a\"": "<nil>", "\"M\xfcller\"": "not UTF-8", `"` + strings.Repeat("a", 20) + `"`: "the limit is 16 bytes",
	} {
		var text string
		err := readRequest(io.NopCloser(strings.NewReader(body)), 16, &text)
		if !strings.Contains(fmt.Sprint(err), want) || err != nil && !errors.Is(err, config.ErrUsage) {
			t.Errorf("%q: got %v, want %s", body, err, want)
		}
	}
}
