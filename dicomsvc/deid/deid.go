// Package deid de-identifies DICOM objects by PS3.15 Annex E on their way out of the archive.
//
//	c, err := deid.New(deid.Basic(), key)
//	out, err := c.Object(ctx, stored, deid.Request{From: syntax})
//	_, err = w.Write(out.Meta())
//	_, err = out.WriteTo(w)
//
// UIDs, pseudonyms and date offsets are HMAC-SHA-256 values under the project's key, so every node
// computes the same ones and stores nothing. Recipients keep these values: a change to the way they
// are derived would split their patients and studies.
//
// Table E.1-1 decides about the attributes that it lists; edition.go names its edition. rules.go
// treats the names, UIDs, dates, addresses and free text that the table lacks in the same way, and
// removes attributes that the dictionary does not know. The package reads no text in pixels or
// documents. It lets such objects out only for a reason that holdback.go lists.
package deid

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base32"
	"encoding/binary"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
)

// A Cleaner applies one profile with one key. It is safe for concurrent use.
type Cleaner struct {
	profile    Profile
	key        []byte
	options    optionSet
	exceptions map[attribute]Exception
	needsUTF8  bool // the value of an exception is not ASCII
}

// New returns a Cleaner. It fails with ErrInvalid for a profile that is not valid and for a
// key shorter than KeyBytes. The caller must not change the profile's lists afterwards.
func New(p Profile, key []byte) (*Cleaner, error) {
	if err := p.Validate(); err != nil {
		return nil, err
	}
	if len(key) < KeyBytes {
		return nil, fmt.Errorf("%w: the key of profile %s is shorter than %d bytes", ErrInvalid, p.Name, KeyBytes)
	}
	c := &Cleaner{profile: p, key: slices.Clone(key), exceptions: map[attribute]Exception{}}
	for i, o := range options {
		if slices.Contains(p.Options, o.name) {
			c.options |= 1 << i
		}
	}
	for _, e := range p.Exceptions {
		a, _ := e.check() // Validate has reported the errors
		c.exceptions[a] = e
		c.needsUTF8 = c.needsUTF8 || e.NeedsUTF8()
	}
	return c, nil
}

// A PatientKey identifies the patient for the pseudonym and the date offset.
type PatientKey struct {
	ID, Issuer string
	// Study is the original Study Instance UID. It counts only if ID is empty, so that patients
	// without an ID do not become one patient.
	Study string
}

// PatientOf returns the key of the patient that a header names.
func PatientOf(d *dicom.Dataset) PatientKey {
	return PatientKey{d.String(dicom.PatientID), d.String(dicom.IssuerOfPatientID), d.String(dicom.StudyInstanceUID)}
}

// A Pair is a UID and its replacement.
type Pair struct{ Original, New string }

// An Outcome tells what replaced the identifiers of an object.
type Outcome struct {
	Patient                 PatientKey
	Pseudonym               string // the new Patient ID and Patient's Name
	Study, Series, Instance Pair
	// UIDs lists each replaced UID once, except those inside a streamed sequence.
	UIDs []Pair
	// Masked says that the stored pixels must not leave. Only Object gives the masked ones.
	Masked bool
}

// UID returns the replacement of a UID. Well-known UIDs of the standard stay, and so do all UIDs
// under RetainUIDs.
func (c *Cleaner) UID(uid string) string {
	if uid == "" || c.options&optUIDs != 0 || wellKnown(uid) {
		return uid
	}
	id := c.sum("uid", uid)[:16]
	id[6], id[8] = id[6]&0x0F|0x80, id[8]&0x3F|0x80 // a UUID of version 8 (RFC 9562)
	copy(id[len(id)-len(uidMark):], uidMark)
	return "2.25." + new(big.Int).SetBytes(id).String()
}

// uidMark ends the UUID of every new UID. It tells them from other UUIDs of version 8, such as those
// of dicom.DeriveUID, and leaves 98 bits that depend on the key.
const uidMark = "\xDE\x1D\xED"

// IsUID reports whether uid has the form of those that Cleaner.UID makes (PS3.5 §B.2).
func IsUID(uid string) bool {
	digits, ok := strings.CutPrefix(uid, "2.25.")
	if !ok || len(digits) > 39 {
		return false
	}
	n, ok := new(big.Int).SetString(digits, 10)
	if !ok || n.BitLen() > 128 {
		return false
	}
	id := n.FillBytes(make([]byte, 16))
	return id[6]>>4 == 8 && id[8]>>6 == 2 && strings.HasSuffix(string(id), uidMark)
}

// wellKnown reports whether the standard defines uid: a SOP class, an atlas, a colour palette or
// UTC. The standard's root alone proves nothing, because some devices make their UIDs under it.
func wellKnown(uid string) bool {
	rest, ok := strings.CutPrefix(uid, "1.2.840.10008.")
	if !ok {
		return false
	}
	atlasOrPalette := len(rest) <= len("1.4.1.18") && (strings.HasPrefix(rest, "1.4.") || strings.HasPrefix(rest, "1.5."))
	return atlasOrPalette || rest == "15.1.1" || dicom.SOPClassName(uid) != ""
}

// Pseudonym returns the patient's new ID and name: "ANON" and 16 capital letters and digits.
func (c *Cleaner) Pseudonym(p PatientKey) string { return "ANON" + token(c.patientSum("patient", p)) }

// Shift returns the days that are added to the patient's dates: one to ten years into the past, or
// 0 under RetainFullDates.
func (c *Cleaner) Shift(p PatientKey) int {
	if c.options&optFullDates != 0 {
		return 0
	}
	return -shiftDaysMin - int(binary.BigEndian.Uint64(c.patientSum("shift", p))%(shiftDaysMax-shiftDaysMin+1))
}

func (c *Cleaner) patientSum(purpose string, p PatientKey) []byte {
	if p.ID == "" {
		return c.sum(purpose, p.Study)
	}
	return c.sum(purpose, p.ID, p.Issuer)
}

// sum returns the keyed digest of parts. Their lengths go in too, so that no two lists collide.
func (c *Cleaner) sum(parts ...string) []byte {
	message := make([]byte, 0, 128)
	for _, part := range parts {
		message = append(binary.BigEndian.AppendUint32(message, uint32(len(part))), part...)
	}
	mac := hmac.New(sha256.New, c.key)
	mac.Write(message)
	return mac.Sum(message[:0])
}

// token writes 80 bits of a digest as 16 characters, which fit every text VR.
func token(sum []byte) string { return base32.StdEncoding.EncodeToString(sum[:10]) }

// Header de-identifies the header of an object in place and marks it as de-identified. A zero
// patient means PatientOf(d). Header fails with a *HeldBack; nothing of d may leave then.
// known is as in Request.
//
// Whoever sends pixels with this header takes them from Object, or checks Outcome.Masked and passes
// compressed frames through CleanFrame. Only Object cleans a video.
func (c *Cleaner) Header(d *dicom.Dataset, patient PatientKey, known ...*dicom.Dataset) (Outcome, error) {
	plan, err := c.judge(d)
	if err != nil {
		return Outcome{}, err
	}
	return c.header(d, patient, known, plan)
}

func (c *Cleaner) header(d *dicom.Dataset, patient PatientKey, known []*dicom.Dataset, plan pixelPlan) (Outcome, error) {
	earlier := d.String(dicom.LongitudinalTemporalInformationModified)
	out, err := c.Attributes(d, patient, known...)
	if err != nil {
		return Outcome{}, err
	}
	out.Masked = plan.changes()
	for _, tag := range []dicom.Tag{dicom.PatientName, dicom.PatientID} {
		if _, excepted := c.exceptions[attribute{tag: tag}]; !excepted {
			d.SetStrings(tag, out.Pseudonym)
		}
	}
	c.stamp(d, plan, earlier)
	return out, nil
}

// Attributes de-identifies a data set that is not a whole header, such as the answer to a search.
// It adds at most a character set, and applies no rule about pixels or documents. A zero patient
// means PatientOf(d). It fails with a *HeldBack for a sequence that it cannot look into. known is as
// in Request.
func (c *Cleaner) Attributes(d *dicom.Dataset, patient PatientKey, known ...*dicom.Dataset) (Outcome, error) {
	patient = cmp.Or(patient, PatientOf(d))
	w := walk{Cleaner: c, patient: patient, pseudonym: c.Pseudonym(patient), days: c.Shift(patient), seen: map[string]string{}}
	w.clues, w.ages = c.cluesIn(append([]*dicom.Dataset{d}, known...)...)
	w.charset = d.Charset()
	pair := func(tag dicom.Tag) Pair {
		uid := d.String(tag)
		return Pair{uid, w.uid(uid)}
	}
	out := Outcome{Patient: patient, Pseudonym: w.pseudonym}
	out.Study, out.Series, out.Instance = pair(dicom.StudyInstanceUID), pair(dicom.SeriesInstanceUID), pair(dicom.SOPInstanceUID)
	top := place{class: d.String(dicom.SOPClassUID), animal: d.Has(dicom.PatientSpeciesDescription) || d.Has(dicom.PatientSpeciesCodeSequence)}
	if c.needsUTF8 {
		d.ToUTF8()
		d.SetStrings(dicom.SpecificCharacterSet, "ISO_IR 192")
	}
	if err := w.dataset(d, top); err != nil {
		return Outcome{}, err
	}
	out.UIDs = w.pairs
	return out, nil
}

// stamp records the de-identification (PS3.15 §E.1.1). earlier is what the header said about its dates.
func (c *Cleaner) stamp(d *dicom.Dataset, plan pixelPlan, earlier string) {
	code := func(value, meaning string) *dicom.Dataset {
		return dicom.ItemWith(dicom.CodeValue, value, dicom.CodingSchemeDesignator, "DCM", dicom.CodeMeaning, meaning)
	}
	codes := []*dicom.Dataset{code("113100", "Basic Application Confidentiality Profile")}
	if len(plan.regions) > 0 {
		codes = append(codes, code("113101", "Clean Pixel Data Option"))
		d.SetStrings(dicom.BurnedInAnnotation, "NO")
		d.Remove(dicom.IconImageSequence) // an exception may have kept this small copy of the text
	}
	for i, o := range options {
		if c.options&(1<<i) != 0 {
			codes = append(codes, code(o.code, o.meaning))
		}
	}
	method := []string{"Osteon profile " + c.profile.Name}
	if len(c.exceptions) > 0 {
		method = append(method, "With exceptions to PS3.15 table E.1-1")
	}
	if plan.allowed {
		method = append(method, "Pixels or document not cleaned")
	}
	if d.SetStrings(dicom.PatientIdentityRemoved, "YES"); c.profile.KeepsIdentity() {
		d.SetStrings(dicom.PatientIdentityRemoved, "NO")
	}
	d.SetStrings(dicom.DeidentificationMethod, method...)
	dicom.SetItems(d, dicom.DeidentificationMethodCodeSequence, codes...)
	dates := "MODIFIED"
	if earlier == "REMOVED" {
		dates = earlier
	} else if c.options&optFullDates != 0 && earlier != dates {
		dates = "UNMODIFIED"
	}
	d.SetStrings(dicom.LongitudinalTemporalInformationModified, dates)
}
