// Package curate changes how stored studies are shown and how long they are kept.
//
// A [Service] takes people's decisions:
//
//   - Corrections of patients, studies and series: [Service.Correct], [Service.UndoCorrection].
//   - Many corrections at once: [Service.History], [Service.PreviewUndo], [Service.UndoSelected].
//   - Answers to the questions of quality control: [Service.Questions], [Service.Settle], [Resend].
//   - Rejection, restoration, deletion and holds: [Service.Reject], [Service.Restore],
//     [Service.Delete], [Service.Hold].
//   - Requests that need two approvers: [Service.Request], [Service.Freeze].
//
// A [Worker] does the part that runs by itself. It enforces the retention rules, settles duplicates
// that differ only in their encoding, serves the corrections of devices, completes the
// attributes of old studies, and sends rejection notes to other archives.
//
// # Invariants and locking
//
// A decision is an entry in the ring's log, so it needs a quorum. A method returns only after the
// local catalog has applied the entry. Corrections never change stored bytes; they are applied when
// an object is read.
//
// The worker's decisions pass the same permission check and audit as a person's, as the system
// principal.
//
// The package has no locks. The catalog holds all lasting state and refuses conflicting decisions.
package curate
