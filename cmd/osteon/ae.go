package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/refusal"
	"osteon/node/admin"
	"osteon/node/config"
)

type aeCmd struct {
	Add    aeAddCmd    `cmd:"" help:"Register a device: who may connect, from which addresses, for which services, and where the ring can reach it."`
	Set    aeSetCmd    `cmd:"" help:"Change the given settings of a device, and keep the others. Give a list in full. An empty value restores a default, but --from and --view need the value any."`
	List   aeListCmd   `cmd:"" help:"List the devices that are registered with the ring or in this node's configuration."`
	Show   aeShowCmd   `cmd:"" help:"Show all settings of a device, when it was last heard, and its recent calls and refusals."`
	Remove aeRemoveCmd `cmd:"" help:"Unregister a device. The studies that it stored are kept."`
	Bulk   aeBulkCmd   `cmd:"" help:"Mark a device as bulk, so that its reads and stores give way to all others."`
	Test   aeTestCmd   `cmd:"" help:"Test the connection to a device with C-ECHO, or to a DICOMweb server with a search, and report which step fails."`
	Find   aeFindCmd   `cmd:"" help:"Search another archive for studies."`
	Fetch  aeFetchCmd  `cmd:"" help:"Copy studies from another archive into the ring: those named, or all that match, day by day. Run it again to fetch what is still missing."`
	Owed   aeOwedCmd   `cmd:"" hidden:"" help:"List the studies that are queued for delivery to devices, or that wait for a device's Storage Commitment (see osteon ae add --notify). The newer command is osteon queue list."`
	Log    aeLogCmd    `cmd:"" help:"Show the requests that the nodes of the ring refused: node, device, time, DICOM status code, cause and remedy."`
}

type aeAddCmd struct {
	aeFlags
	Replace bool `help:"Replace all settings of a device that is already registered under this title."`
}

// aeFlags are the settings of a device.
type aeFlags struct {
	Title      string   `arg:"" help:"AE title of the device: 1 to 16 characters, case-sensitive."`
	Address    []string `help:"Address at which the device listens. Repeat for fallback addresses, which are tried in order. Without an address, nothing can be sent to the device." placeholder:"HOST:PORT"`
	From       []string `help:"IP addresses or networks (CIDR) from which the device may connect, separated by commas, or any. Default for a new device: the IP addresses in --address." placeholder:"NETWORK"`
	Allow      []string `help:"Services that the device may use: store, query, retrieve, commitment, worklist, mpps. Add quality to let it see images that were rejected for quality, and links to let its queries follow patient links. Default: store, commitment, worklist and mpps." values:"store,query,retrieve,commitment,worklist,mpps,quality,links" placeholder:"SERVICE"`
	Alias      []string `help:"Another AE title by which the device may call this ring, such as the title of your previous archive." placeholder:"TITLE"`
	Issuer     string   `help:"Issuer of Patient ID (0010,0021) to assume when the device sends none."`
	Commitment string   `help:"Address to which the device's Storage Commitment reports are sent. Default: the --address." placeholder:"HOST:PORT"`
	aeMoreFlags
	aeWebFlags
}

func (c aeAddCmd) Run(ctx context.Context, g *Globals) error {
	add, err := c.request(g.stderr)
	if err != nil {
		return err
	}
	client, err := g.admin()
	if err != nil {
		return err
	}
	ae, err := client.AddAE(ctx, add)
	if err != nil {
		return err
	}
	return g.print(ae, func(w io.Writer) { printAE(w, ae) })
}

// anywhere as the value of --from binds a title to no address.
const anywhere = "any"

// record returns the AE as the flags describe it, without defaults.
func (f aeFlags) record(w io.Writer) (ae config.AE, web *admin.DICOMweb, err error) {
	ae = config.AE{Title: f.Title, From: f.From, Services: f.Allow, Aliases: f.Alias, Issuer: f.Issuer, Commitment: f.Commitment}
	if len(f.Address) > 0 {
		ae.Address, ae.Addresses = f.Address[0], f.Address[1:]
	}
	if err = f.aeMoreFlags.apply(w, &ae); err == nil {
		web, err = f.aeWebFlags.settings(w)
	}
	return ae, web, err
}

func (c aeAddCmd) request(w io.Writer) (add admin.AEAdd, err error) {
	add.Replace = c.Replace
	if c.DICOMweb == "" && c.aeWebFlags != (aeWebFlags{}) {
		return add, fmt.Errorf("%w: a token, user or CA for DICOMweb needs --dicomweb URL", term.ErrUsage)
	}
	if add.AE, add.DICOMweb, err = c.record(w); err != nil {
		return add, err
	}
	if slices.Equal(c.From, []string{anywhere}) {
		add.From = nil
		if add.DICOMweb != nil { // for which the default is nowhere
			add.From = []string{"0.0.0.0/0", "::/0"}
		}
		return add, nil
	}
	for _, address := range c.Address {
		if at, err := netip.ParseAddrPort(address); err == nil && len(c.From) == 0 {
			add.From = append(add.From, at.Addr().Unmap().String())
		}
	}
	if len(add.From) == 0 && (add.DICOMweb == nil || len(c.Address) > 0) {
		return add, fmt.Errorf("%w: %s needs the addresses that it may call from: give an IP address or network with --from, or --from any", term.ErrUsage, c.Title)
	}
	return add, nil
}

func printAE(w io.Writer, ae admin.ListedAE) {
	t := newTable(w)
	defer t.flush()
	addresses := "none: nothing can be sent to it"
	if ae.Address != "" {
		addresses = strings.Join(append([]string{ae.Address}, ae.Addresses...), ", ")
	} else if ae.DICOMweb != nil {
		addresses = "none"
	}
	t.row("title", ae.Title)
	t.row("addresses", addresses)
	printWeb(t, ae.DICOMweb)
	t.row("calls from", fromText(ae.AE))
	t.row("may", strings.Join(ae.Services, ", "))
	for _, line := range []struct{ name, text string }{
		{"calls us also", strings.Join(ae.Aliases, ", ")}, {"issuer", ae.Issuer}, {"commitment", ae.Commitment},
	} {
		if line.text != "" {
			t.row(line.name, line.text)
		}
	}
	printMore(t, ae.AE)
	t.row("recorded in", sourceText(ae))
}

func fromText(ae config.AE) string {
	if len(ae.From) == 0 {
		return "anywhere"
	}
	if slices.Equal(ae.From, []string{admin.Nowhere}) {
		return "nowhere"
	}
	return strings.Join(ae.From, ", ")
}

func sourceText(ae admin.ListedAE) string {
	switch {
	case ae.Shadowed:
		return "this node's configuration; the ring's record counts instead"
	case ae.Source == admin.SourceFile:
		return "this node's configuration"
	}
	return "the ring"
}

type aeRemoveCmd struct {
	Title string `arg:"" help:"AE title of the device, as shown by osteon ae list."`
}

func (c aeRemoveCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	if err := client.RemoveAE(ctx, c.Title); err != nil {
		return err
	}
	return g.print(map[string]string{"title": c.Title, "state": "removed"}, func(w io.Writer) { fmt.Fprintf(w, "%s removed\n", c.Title) })
}

type aeLogCmd struct {
	AE    string        `name:"ae" help:"Show only refusals with this calling or called AE title." placeholder:"TITLE"`
	Since time.Duration `kind:"ago" help:"Show only refusals within this period, such as 1h. Default: all since each node started."`
}

func (c aeLogCmd) Run(ctx context.Context, g *Globals) error {
	if c.Since < 0 {
		return fmt.Errorf("%w: --since %s is negative", term.ErrUsage, c.Since)
	}
	client, err := g.admin()
	if err != nil {
		return err
	}
	l, err := client.AELog(ctx, c.Since, c.AE)
	if err != nil {
		return err
	}
	return g.print(l, func(w io.Writer) { printAELog(w, l) })
}

func printAELog(w io.Writer, l admin.AELog) {
	for _, e := range l.Events {
		printRefusal(w, e)
	}
	if len(l.Events) == 0 {
		fmt.Fprintf(w, "nothing was refused at %s (since the node started, %s)\n", l.Node, l.Kept.Local().Format(time.DateTime))
	}
	for _, other := range l.Others {
		if other.Error != "" {
			fmt.Fprintf(w, "the refusals of %s are missing: %s\n", other.Node, term.Escape(other.Error))
		} else if len(l.Events) == 0 {
			fmt.Fprintf(w, "nothing was refused at %s (since the node started, %s)\n", other.Node, other.Kept.Local().Format(time.DateTime))
		}
	}
}

func printRefusal(w io.Writer, e refusal.Event) {
	fmt.Fprintf(w, "%s  %s", e.Last.Local().Format(time.DateTime), e.What)
	if e.Calling != "" || e.Called != "" {
		fmt.Fprintf(w, "  %s -> %s", orNone(e.Calling), orNone(e.Called))
	}
	fmt.Fprintf(w, "  from %s", orNone(e.From))
	if e.Node != "" {
		fmt.Fprintf(w, "  at %s", e.Node)
	}
	if e.Count > 1 {
		fmt.Fprintf(w, "  %d times since %s", e.Count, e.First.Local().Format(time.DateTime))
	}
	fmt.Fprintf(w, "\n  told: %s %s\n  why:  %s\n  do:   %s\n", e.Code, e.Words, e.Why, e.Do)
}

type aeListCmd struct{}

func (aeListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.AEs(ctx)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		t := newTable(w, "TITLE", "ADDRESS", "CALLS FROM", "MAY", "RECORDED IN", "LAST HEARD")
		defer t.flush()
		for _, ae := range list {
			if ae.Address == "" && ae.DICOMweb != nil {
				ae.Address = ae.DICOMweb.URL
			}
			t.row(ae.Title, ae.Address, fromText(ae.AE), strings.Join(ae.Services, ","), sourceText(ae), heardText(ae))
		}
	})
}

type aeTestCmd struct {
	Title string `arg:"" help:"AE title of the device, as shown by osteon ae list."`
}

var errAE = errors.New("the AE failed the test")

func (c aeTestCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	t, err := client.TestAE(ctx, c.Title)
	if err != nil {
		return err
	}
	err = g.print(t, func(w io.Writer) {
		if t.OK {
			service := "C-ECHO"
			if strings.Contains(t.Address, "://") {
				service = "QIDO-RS"
			}
			fmt.Fprintf(w, "%s at %s answered %s in %d ms\n", t.Title, t.Address, service, t.MS)
			return
		}
		fmt.Fprintf(w, "%s at %s: %s failed\n  why: %s\n  do:  %s\n", t.Title, orNone(t.Address), t.Step, term.Escape(t.Why), t.Do)
	})
	if err == nil && !t.OK {
		err = fmt.Errorf("%w: %s failed at %s", errAE, t.Step, t.Title)
	}
	return err
}

type aeOwedCmd struct{}

func (aeOwedCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.Owed(ctx)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		if len(list) == 0 {
			fmt.Fprintln(w, "no studies are queued for delivery")
			return
		}
		t := newTable(w, "SINCE", "AE", "STATE", "TRIES", "STUDY", "WHY")
		defer t.flush()
		for _, s := range list {
			t.row(s.Since.Local().Format(time.DateTime), s.AE, s.State, s.Tries, s.Study, s.Why)
		}
	})
}

// aeMoreFlags are the settings of an AE that few need.
type aeMoreFlags struct {
	CommitmentTitle string   `help:"AE title to which the device's Storage Commitment reports are sent. Default: the device's own title." placeholder:"TITLE"`
	Notify          []string `help:"What to send to the device automatically: ian (notices of new instances), mpps (copies of procedure steps), rejection (rejection notes), studies (each complete study that matches --view, with its corrections and rejections), commitment (with studies: request Storage Commitment, and resend until the device confirms)." values:"ian,mpps,rejection,studies,commitment" placeholder:"NOTICE"`
	Ack             string   `help:"When to acknowledge the device's images: journalled (once they are safely on disk) or catalogued (once they are also in the ring's catalog). Default: the node's ack.policy setting." values:"journalled,catalogued" placeholder:"POLICY"`
	Degraded        string   `help:"What to do with the device's images while no other site answers: local (store them at this site) or refuse. Default: the node's ack.degraded setting." values:"local,refuse" placeholder:"POLICY"`
	CharacterSet    string   `help:"Specific Character Set (0008,0005) to assume when the device sends none, such as 'ISO_IR 100'." placeholder:"TERM"`
	View            []string `help:"Let the device find and retrieve only matching studies, such as InstitutionName=CLINIC*. If repeated, all conditions must match. ALIAS:KEYWORD=VALUE applies when the device calls that alias." placeholder:"KEYWORD=VALUE" sep:"none"`

	ForeignPrefix  string `help:"With --issuer: send another hospital's patient who has no ID here as PREFIX, issuer, a dash and ID. Default: X." placeholder:"PREFIX" kind:"id"`
	KeepForeignIDs bool   `name:"keep-foreign-ids" help:"Send every study with its Patient ID and issuer as they are stored. Use it only for a device that tells issuers apart."`

	CorrectsOwn bool `hidden:"" help:"No effect: every device corrects its own recent studies."`

	UserRequired bool `help:"Require an authenticated user on each connection (DICOM user identity negotiation)."`

	TLSRequired     bool     `name:"tls-required" help:"Refuse connections from the device that do not use TLS."`
	TLSDial         bool     `name:"tls-dial" help:"Use TLS when connecting to the device."`
	TLSCiphers      string   `name:"tls-ciphers" help:"With --tls-dial: the oldest ciphers to offer: modern, legacy (also RSA key exchange and CBC) or obsolete (also TLS 1.0 and 1.1). Default: modern." values:"modern,legacy,obsolete" placeholder:"SET"`
	Certificate     []string `help:"Certificate that identifies the device, regardless of its issuer: a file, or its SHA-256 fingerprint in hexadecimal." placeholder:"FILE|SHA256"`
	CA              []string `name:"ca" help:"Accept certificates from this CA for the device. See osteon ca list." placeholder:"NAME"`
	CertificateName []string `help:"DNS name, IP address or Common Name that a certificate from --ca must contain. Default: any name." placeholder:"NAME"`
}

func (f aeMoreFlags) apply(w io.Writer, ae *config.AE) error {
	ae.CommitmentTitle, ae.Notices, ae.Ack, ae.Degraded, ae.CharacterSet = f.CommitmentTitle, f.Notify, f.Ack, f.Degraded, f.CharacterSet
	ae.UserRequired, ae.ForeignPrefix, ae.KeepForeignIDs = f.UserRequired, f.ForeignPrefix, f.KeepForeignIDs
	for _, key := range f.View {
		ae.Views = addKey(ae.Views, key)
	}
	if !f.TLSRequired && !f.TLSDial && f.TLSCiphers == "" && len(f.Certificate)+len(f.CA)+len(f.CertificateName) == 0 {
		return nil
	}
	ae.TLS = &config.AETLS{Required: f.TLSRequired, Dial: f.TLSDial, Ciphers: f.TLSCiphers, CAs: f.CA, Names: f.CertificateName}
	for _, c := range f.Certificate {
		pins, err := fingerprints(w, c)
		if err != nil {
			return err
		}
		ae.TLS.Certificates = append(ae.TLS.Certificates, pins...)
	}
	return nil
}

// addKey puts ALIAS:KEYWORD=VALUE or KEYWORD=VALUE into the view of its alias.
func addKey(views []config.AEView, key string) []config.AEView {
	keyword, value, _ := strings.Cut(key, "=")
	alias, word, ofAlias := strings.Cut(keyword, ":")
	if !ofAlias {
		alias, word = "", keyword
	}
	key = word + "=" + value
	for i := range views {
		if views[i].Alias == alias {
			views[i].Keys = append(views[i].Keys, key)
			return views
		}
	}
	return append(views, config.AEView{Alias: alias, Keys: []string{key}})
}

// printMore shows the settings of an AE that few have.
func printMore(w tableWriter, ae config.AE) {
	lines := [][2]string{
		{"commitment title", ae.CommitmentTitle}, {"is sent", strings.Join(ae.Notices, ", ")}, {"acknowledged when", ae.Ack},
		{"without other sites", ae.Degraded}, {"character set", ae.CharacterSet}, {"foreign IDs begin with", ae.ForeignPrefix},
	}
	if ae.KeepForeignIDs {
		lines = append(lines, [2]string{"foreign IDs", "stay as they are stored"})
	}
	if t := ae.TLS; t != nil {
		var how []string
		if t.Required {
			how = append(how, "required")
		}
		if t.Dial {
			how = append(how, "called over it")
		}
		if t.Ciphers != "" {
			how = append(how, "also with "+t.Ciphers+" ciphers")
		}
		lines = append(lines, [2]string{"TLS", strings.Join(how, ", ")}, [2]string{"certificates", strings.Join(t.Certificates, ", ")},
			[2]string{"certificates of", strings.Join(t.CAs, ", ")}, [2]string{"that name", strings.Join(t.Names, ", ")})
	}
	if ae.UserRequired {
		lines = append(lines, [2]string{"a user", "must authenticate"})
	}
	for _, v := range ae.Views {
		name := "sees"
		if v.Alias != "" {
			name = "sees as " + v.Alias
		}
		lines = append(lines, [2]string{name, strings.Join(v.Keys, " and ")})
	}
	for _, line := range lines {
		if line[1] != "" {
			w.row(line[0], line[1])
		}
	}
}
