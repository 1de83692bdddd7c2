package orders

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/adt"
)

// This file maps the fields of an order to the attributes of a worklist entry.

// priorities maps table 0485 to Requested Procedure Priority.
var priorities = map[string]string{"S": "STAT", "A": "HIGH", "R": "ROUTINE", "P": "HIGH", "C": "HIGH", "T": "MEDIUM"}

// put sets an attribute from a field. An empty field keeps the attribute, and a null deletes it.
// Text that the attribute cannot hold is shortened.
func (v values) put(tag dicom.Tag, from hl7.Value, text string) {
	if text = tidy(text, longChars); text != "" || from.Null() || from.Component(1).Null() {
		v.set(tag, text)
	}
}

// visitValues returns the attributes that all steps of a message share.
func visitValues(m *hl7.Message, patient adt.Patient) values {
	v := values{}
	for tag, text := range patient.Values {
		v.set(tag, text)
	}
	described := new(dicom.Dataset)
	patient.Describe(described, patient.IDs[0])
	for _, item := range dicom.ItemsOf(described, dicom.IssuerOfPatientIDQualifiersSequence) {
		for _, tag := range qualifierTags {
			v.set(tag, item.String(tag))
		}
	}
	referrer, visit, place := m.Get("PV1-8"), m.Get("PV1-19"), m.Get("PV1-3")
	v.put(dicom.ReferringPhysicianName, referrer, referrer.StaffName())
	if visit.Empty() {
		visit = m.Get("PID-18")
	}
	if id := visit.Component(1).Trimmed(); fits(id, longChars) {
		v.put(dicom.AdmissionID, visit, id)
	}
	v.put(dicom.CurrentPatientLocation, place, place.Component(1).Trimmed()+" "+place.Component(2).Trimmed()+" "+place.Component(3).Trimmed())
	var allergies []string
	for _, al1 := range m.All("AL1") {
		if text := tidy(meaning(al1.Field(3)), longChars); text != "" && len(allergies) < allergiesMax {
			allergies = append(allergies, text)
		}
	}
	if len(allergies) > 0 || m.Get("AL1-3").Null() {
		v.set(dicom.Allergies, strings.Join(allergies, `\`))
	}
	v.putAnimal(m)
	return v
}

// putAnimal sets the species, breed and owner of a veterinary patient. The owner is the first NK1 with
// the relationship OWN. If the message has a species, an NK1 without a relationship counts too.
func (v values) putAnimal(m *hl7.Message) {
	species, breed := m.Get("PID-35"), m.Get("PID-36")
	v.put(dicom.PatientSpeciesDescription, species, meaning(species))
	v.put(dicom.PatientBreedDescription, breed, meaning(breed))
	for _, wanted := range []string{"OWN", "OWNER", ""} {
		for _, kin := range m.All("NK1") {
			name := tidy(kin.Field(2).PersonName(), longChars)
			if name != "" && strings.EqualFold(kin.Field(3).Component(1).Trimmed(), wanted) && (wanted != "" || meaning(species) != "") {
				v.set(dicom.ResponsiblePerson, name)
				v.set(dicom.ResponsiblePersonRole, "OWNER")
				return
			}
		}
	}
}

// describe reads the attributes of a step into c.
func (r *reader) describe(c *change) error {
	c.values = maps.Clone(r.visit)
	v := c.values
	if err := r.start(c); err != nil {
		return err
	}
	accession, where := r.id(r.Sender.Path("accession")...)
	if !fits(accession, shortChars) {
		return unfit(where, "accession number", shortChars)
	}
	if accession != "" {
		v.set(dicom.AccessionNumber, accession)
	}
	for tag, number := range map[dicom.Tag]string{
		dicom.PlacerOrderNumberImagingServiceRequest: c.numbers.Placer, dicom.FillerOrderNumberImagingServiceRequest: c.numbers.Filler,
	} {
		if number != "" && fits(number, longChars) {
			v.set(tag, number)
		}
	}
	if modality, _ := r.field("modality"); modality.Null() || modalityOf(modality.Component(1).Trimmed()) != "" {
		v.setModality(modalityOf(modality.Component(1).Trimmed()))
	}
	procedure, _ := r.field("procedure_code")
	v.putCode(dicom.RequestedProcedureCodeSequence, dicom.RequestedProcedureDescription, procedure)
	protocol, _ := r.first("IPC-6")
	v.putCode(dicom.ScheduledProtocolCodeSequence, dicom.ScheduledProcedureStepDescription, protocol)
	priority, _ := r.first("TQ1-9", "ORC-7.6", "OBR-27.6", "OBR-5")
	v.put(dicom.RequestedProcedurePriority, priority, priorities[strings.ToUpper(priority.Component(1).Trimmed())])
	requester, _ := r.first("OBR-16", "ORC-12")
	v.put(dicom.RequestingPhysician, requester, requester.StaffName())
	technician, _ := r.first("OBR-34")
	v.put(dicom.ScheduledPerformingPhysicianName, technician, technician.StaffName())
	reason, _ := r.first("OBR-31")
	v.put(dicom.ReasonForTheRequestedProcedure, reason, meaning(reason))
	alerts, _ := r.first("OBR-13")
	v.put(dicom.MedicalAlerts, alerts, alerts.Text())
	name, _ := r.first("IPC-7")
	v.put(dicom.ScheduledStationName, name, tidy(name.Component(1).Text(), shortChars))
	room, _ := r.first("IPC-8")
	v.put(dicom.ScheduledProcedureStepLocation, room, tidy(room.Component(1).Text(), shortChars))
	if site, _ := r.id(r.Sender.Path("site")...); fits(site, longChars) {
		c.site = site
	}
	return r.stations(v)
}

// start reads the appointment. It is shown on the clocks of the sender's zone, if that is known.
func (r *reader) start(c *change) error {
	field, where := r.field("start")
	if field.Empty() {
		return nil
	}
	t, err := field.Time()
	if err != nil || !t.IsZero() && t.DA() == "" {
		return hl7.Faultf(hl7.CodeDataType, where, "the start is not a date and time such as 202501021030")
	}
	date, clock := "", ""
	if !t.IsZero() {
		c.start = t.Instant(r.zone).UTC()
		if year := c.start.Year(); year < 1 || year > 9998 {
			return hl7.Faultf(hl7.CodeDataType, where, "the start has no possible year")
		}
		if r.Sender.Zone != "" {
			t = t.In(r.zone)
		}
		date, clock = t.DA(), (t.TM() + "000000")[:6]
	}
	c.values.set(dicom.ScheduledProcedureStepStartDate, date)
	c.values.set(dicom.ScheduledProcedureStepStartTime, clock)
	return nil
}

// stations reads the AE titles of the stations that may perform the step.
func (r *reader) stations(v values) error {
	field, where := r.field("station_ae")
	var titles []string
	for _, repeat := range field.Repeats() {
		title := repeat.Component(1).Trimmed()
		if !fits(title, shortChars) || strings.ContainsFunc(title, func(r rune) bool { return r > unicode.MaxASCII }) {
			return hl7.Faultf(hl7.CodeDataType, where, "a station AE title may have at most %d ASCII characters, and no backslash", shortChars)
		}
		if title != "" && !slices.Contains(titles, title) {
			titles = append(titles, title)
		}
		if len(titles) > stationsMax {
			return hl7.Faultf(hl7.CodeTooLong, where, "a step may name at most %d stations", stationsMax)
		}
	}
	if !field.Empty() {
		v.set(dicom.ScheduledStationAETitle, strings.Join(titles, `\`))
	}
	return nil
}

// putCode sets a code sequence and its description from a coded field.
func (v values) putCode(sequence, description dicom.Tag, field hl7.Value) {
	if field.Empty() {
		return
	}
	text := tidy(meaning(field), longChars)
	v.set(description, text)
	v.set(sequence, "")
	if code := field.Component(1).Trimmed(); code != "" && fits(code, numberChars) {
		// DICOM needs a scheme, and reserves L for local ones (PS3.3 §8.2).
		scheme := cmp.Or(tidy(field.Component(3).Text(), shortChars), "L")
		v.set(sequence, code+`\`+scheme+`\`+text)
	}
}

// meaning returns the text of a coded field, or else its code.
func meaning(field hl7.Value) string {
	return cmp.Or(field.Component(2).Trimmed(), field.Component(1).Trimmed())
}

func forbidden(r rune) bool { return r == '\\' || unicode.IsControl(r) }

// fits reports whether text is one DICOM value of at most chars characters.
func fits(text string, chars int) bool {
	return utf8.RuneCountInString(text) <= chars && !strings.ContainsFunc(text, forbidden)
}

// tidy makes free text one DICOM value of at most chars characters. It is not for identifiers.
func tidy(text string, chars int) string {
	var kept []rune
	for _, r := range strings.TrimSpace(text) {
		if len(kept) == chars {
			break
		}
		if forbidden(r) {
			r = ' '
		}
		if r != ' ' || len(kept) > 0 && kept[len(kept)-1] != ' ' {
			kept = append(kept, r)
		}
	}
	return strings.TrimSpace(string(kept))
}
