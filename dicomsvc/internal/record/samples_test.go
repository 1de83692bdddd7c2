package record_test

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

// A person has one study, which is stored, and one appointment.
type person struct{ id, study, planned string }

var (
	erika = person{"erika", "2.25.1111", "2.25.1112"}
	karin = person{"karin", "2.25.2221", "2.25.2222"}
)

func (p person) set(pairs ...any) *dicom.Dataset {
	return dicom.ItemWith(append([]any{dicom.PatientID, p.id, dicom.PatientName, p.id, dicom.StudyInstanceUID, p.planned}, pairs...)...)
}

func encoded(d *dicom.Dataset) string {
	b, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		panic(err)
	}
	return string(b)
}

// samplesOf returns one record of each kind about a person, by the kind's name, in the form that
// release 5f0cbb5 wrote. A new kind needs a row here.
func samplesOf(p person) map[string]record.Row {
	entry := p.set()
	dicom.SetItems(entry, dicom.ScheduledProcedureStepSequence, dicom.ItemWith(dicom.ScheduledProcedureStepID, "1"))
	now := time.Now().UTC()
	fill := strings.NewReplacer(
		"$ID", p.id, "$STUDY", p.study, "$PLANNED", p.planned, "$KEY", `{"ID":"`+p.id+`"}`, "$N", p.study[5:6],
		"$TIME", `"`+now.Format(time.RFC3339)+`"`, "$HEX", fmt.Sprintf("%016x", now.UnixNano()), "$V", `"version":1`,
		"$LINK", strings.Repeat(p.id[:1], 16), "$HASH", patientHash(p),
	).Replace
	rows := map[string]record.Row{}
	for name, row := range map[string][3]string{
		"worklist entries":               {"$PLANNED/1", "20000102", encoded(entry)},
		"workitems":                      {"2.25.9$N", "20000102", "\x01\x00\x00" + encoded(p.set(dicom.ProcedureStepState, "COMPLETED"))},
		"subscriptions to workitems":     {"AE$N", "", `{"v":1,"ae":"AE$N"}`},
		"performed procedure steps":      {"2.25.8$N", "CT1", encoded(p.set())},
		"HL7 messages":                   {"m$N", "7", `{$V,"id":"m$N","state":"applied","received":$TIME,"patients":[{"id":"$ID"}],"text":"t","parts":1}`},
		"texts of HL7 messages":          {"m$N/t/0", "$HEX", "\x01PID|1||$ID"},
		"tickets of HL7 messages":        {"m$N", "d$HEX", `{$V}`},
		"patient updates from HL7":       {"u$N", "", `{$V,"id":"$ID"}`},
		"orders":                         {"step/$N", "step/", `{$V,"id":"$N","patient_id":"$ID","study":"$PLANNED","start":$TIME}`},
		"numbers of orders":              {"$HASH/step/$N", "number/$HASH/", `{$V}`},
		"waiting reports":                {"r$N", "waiting", `{$V,"id":"r$N","patients":[$KEY],"received":$TIME,"parts":1}`},
		"texts of waiting reports":       {"r$N/p1", "part", `"$ID is well"`},
		"patient links":                  {"l$N", "l", `{$V,"patients":[$KEY,{"ID":"7"}]}`},
		"identity questions":             {"q$N", "settled", `{$V,"id":"q$N","patients":[$KEY],"answer":"keep"}`},
		"events for HL7 receivers":       {"event $N", "r 1", `{$V,"study":"$STUDY","refused":$TIME,"reason":"who is $ID?"}`},
		"migrations":                     {"progress OLD$N", "p", `{$V,"record":{}}`},
		"fetches by C-MOVE":              {"fetch $STUDY", "f", `{$V,"study":"$STUDY","as":$KEY,"until":"2000-01-02T00:00:00Z"}`},
		"traces of fetches":              {"fetched $N", "t", `{$V,"until":"2000-01-31T00:00:00Z"}`},
		"studies of migrations":          {`OLD\$STUDY`, "w", `{$V,"record":{"source":"OLD","uid":"$STUDY","state":"waiting","patient":$KEY}}`},
		"index rows of migrations":       {`p0 OLD\$STUDY`, `p $ID\`, `{$V,"record":null}`},
		"shared links":                   {"$LINK", "link ", `{$V,"studies":["$STUDY"],"note":"$ID","creator":"u$N","creator_kind":4,"created":$TIME,"expires":$TIME}`},
		"uses of shared links":           {"$LINK usage", "usage", `{$V,"opened":1}`},
		"labels":                         {`$STUDY\1`, "1", `{$V,"study":"$STUDY","name":"$ID"}`},
		"marks of incomplete studies":    {"missing $STUDY", "1", `{$V,"uids":["$STUDY.404"]}`},
		"acceptances of studies":         {"accepted $STUDY", "", `{$V,"digests":["0123456789abcdef"]}`},
		"excused devices":                {"excused CT$N", "", `{$V}`},
		"marks of orders with images":    {"imaged $PLANNED/1", "", `{$V,"study":"$STUDY","images":1,"until":"20000102"}`},
		"upload links":                   {"$LINK", "link ", `{$V,"patient":$KEY,"quota":9,"creator":"u$N","creator_kind":4,"created":$TIME,"expires":$TIME}`},
		"uploads":                        {"upload $LINK", "upload $LINK", `{$V,"name":"$ID.zip","size":9,"patient":$KEY,"begun":$TIME,"arrived":$TIME}`},
		"pseudonyms":                     {"2.25.7$N", "X ", `{$V,"profile":"basic","study":"$STUDY","patient":"$ID"}`},
		"batches":                        {"b$N", "h 1 ", `{$V,"action":"download","total":1,"by":"u$N","by_kind":4,"created":$TIME}`},
		"studies of batches":             {"b$N/000001", "i b$N done ", `{$V,"batch":"b$N","number":1,"study":"$STUDY","state":"done","expires":"2000-02-01T00:00:00Z"}`},
		"queue entries":                  {"e$N", "f " + digestOfLane, `{$V,"id":"e$N","study":"$STUDY","to":"AE","by":"person u$N","state":"failed","queued":$TIME}`},
		"marks and faults of routes":     {"m r $STUDY", "m ", `{$V,"rule":"r","at":$TIME,"study":"$STUDY"}`},
		"marks of expired studies":       {"$STUDY", "", "rule"},
		"forwarded studies of edition 5": {"AE/1/$STUDY", "", `{"since":$TIME,"tries":1,"at":$TIME,"asked":["1.$N"]}`},
		"notes of forwarded studies":     {"AE/$STUDY", "", `{"at":$TIME}`},
		"local users":                    {"u$N", "", `{$V,"name":"u$N","created":$TIME}`},
		"emergency accesses":             {"person/u$N", "", `{"reason":"stroke","until":"2000-01-01T01:00:00Z"}`},
		"revocations of sessions":        {"u$N", "", `{"at":$TIME,"nonce":"1"}`},
		"routes":                         {"r$N", "", `{$V,"name":"r$N","when":"true","to":"AE","changed":$TIME,"changed_by":"u$N"}`},
	} {
		rows[name] = record.Row{Key: fill(row[0]), Index: fill(row[1]), Body: []byte(fill(row[2]))}
	}
	return rows
}

var digestOfLane = fmt.Sprintf("%.10x", sha256.Sum256([]byte(`["" "AE"]`)))

// patientHash is the hash under which package orders finds a patient's steps.
func patientHash(p person) string {
	return fmt.Sprintf("%.16x", sha256.Sum256([]byte("patient\x00\x00"+p.id)))
}

// commandOf returns the command by which release 5f0cbb5 wrote a row.
func commandOf(kind catalog.WorkKind, r record.Row) catalog.Command {
	if kind == catalog.WorkPerformed {
		return catalog.AddPerformed{SOPInstanceUID: r.Key, Create: true, At: time.Now(), CallingAE: r.Index, State: catalog.PerformedInProgress, Body: r.Body}
	}
	if prefix := kind.About().Setting; prefix != "" {
		return catalog.PutSetting{Key: prefix + r.Key, Value: r.Body}
	}
	return catalog.PutWork{Kind: kind, Key: r.Key, Change: [16]byte{1}, Index: r.Index, Body: r.Body}
}
