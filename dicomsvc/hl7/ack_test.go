package hl7

import (
	"strings"
	"testing"
	"time"
)

func TestHL7Behaviour05AckIsBuiltAnew(t *testing.T) {
	at := time.Date(2026, 3, 4, 10, 16, 0, 0, time.FixedZone("", 3600))
	const header = `MSH|^~\&|PACS|RING|RIS|NORTH|20260304101600+0100||ACK^A08^ACK|A1|P|2.5.1` + "\r"
	for _, c := range []struct {
		message string
		fault   *Fault
		want    string
	}{
		{testHeader, nil, header + "MSA|AA|C1\r"},
		{testHeader, Faultf(CodeRequiredField, "PID-3.1", "no ID|here"), header + `MSA|AE|C1|PID-3.1: no ID\F\here` + "\r" +
			`ERR|PID^^3^101&Required field missing&HL70357|PID^1^3^1^1|101^Required field missing^HL70357|E||||PID-3.1: no ID\F\here` + "\r"},
		{"MSH@~&#\\@R~1.2~ISO@S\xfcd|@P@@@@ORU~R01@C^2@T@2.3@@@@@@8859/1", nil,
			"MSH|^~\\&|P||R^1.2^ISO|S\xfcd\\F\\|20260304101600+0100||ACK^R01^ACK|A1|T|2.3||||||8859/1\rMSA|AA|C\\S\\2\r"},
	} {
		if got := Ack(mustParse(t, c.message, Defaults{}), Answer{Fault: c.fault, ControlID: "A1", At: at}); string(got) != c.want {
			t.Errorf("ACK of %q:\n got %q\nwant %q", c.message, got, c.want)
		}
	}
	m, err := Parse([]byte("hello"), Defaults{})
	ack := mustParse(t, string(Ack(m, Answer{Fault: err.(*Fault), ControlID: "A1", At: at})), Defaults{})
	wantTexts(t, ack, map[string]string{"MSA-1": "AR", "MSA-2": "", "ERR-3.1": "100"})
}

func TestHL7Behaviour07AckModes(t *testing.T) {
	faults := []*Fault{nil, Faultf(CodeDataType, "", "wrong"), Faultf(CodeInternal, "", "busy")}
	for asked, want := range map[string]string{
		"|": "AA,AE,AR", "AL|NE": "CA,CE,CR", "AL|AL": "CA,CE,CR", "AL|": "CA,CE,CR", "NE|NE": ",,", "ER|": ",CE,CR",
		"SU|NE": "CA,,", "NE|AL": "AA,AE,AR", "|AL": "AA,AE,AR", "|NE": "CA,CE,CR", "0|1": "AA,AE,AR",
	} {
		m := mustParse(t, testHeader+"|||"+asked, Defaults{})
		for mode, want := range map[AckMode]string{AckStandard: want, AckOriginal: "AA,AE,AR"} {
			codes := make([]string, len(faults))
			for i, fault := range faults {
				if a := (Answer{Mode: mode, Fault: fault, ControlID: "A1"}); WantsAck(m, a) {
					codes[i] = mustParse(t, string(Ack(m, a)), Defaults{}).Get("MSA-1").Text()
				}
			}
			if got := strings.Join(codes, ","); got != want {
				t.Errorf("MSH-15|16 %q in mode %s: answers %q, want %q", asked, mode, got, want)
			}
		}
	}
}
