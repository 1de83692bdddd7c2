package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"osteon/dicomsvc/audit/replica"
	"osteon/node/admin"
)

type auditVerifyCmd struct{}

// Help is shown below the flags.
func (auditVerifyCmd) Help() string {
	return "Every live node hashes its copy of all logs and checks it against the signed checkpoints. This node then compares the copies. " +
		"Run the command at a node that you trust. The exit code is 0 only if the log is intact."
}

func (auditVerifyCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	r, err := client.VerifyAudit(ctx)
	if err != nil {
		return err
	}
	if err := g.print(r, func(w io.Writer) { printAuditReport(w, r) }); err != nil || r.Intact {
		return err
	}
	if len(r.Problems) > 0 {
		return errors.New("the audit log is not intact; tell your security officer. To repair a node, stop it, move its audit directory to a safe place and start it again")
	}
	return errors.New("a node has lost audit records; find out why, then run osteon audit accept --reason TEXT")
}

func printAuditReport(w io.Writer, r replica.Report) {
	fmt.Fprintf(w, "checked     %d entries in %d logs, at %s\n", r.Entries, r.Logs, strings.Join(r.Checked, ", "))
	for _, s := range r.Skipped {
		fmt.Fprintf(w, "skipped     %s: %s\n", s.Node, s.Why)
	}
	for _, p := range r.Problems {
		fmt.Fprintf(w, "problem     %s: %s\n", atAuditLog(p.Node, p.Log), strings.ReplaceAll(p.What, "\n", " "))
	}
	printAuditLosses(w, r.Losses)
	if r.Intact {
		fmt.Fprintln(w, "The audit log is intact.")
	}
}

func printAuditLosses(w io.Writer, losses []replica.Loss) {
	for _, l := range losses {
		fmt.Fprintf(w, "loss        %s, noticed %s: %s\n", atAuditLog(l.Node, l.Log), l.Time.Local().Format(time.DateTime), l.What)
		if l.AcceptedBy != "" {
			fmt.Fprintf(w, "            accepted by %s: %s\n", l.AcceptedBy, l.Reason)
		}
	}
}

func atAuditLog(node, log string) string {
	if log == "" {
		return node
	}
	return node + ", log " + log
}

type auditAcceptCmd struct {
	Reason string `help:"Why the records were lost, such as a node that was restored from a snapshot." required:"" placeholder:"TEXT"`
}

func (c auditAcceptCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	accepted, err := client.AcceptAuditLosses(ctx, c.Reason)
	if err != nil {
		return err
	}
	return g.print(accepted, func(w io.Writer) {
		if printAuditLosses(w, accepted.Losses); len(accepted.Losses) == 0 {
			fmt.Fprintln(w, "No loss is open.")
		}
	})
}
