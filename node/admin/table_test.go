package admin

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestEveryRouteIsDescribed(t *testing.T) {
	for _, r := range table(handlers{}) {
		if r.Action == "" || !strings.HasSuffix(r.Summary, ".") || r.Answer.Format == "" {
			t.Errorf("%s %s lacks an action, a summary or an answer: %+v", r.Method, r.Path, r)
		}
		if r.Request.Format == FormatJSON && r.RequestBytesMax <= 0 {
			t.Errorf("%s %s has no limit on its request", r.Method, r.Path)
		}
		for _, b := range []Body{r.Request, r.Answer} {
			if isJSON := b.Format == FormatJSON || b.Format == FormatLines; isJSON != (b.Type != nil) || isJSON && b.Type.Kind() == reflect.Interface {
				t.Errorf("%s %s: a body in the format %q has the type %v", r.Method, r.Path, b.Format, b.Type)
			}
		}
	}
}

// A route on the HTTP port can be reached from the network, so each one is listed here again.
func TestRoutesOnThePort(t *testing.T) {
	var got []string
	for _, r := range table(handlers{}) {
		if r.OnPort {
			got = append(got, r.Method+" "+r.Path)
		}
	}
	want := []string{
		"GET /v1/corrections", "POST /v1/corrections", "POST /v1/corrections/{number}/undo", "GET /v1/patient",
		"GET /v1/qc", "GET /v1/qc/{id}", "POST /v1/qc/{id}", "DELETE /v1/qc/{id}",
		"POST /v1/ae/{title}/find", "POST /v1/ae/{title}/studies", "POST /v1/ae/{title}/fetch",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
