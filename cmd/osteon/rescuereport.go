package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/rescue"
)

// rescueOutcome returns term.ErrPartly if images are missing, or seem to name the wrong patient.
// The error names the first cause; printRescue lists them all.
func rescueOutcome(r *rescue.Report) error {
	switch {
	case r.LostPacks > 0:
		return fmt.Errorf("%w: %s; report.json says why; if shards are missing, add more directories to --shards", term.ErrPartly, lossOf(r))
	case r.Unread > 0:
		return fmt.Errorf("%w: %d instances in journals were not rescued; the warnings above say why; keep the disks and run the same command again", term.ErrPartly, r.Unread)
	case r.Unsealed > r.UnsealedRescued:
		return fmt.Errorf("%w: %d unsealed instances are missing, or were deleted after the backup; keep the disks, and try again with --identity, without --keys, and with the directories of more nodes", term.ErrPartly, r.Unsealed-r.UnsealedRescued)
	case r.NotWrittenInDoubt > 0:
		return fmt.Errorf("%w: %d instances were not written, although the ring may have shown them; repeat the command with --rejected DIR, and check the files there", term.ErrPartly, r.NotWrittenInDoubt)
	case len(r.Uncorrected) > 0:
		return fmt.Errorf("%w: %d studies lack some of their corrections; check the studies under uncorrected in report.json", term.ErrPartly, len(r.Uncorrected))
	case len(r.PatientConflicts) > 0:
		return fmt.Errorf("%w: %d rescued studies may name the wrong patient; check the studies under patient_conflicts in report.json", term.ErrPartly, len(r.PatientConflicts))
	case len(r.SharedIDs) > 0:
		return fmt.Errorf("%w: %d studies in --out have the Patient ID of another patient, and no issuer that tells them apart; report.json lists them under shared_ids; before you import them, rescue with --with-issuer, and correct by hand those that stay listed", term.ErrPartly, len(r.SharedIDs))
	}
	return nil
}

// lossOf counts the lost packs apart from the unconfirmed ones.
func lossOf(r *rescue.Report) string {
	packs, instances := r.UnconfirmedPacks, r.UnconfirmedInstances
	var parts []string
	if packs < r.LostPacks {
		parts = append(parts, fmt.Sprintf("%d packs with %d instances were not rescued", r.LostPacks-packs, r.LostInstances-instances))
	}
	if packs > 0 {
		parts = append(parts, fmt.Sprintf("%d packs with %d instances are not confirmed as rescued", packs, instances))
	}
	return strings.Join(parts, ", and ")
}

func printRescue(w io.Writer, r *rescue.Report, dir string) {
	fmt.Fprintf(w, "rescued     %d instances, %s, from %d packs, to %s\n", r.Instances, term.Bytes(r.Bytes), r.Packs, dir)
	fmt.Fprintf(w, "as of       %s, catalog index %d\n", r.Made.Local().Format(time.DateTime), r.Applied)
	for _, line := range []struct {
		n    int
		what string
	}{
		{int(r.AuditEntries), "entries of the audit log are in " + rescuedAuditFile},
		{r.AuditUnread, "copies of the audit log could not be read in full; the warnings above say why"},
		{r.There, "instances were already in the output"},
		{r.Resealed, "packs had been resealed, and were read from the packs that replaced them"},
		{r.Earlier, "packs were missing, and were read from the packs that they had replaced"},
		{r.NewerPacks, "packs were sealed after the backup was written"},
		{r.Journalled, "instances came from journals, because no pack supplied them"},
		{r.Unread, "instances are in journals but were not rescued"},
		{r.Corrected, "instances have their corrections applied"},
		{len(r.Uncorrected), "studies have an instance that could not be corrected, and may name the wrong patient; report.json lists them under uncorrected"},
		{len(r.CheckPatient), "studies may name the wrong patient; check the studies under check_patient in report.json before you use them"},
		{len(r.PatientConflicts), "of these seem to hold another person's images or report, or have an unconfirmed move; see patient_conflicts"},
		{r.Rejected - r.RejectedSent, "rejected images and rejection notes are not in --out; report.json gives the reasons under rejected_studies"},
		{r.RejectedSent, "rejected images and rejection notes were sent; check that the receiver hides those under rejected_studies in report.json"},
		{len(r.Overruled), "studies have images that were restored after a rejection note; the note is set apart, because it would hide them again; report.json lists them under overruled"},
		{len(r.Expired), "studies were hidden as expired; report.json lists them under expired"},
		{len(r.Withheld), "studies have instances that did not go to the receiver, because they were hidden or share a Patient ID; keep their files; report.json lists them under withheld"},
		{r.WithoutIssuer, "instances lack the issuer of their Patient ID; --with-issuer adds it, except in the studies under check_patient"},
		{len(r.SharedIDs), "studies have the Patient ID of another patient, and no issuer; report.json lists them under shared_ids"},
		{r.IssuerUnrecorded, "instances name no issuer, and this backup of an earlier release records none; if the ring served several hospitals, check the patients who share an ID"},
		{r.WithoutArrival, "instances were sent without the issuer, character set, site, sender and time of their arrival, because the receiver was not restored from this backup; it may join patients with equal IDs"},
		{r.IssuerUnknown, "instances have no issuer in this backup of an earlier release; those that name none got the issuer that their sender has now"},
		{len(r.KeptApart), "studies got an issuer UNKNOWN-..., because another patient has their ID; report.json lists them, and osteon patient merge corrects them"},
		{r.Further, "instances are further versions of a UID, and are not in --out"},
		{r.NotWritten, "rejected images, further versions or reports in question were not written; to keep them, repeat with --rejected DIR, and keep DIR out of any other archive"},
		{r.Deleted, "instances were skipped because they had been deleted"},
		{r.UnderDeletedUIDs, "instances in newer packs were skipped because the backup lists their UIDs as deleted; if they were readmitted, rescue with a newer backup"},
		{r.DeletedSince, "of the rescued instances were deleted after this backup was written; to leave them out, rescue with a newer backup"},
		{r.DamagedShards, "shards were damaged; other shards were used instead"},
		{max(0, r.Unsealed-r.UnsealedRescued), "instances are missing: they were not sealed when the keys were written, and no readable journal has them, or they were deleted since"},
		{r.UnknownShards, "shard files have no key: they were sealed after the backup was written, or were no longer in use"},
	} {
		if line.n > 0 {
			fmt.Fprintf(w, "%11d %s\n", line.n, line.what)
		}
	}
	if len(r.Held) > 0 {
		fmt.Fprintf(w, "held        %d studies are on hold, so their files must be kept; report.json lists them\n", len(r.Held))
	}
	if r.KeysOnly && r.Rejected > 0 {
		fmt.Fprintln(w, "keys only   images that a curator has restored after a rejection note, or that were sent again after their study expired, count as rejected; to tell them apart, repeat with --identity and a directory that has the folder backup")
	}
	if r.Untraced > 0 {
		fmt.Fprintf(w, "%11d packs outside the backup have too few readable shards; they may be newer studies, reseals of lost packs, or no longer in use\n", r.Untraced)
	}
	for _, j := range r.Unopened {
		fmt.Fprintf(w, "not read    the journal in %s, which may hold unsealed instances: %s\n", term.Escape(j.Dir), term.Escape(j.Why))
	}
	if r.Unsealed > r.UnsealedRescued || r.NotWritten+r.UnknownShards+r.Untraced+r.UnderDeletedUIDs+len(r.Unopened) > 0 {
		fmt.Fprintln(w, "keep        the old disks, because they may hold more images; the manual's page on rescue says how to check that")
	}
	for _, l := range r.Lost {
		label, pack := "lost", l.Pack.String()
		if l.Unconfirmed {
			label = "unconfirmed"
		}
		if l.Study != "" {
			pack += " of study " + term.Escape(l.Study)
		}
		shards := fmt.Sprintf("%d of %d shards found: ", l.Shards, l.Needed)
		fmt.Fprintf(w, "%-11s pack %s, %d instances: %s%s\n", label, pack, l.Lost, shards, term.Escape(strings.TrimPrefix(l.Why, shards)))
	}
}
