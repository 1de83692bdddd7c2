package catalog

import "slices"

// EditionLongUIDs is the edition from which a UID may be longer than 64 bytes.
const EditionLongUIDs = 5

// hasLongUID reports whether a command brings a UID that older releases cannot decode. Commands
// that are not listed name only studies that the catalog already has.
func hasLongUID(c Command) bool {
	long := func(uids ...string) bool {
		return slices.ContainsFunc(uids, func(uid string) bool { return len(uid) > standardUIDBytes })
	}
	inRemoval := func(r Removal) bool { return long(r.Study, r.Series) || long(r.Instances...) }
	switch c := c.(type) {
	case Add:
		for i := range c.Items {
			if it := &c.Items[i]; long(it.SOPInstanceUID, it.SOPClassUID, it.StudyInstanceUID, it.SeriesInstanceUID, it.TransferSyntaxUID) {
				return true
			}
		}
	case Reject:
		return inRemoval(c.Removal) || long(c.Note, c.NoteStudy)
	case Restore:
		return inRemoval(c.Removal)
	case Delete:
		return inRemoval(c.Removal)
	case Readmit:
		return inRemoval(c.Removal)
	case Correct:
		return long(c.Study, c.Series, c.ToUID)
	case CarryCorrection:
		return long(c.Record.Study, c.Record.Series, c.Record.ToUID, c.Record.stored)
	case PutRequest:
		return long(c.Studies...)
	case AddPerformed:
		return long(c.SOPInstanceUID)
	case ForgetPerformed:
		return long(c.SOPInstanceUID)
	}
	return false
}
