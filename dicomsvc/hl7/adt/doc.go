// Package adt applies HL7 ADT messages: patient updates, merges, ID changes and links.
//
// A [Service] is the inbox's handler for them. Other handlers use [ReadPatient], [Resolve],
// [Current] and [Follow] to find the patient whom a message or a data set names.
//
// # Updates
//
// Each patient has one record of kind catalog.WorkIdentity. It holds the name, birth date and sex
// that ADT last stated, each with the receipt time of its message. An older message never replaces
// a newer value. A correction is made only where a study differs from the record: when the message
// is applied, or when [Service.Run] sees a new study in the change feed. A value is not enforced
// after a person has undone its correction, or has corrected the attribute later.
//
// # Merges
//
// A merge or an ID change is a correction at once, even if neither patient has a study. A merge
// that contradicts an earlier one changes nothing, and becomes a question for quality control.
//
// # Locking
//
// The package has no locks. Records change by compare-and-set, and the IDs of corrections are
// derived from their messages, so any step can run twice or on two nodes.
package adt
