package route

import (
	"testing"

	"osteon/dicomsvc/dicom"
)

func TestAStoredDeviceRuleKeepsItsFormat(t *testing.T) {
	const stored = `{"version":1,"name":"a","from":"CT1","when":"true","edits":[{"action":"set","attribute":"StudyID","value":"7"}],` +
		`"write_assumed":true,"added":"2027-01-04T09:00:00Z"}`
	r := decodeDeviceRule("a", []byte(stored))
	if r.broken != nil || r.From != "CT1" || !r.WriteAssumed || r.Added.Hour() != 9 || r.Edits[0] != (dicom.Edit{Action: "set", Attribute: "StudyID", Value: "7"}) {
		t.Errorf("got %+v", r)
	}
	if _, err := decodeDeviceRule("a", []byte(`{"version":2,"when":"true"}`)).holds(nil); err == nil {
		t.Error("a rule of a later format was applied")
	}
}
