package health

import (
	"testing"

	"osteon/erasure/place"
)

func TestSitesThatDifferInCaseAreReported(t *testing.T) {
	if found := siteConcerns([]place.Node{{Site: "a"}, {Site: "a"}, {Site: "b"}}); len(found) != 0 {
		t.Errorf("sites a and b: %v", found)
	}
	if found := siteConcerns([]place.Node{{Site: "a"}, {Site: "A"}}); len(found) != 1 {
		t.Errorf("sites a and A: %v", found)
	}
}
