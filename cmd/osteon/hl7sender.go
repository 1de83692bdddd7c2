package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/hl7sender"
)

type hl7SenderCmd struct {
	Add    hl7SenderAddCmd    `cmd:"" help:"Register a system that sends HL7 messages, such as a hospital or radiology information system."`
	List   hl7SenderListCmd   `cmd:"" help:"List the registered senders."`
	Show   hl7SenderShowCmd   `cmd:"" help:"Show all settings of a sender."`
	Set    hl7SenderSetCmd    `cmd:"" help:"Change the given settings of a sender, and keep the others. An empty value restores a default."`
	Remove hl7SenderRemoveCmd `cmd:"" help:"Unregister a sender. The effects of its messages are kept."`
}

// hl7SenderFlags are nil unless they were given.
type hl7SenderFlags struct {
	Application  *string           `help:"Sending application (MSH-3) in the system's messages, or * for any. Default: the sender's name." placeholder:"TEXT"`
	Facility     *string           `help:"Sending facility (MSH-4) in the system's messages. Default: any." placeholder:"TEXT"`
	From         []string          `help:"IP addresses or networks (CIDR) from which the system may connect, separated by commas, or any." placeholder:"NETWORK"`
	Issuer       *string           `help:"Assigning authority of the system's own patient IDs (PID-3.4), also assumed for IDs that name none. Default: the node's issuer setting." placeholder:"ISSUER"`
	TrustIssuer  []string          `help:"Other assigning authorities whose IDs in PID-3 count, separated by commas: names, OIDs, * for all, or none." placeholder:"ISSUER"`
	CharacterSet *string           `help:"Character set to assume when MSH-18 names none, such as UTF-8 or 8859/1." placeholder:"NAME"`
	Timezone     *string           `help:"Time zone of times without an offset, such as Europe/Berlin. Default: that of the receiving node." placeholder:"ZONE"`
	Site         *string           `help:"Site at which the system's appointments take place. Default: the site that receives the order." placeholder:"SITE"`
	Ack          *string           `help:"How to acknowledge: asked (as MSH-15 and MSH-16 ask) or original (always AA, AE or AR). Default: asked." placeholder:"MODE"`
	ProcessingID *string           `name:"processing-id" help:"Processing ID (MSH-11) to accept: P, T, D, or * for any. Default: P." placeholder:"ID"`
	Field        map[string]string `help:"Read a field from another place, such as accession=ORC-2.1. Repeat for more fields. FIELD= restores the default." placeholder:"FIELD=PATH"`
	Address      *string           `help:"Address at which the system receives HL7 messages from the ring." placeholder:"HOST:PORT"`
	TLS          *bool             `name:"tls" negatable:"" help:"Use TLS when connecting to --address."`
	Notify       []string          `help:"What to tell the system at --address: images (a study's images are available), steps (a procedure step has ended), or none." values:"images,steps,none" placeholder:"NOTICE"`
}

func (f hl7SenderFlags) change() hl7sender.Change {
	list := func(values []string, empty string) *[]string {
		switch {
		case len(values) == 0:
			return nil
		case slices.Equal(values, []string{empty}):
			return &[]string{}
		}
		return &values
	}
	c := hl7sender.Change{
		Application: f.Application, Facility: f.Facility, From: list(f.From, anywhere), Issuer: f.Issuer,
		Issuers: list(f.TrustIssuer, "none"), Charset: f.CharacterSet, Zone: f.Timezone, Site: f.Site, Ack: f.Ack,
		ProcessingID: f.ProcessingID, Address: f.Address, TLS: f.TLS, Notify: list(f.Notify, "none"),
	}
	if len(f.Field) > 0 {
		c.Fields = f.Field
	}
	return c
}

type hl7SenderAddCmd struct {
	Name string `arg:"" help:"Name of the sender: letters, digits, dots, hyphens and underscores."`
	hl7SenderFlags
}

func (c hl7SenderAddCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	if len(c.From) == 0 {
		return fmt.Errorf("%w: %s needs the addresses that it may connect from: give an IP address or network with --from, or --from any", term.ErrUsage, c.Name)
	}
	s, err := client.AddHL7Sender(ctx, c.change().Apply(inbox.Sender{Name: c.Name}))
	if err != nil {
		return err
	}
	return g.print(s, func(w io.Writer) {
		printHL7Sender(w, s)
		noteHL7Off(ctx, w, client)
	})
}

// noteHL7Off says so if the node has no HL7 port.
func noteHL7Off(ctx context.Context, w io.Writer, client *admin.Client) {
	if s, err := client.HL7Setup(ctx); err == nil && s.Listen == config.Off && s.ListenTLS == config.Off {
		fmt.Fprintf(w, "\nNode %s has no HL7 port. Set hl7.listen in its configuration, and restart it.\n", s.Node)
	}
}

type hl7SenderName struct {
	Name string `arg:"" help:"Name of the sender, as shown by osteon hl7 sender list."`
}

type hl7SenderSetCmd struct {
	hl7SenderName
	hl7SenderFlags
}

func (c hl7SenderSetCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	if reflect.ValueOf(c.change()).IsZero() {
		return fmt.Errorf("%w: name a setting to change; osteon help hl7 sender set lists them", term.ErrUsage)
	}
	s, err := client.ChangeHL7Sender(ctx, c.Name, c.change())
	if err != nil {
		return err
	}
	return g.print(s, func(w io.Writer) { printHL7Sender(w, s) })
}

type hl7SenderShowCmd struct{ hl7SenderName }

func (c hl7SenderShowCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.HL7Senders(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(list, func(s inbox.Sender) bool { return strings.EqualFold(s.Name, c.Name) })
	if i < 0 {
		return hl7sender.NotFound(c.Name)
	}
	return g.print(list[i], func(w io.Writer) { printHL7Sender(w, list[i]) })
}

func printHL7Sender(w io.Writer, s inbox.Sender) {
	if s.TLS && s.Address != "" {
		s.Address += " over TLS"
	}
	rows := [][2]string{
		{"name", s.Name}, {"application", s.Application}, {"facility", cmp.Or(s.Facility, "any")},
		{"connects from", cmp.Or(strings.Join(s.From, ", "), "anywhere")}, {"issuer", cmp.Or(s.Issuer, "the node's issuer setting")},
		{"trusted issuers", strings.Join(s.Issuers, ", ")}, {"character set", s.Charset}, {"time zone", s.Zone}, {"site", s.Site},
		{"acknowledgement", s.Ack}, {"processing ID", s.ProcessingID}, {"address", s.Address}, {"is told of", strings.Join(s.Notify, ", ")},
	}
	for _, name := range slices.Sorted(maps.Keys(s.Fields)) {
		rows = append(rows, [2]string{"field " + name, s.Fields[name]})
	}
	printFilled(w, rows)
}

type hl7SenderListCmd struct{}

func (hl7SenderListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.HL7Senders(ctx)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		defer noteHL7Off(ctx, w, client)
		if len(list) == 0 {
			fmt.Fprintln(w, "No HL7 sender is registered. Add one with osteon hl7 sender add.")
			return
		}
		t := newTable(w, "NAME", "APPLICATION", "FACILITY", "CONNECTS FROM", "ISSUER", "ADDRESS", "IS TOLD OF")
		defer t.flush()
		for _, s := range list {
			t.row(s.Name, s.Application, cmp.Or(s.Facility, "any"), cmp.Or(strings.Join(s.From, ","), "anywhere"),
				s.Issuer, s.Address, strings.Join(s.Notify, ","))
		}
	})
}

type hl7SenderRemoveCmd struct{ hl7SenderName }

func (c hl7SenderRemoveCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	if err := client.RemoveHL7Sender(ctx, c.Name); err != nil {
		return err
	}
	return g.print(map[string]string{"name": c.Name, "state": "removed"}, func(w io.Writer) { fmt.Fprintf(w, "%s removed\n", c.Name) })
}
