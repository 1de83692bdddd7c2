package main

import (
	"context"
	"fmt"
	"io"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/identity"
	"osteon/node/admin"
)

type patientPair struct {
	Patient string `arg:"" help:"Patient, as ID or ID^^^ISSUER."`
	Other   string `arg:"" help:"The other identity, as ID or ID^^^ISSUER." kind:"patient"`
	Why     string `help:"Reason for the change. It is kept with the link."`
}

type patientLinkCmd struct{ patientPair }

func (c patientLinkCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	links, err := client.LinkPatients(ctx, admin.LinkRequest(c.patientPair))
	if err != nil {
		return err
	}
	return g.printLinks(links, "Linked.", "They were linked already.")
}

type patientUnlinkCmd struct{ patientPair }

func (c patientUnlinkCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	links, err := client.UnlinkPatients(ctx, admin.LinkRequest(c.patientPair))
	if err != nil {
		return err
	}
	return g.printLinks(links, "Unlinked.", "They were not linked. Osteon will not propose to link them.")
}

func (g *Globals) printLinks(links admin.Links, changed, unchanged string) error {
	if links.Outcome != identity.Changed {
		changed = unchanged
	}
	return g.print(links, func(w io.Writer) {
		fmt.Fprintln(w, changed, "The patient has these identities:")
		printIdentities(w, links.Identities)
	})
}

func printIdentities(w io.Writer, list []identity.Identity) {
	t := newTable(w, "PATIENT ID", "ISSUER", "STUDIES", "NAME", "BIRTH DATE", "SEX")
	defer t.flush()
	for _, id := range list {
		t.row(id.ID, id.Issuer, id.Studies, id.Name, id.BirthDate, id.Sex)
	}
}

func printDoubts(w io.Writer, list []admin.Question) {
	t := newTable(w, "QUESTION", "ABOUT PATIENTS")
	defer t.flush()
	for _, q := range list {
		why := oneLine(q.Doubt.Why)
		if q.Doubt.Sure {
			why += " This pair is sure."
		}
		t.row(q.ID, why)
	}
}

func printDoubt(w io.Writer, q admin.Question) {
	fmt.Fprintf(w, "%s: %s\n", q.ID, term.Escape(q.Doubt.Why))
	printIdentities(w, q.Doubt.Patients)
	if q.Doubt.Message != "" {
		fmt.Fprintln(w, "message  ", term.Escape(q.Doubt.Message))
	}
	for _, answer := range q.Doubt.Answers {
		fmt.Fprintf(w, "next      osteon qc resolve %s %s --reason TEXT\n", q.ID, answer)
	}
}
