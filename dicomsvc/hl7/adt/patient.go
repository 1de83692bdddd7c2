package adt

import (
	"errors"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
)

// attributes are the patient attributes that messages set.
var attributes = []dicom.Tag{dicom.PatientName, dicom.PatientBirthDate, dicom.PatientSex}

// A Patient is what one PID segment says.
type Patient struct {
	// IDs are the trusted identifiers, ours first. There is at least one.
	IDs []catalog.PatientKey
	// Values are the name, birth date and sex in their DICOM form. An absent attribute keeps its
	// value, and an empty one is deleted.
	Values map[dicom.Tag]string

	own         bool   // the first ID has the sender's own issuer
	path        string // where the IDs were found
	identifiers []hl7.Identifier
	vagueBirth  bool // PID-7 is left out, because it is no full date or a placeholder
	strangeSex  bool // PID-8 is left out, because its code is not in table 0001
}

// ReadPatient reads a PID segment of a message. It uses no catalog. Its error is an *hl7.Fault.
func ReadPatient(r inbox.Received, pid hl7.Segment) (Patient, error) {
	p := Patient{Values: map[dicom.Tag]string{}}
	if pid.Name != "PID" {
		return p, hl7.Faultf(hl7.CodeSegmentSequence, "PID", "the message has no PID segment")
	}
	if err := p.readIDs(r, pid); err != nil {
		return p, err
	}
	if err := p.readName(pid.Field(5)); err != nil {
		return p, err
	}
	p.readSex(pid.Field(8))
	return p, p.readBirth(r, pid.Field(7))
}

func (p *Patient) readIDs(r inbox.Received, pid hl7.Segment) (err error) {
	paths := r.Sender.Path("patient_id")
	var field hl7.Value
	p.path = paths[0]
	for _, path := range paths {
		if field = (hl7.Group{Segments: []hl7.Segment{pid}}).Get(path); !strings.HasPrefix(path, "PID-") {
			field = r.Message.Get(path)
		}
		if p.identifiers = field.Identifiers(); len(p.identifiers) > 0 {
			p.path = path
			break
		}
	}
	if p.IDs, err = r.Sender.Patients(field); err != nil {
		return at(p.path, err)
	}
	p.own = r.Sender.Issuer != "" && p.IDs[0].Issuer == r.Sender.Issuer
	return nil
}

// at sets the place of a fault.
func at(path string, err error) error {
	var fault *hl7.Fault
	if errors.As(err, &fault) {
		fault.Where = path
	}
	return err
}

func (p *Patient) readName(field hl7.Value) error {
	name := field.PersonName()
	if name == "" && !field.Component(1).Null() {
		return nil
	}
	if want := transform.WrongValue(dicom.PN, name); want != "" {
		return hl7.Faultf(hl7.CodeDataType, "PID-5", "the name does not fit into DICOM: want %s", want)
	}
	p.Values[dicom.PatientName] = name
	return nil
}

// readSex deletes the value only for a null or for "unknown". A local code says nothing to us.
func (p *Patient) readSex(field hl7.Value) {
	code := strings.ToUpper(field.Component(1).Trimmed())
	if sex := field.Sex(); sex != "" || code == "U" || code == "UNKNOWN" || field.Component(1).Null() {
		p.Values[dicom.PatientSex] = sex
	} else {
		p.strangeSex = code != ""
	}
}

func (p *Patient) readBirth(r inbox.Received, field hl7.Value) error {
	if field.Component(1).Null() {
		p.Values[dicom.PatientBirthDate] = ""
		return nil
	}
	if text := field.Component(1).Trimmed(); strings.Trim(text, "0") == "" {
		p.vagueBirth = text != ""
		return nil
	}
	born, err := field.Time()
	switch {
	case err != nil:
		return hl7.Faultf(hl7.CodeDataType, "PID-7", "the birth date %v", err)
	case born.DA() == "" || born.Wall.Year() < earliestYear:
		p.vagueBirth = true
	case !r.At.IsZero() && born.DA() > r.At.AddDate(0, 0, 2).Format("20060102"): // zones differ by over a day
		return hl7.Faultf(hl7.CodeDataType, "PID-7", "the birth date is in the future; check the year")
	default:
		p.Values[dicom.PatientBirthDate] = born.DA()
	}
	return nil
}

// Describe writes the patient into a data set under a key, which is usually the result of Resolve.
// It sets the ID, the issuer with its qualifiers, and the values that the message has.
func (p Patient) Describe(set *dicom.Dataset, key catalog.PatientKey) {
	setKey(set, key)
	for tag, text := range p.Values {
		setText(set, tag, text)
	}
	i := slices.IndexFunc(p.identifiers, func(id hl7.Identifier) bool {
		return id.UniversalID != "" && (id.Namespace == key.Issuer || id.UniversalID == key.Issuer)
	})
	if i < 0 || key.Issuer == "" {
		return
	}
	id, item := p.identifiers[i], &dicom.Dataset{}
	kind := strings.ToUpper(id.UniversalIDType)
	if kind == "" || transform.WrongValue(dicom.CS, kind) != "" || transform.WrongValue(dicom.LT, id.UniversalID) != "" {
		return // DICOM wants the universal ID and its type together
	}
	item.SetStrings(dicom.UniversalEntityID, id.UniversalID)
	item.SetStrings(dicom.UniversalEntityIDType, kind)
	if id.Type != "" && transform.WrongValue(dicom.CS, id.Type) == "" {
		item.SetStrings(dicom.IdentifierTypeCode, id.Type)
	}
	set.Set(dicom.Element{Tag: dicom.IssuerOfPatientIDQualifiersSequence, VR: dicom.SQ, Items: []*dicom.Dataset{item}})
}

// setKey sets the ID and the issuer. The qualifiers of another issuer are removed.
func setKey(set *dicom.Dataset, key catalog.PatientKey) {
	if set.String(dicom.IssuerOfPatientID) != key.Issuer {
		set.Remove(dicom.IssuerOfPatientIDQualifiersSequence)
	}
	setText(set, dicom.PatientID, key.ID)
	if set.Remove(dicom.IssuerOfPatientID); key.Issuer != "" {
		setText(set, dicom.IssuerOfPatientID, key.Issuer)
	}
}

func setText(set *dicom.Dataset, tag dicom.Tag, text string) {
	if text == "" {
		set.SetStrings(tag)
		return
	}
	set.SetStrings(tag, text)
}

// label returns a patient's ID in HL7's notation, for effects and doubts.
func label(key catalog.PatientKey) string {
	if key.Issuer == "" {
		return key.ID
	}
	return key.ID + "^^^" + key.Issuer
}
