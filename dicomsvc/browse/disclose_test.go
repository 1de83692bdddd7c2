package browse

import (
	"strings"
	"testing"

	"osteon/dicomsvc/access"
)

func TestAPanicInAPageCostsOnlyItsRequest(t *testing.T) {
	var broken search // it has no services
	err := broken.disclose(t.Context(), new(access.Call), []Study{{UID: "1.2"}})
	if err == nil || !strings.Contains(err.Error(), "a bug in Osteon") {
		t.Errorf("got %v", err)
	}
}
