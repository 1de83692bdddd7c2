package inbox

// Fields is the default mapping. For each field that a sender can override, it lists the paths at
// which the value is looked for, in order.
var Fields = map[string][]string{
	"patient_id":             {"PID-3", "PID-2"},
	"accession":              {"IPC-1.1", "OBR-18", "ORC-3.1", "OBR-3.1", "ORC-2.1", "OBR-2.1"},
	"requested_procedure_id": {"IPC-2.1", "OBR-19"},
	"step_id":                {"IPC-4.1", "OBR-20"},
	"modality":               {"IPC-5.1", "OBR-24"},
	"procedure_code":         {"OBR-44", "OBR-4"},
	"study_uid":              {"IPC-3.1", "ZDS-1.1"},
	"station_ae":             {"IPC-9"},
	"start":                  {"TQ1-7", "ORC-7.4", "OBR-27.4", "OBR-36", "OBR-6", "OBR-7"},
	"site":                   nil,
}

// Path returns the paths at which a field is looked for in this sender's messages: the sender's
// override, or else the defaults. The caller must not change the slice.
func (s Sender) Path(field string) []string {
	if path := s.Fields[field]; path != "" {
		return []string{path}
	}
	return Fields[field]
}
