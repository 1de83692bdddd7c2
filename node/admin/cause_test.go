package admin

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"

	"osteon/raft/catalog"
)

func TestProblemHasACauseAndNoPrefix(t *testing.T) {
	refusal := unsigned(catalog.ErrUnsigned)
	for _, err := range []error{refusal, hiddenError{refusal}} {
		w := httptest.NewRecorder()
		writeAdminError(w, httptest.NewRequest("POST", "/api/v1/retention", nil), err)
		var p Problem
		if err := json.Unmarshal(w.Body.Bytes(), &p); err != nil {
			t.Fatal(err)
		}
		if p.Code != "conflict" || p.Cause != "needs-approval" || !strings.HasPrefix(p.Detail, "studies could") {
			t.Errorf("%T: got %+v", err, p)
		}
	}
}
