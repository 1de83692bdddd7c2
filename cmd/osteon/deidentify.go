package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"reflect"
	"strings"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/deid"
	"osteon/dicomsvc/deid/project"
	"osteon/dicomsvc/textfile"
	"osteon/node/admin"
)

// chosenProfile returns the profile that --deidentify and --deidentify-profile choose, or "" for
// none. It refuses an empty name, so that an unset variable in a script lets no identity leave.
func chosenProfile(basic bool, named *string) (string, error) {
	switch {
	case named == nil && basic:
		return project.Basic, nil
	case named == nil:
		return "", nil
	case project.Name(*named) == "":
		return "", fmt.Errorf("%w: --deidentify-profile needs a name; osteon deidentify profile list shows them", term.ErrUsage)
	}
	return project.Name(*named), nil
}

type deidentifyCmd struct {
	Profile struct {
		Add    profileAddCmd    `cmd:"" help:"Add a profile: the basic profile with options, exceptions and masks. It gets pseudonyms and UIDs of its own."`
		List   profileListCmd   `cmd:"" help:"List the profiles."`
		Show   profileShowCmd   `cmd:"" help:"Show all settings of a profile."`
		Set    profileSetCmd    `cmd:"" help:"Change the given settings of a profile, and keep the others. Its pseudonyms and UIDs stay the same."`
		Remove profileRemoveCmd `cmd:"" help:"Remove a profile. Results that come back later still find their patient."`
	} `cmd:"" help:"Manage the profiles that say what de-identification keeps. Make one for each project or recipient."`
}

type profileName struct {
	Name string `arg:"" help:"Name of the profile: letters, digits, dots, hyphens and underscores."`
}

type profileFlags struct {
	Retain  []string `help:"Options, separated by commas: modified-dates or full-dates, patient-characteristics, device-identity, institution-identity, uids, safe-private; or none." placeholder:"OPTION"`
	Keep    []string `sep:"none" help:"Keep an attribute, named by keyword or tag; a private one as TAG@CREATOR. Repeat for more." placeholder:"ATTRIBUTE"`
	Remove  []string `sep:"none" help:"Remove an attribute. Repeat for more." placeholder:"ATTRIBUTE"`
	Empty   []string `sep:"none" help:"Keep an attribute without its value. Repeat for more." placeholder:"ATTRIBUTE"`
	Replace []string `sep:"none" help:"Give an attribute a fixed value. Repeat for more." placeholder:"ATTRIBUTE=VALUE"`
	Mask    []string `sep:"none" help:"Blank regions in the images of one device and size, as in model=EPIQ 7,size=1024x768,region=1024x60+0+0. Repeat for more." placeholder:"MASK"`
	Trust   []string `sep:"none" help:"Let out the images of a device that writes no text into them, as in model=DRX-Evolution. Repeat for more; this replaces the list, and none clears it." placeholder:"DEVICE"`
	Allow   []string `help:"Do not hold back these objects, although they may show the patient's name: pixels, documents or SOP class UIDs, separated by commas; or none." placeholder:"KIND"`
	File    string   `help:"Start from a JSON file, as osteon deidentify profile show --json prints it." placeholder:"FILE" type:"path"`
}

func (f profileFlags) edit() project.Edit {
	return project.Edit{Retain: f.Retain, Allow: f.Allow, Trust: f.Trust, Keep: f.Keep, Remove: f.Remove, Empty: f.Empty, Replace: f.Replace, Masks: f.Mask}
}

// store applies the file and the edit to p, passes the result to put, and prints it as stored.
func (f profileFlags) store(ctx context.Context, g *Globals, p deid.Profile, edit project.Edit, put func(context.Context, deid.Profile) (deid.Profile, error)) (err error) {
	name := p.Name
	if f.File != "" {
		p, err = readProfile(f.File)
	}
	if p.Name = name; err == nil {
		p, err = edit.Apply(p)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", term.ErrUsage, err)
	}
	if p, err = put(ctx, p); err != nil {
		return err
	}
	return printProfile(g, p)
}

func readProfile(path string) (p deid.Profile, err error) {
	file, err := os.Open(path)
	if err != nil {
		return p, err
	}
	defer file.Close()
	in := json.NewDecoder(textfile.NewReader(io.LimitReader(file, project.RequestBytesMax)))
	in.DisallowUnknownFields()
	if err := in.Decode(&p); err != nil {
		return p, fmt.Errorf("%s is not a profile in JSON: %w", path, err)
	}
	return p, nil
}

type profileAddCmd struct {
	profileName
	profileFlags
}

func (c profileAddCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	return c.store(ctx, g, deid.Profile{Name: c.Name}, c.edit(), func(ctx context.Context, p deid.Profile) (deid.Profile, error) {
		p, err := client.AddProfile(ctx, p)
		if p.KeepsIdentity() && err == nil {
			fmt.Fprintln(g.stderr, "Warning: the files of this profile name their patient, and say Patient Identity Removed NO.")
		}
		return p, err
	})
}

type profileSetCmd struct {
	profileName
	profileFlags
	Reset      []string `sep:"none" help:"Remove the exception for an attribute. Repeat for more." placeholder:"ATTRIBUTE"`
	RemoveMask []int    `help:"Remove the mask with this number, as osteon deidentify profile show lists it." placeholder:"N"`
	DryRun     bool     `help:"Say how much more would leave, and change nothing."`
}

func (c profileSetCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	edit := c.edit()
	if edit.Reset, edit.RemoveMasks = c.Reset, c.RemoveMask; reflect.ValueOf(edit).IsZero() && c.File == "" {
		return fmt.Errorf("%w: name a setting to change; osteon help deidentify profile set lists them", term.ErrUsage)
	}
	p, err := client.Profile(ctx, c.Name)
	if err != nil {
		return err
	}
	return c.store(ctx, g, p, edit, func(ctx context.Context, p deid.Profile) (deid.Profile, error) {
		wider, err := client.RehearseProfile(ctx, p)
		if err == nil && !c.DryRun {
			p, err = client.ReplaceProfile(ctx, p)
		}
		if wider.Warning != "" && err == nil {
			fmt.Fprintln(g.stderr, "Warning:", term.Escape(wider.Warning))
		}
		if c.DryRun && err == nil {
			fmt.Fprintln(g.stderr, "Nothing was changed.")
		}
		return p, err
	})
}

type profileShowCmd struct{ profileName }

func (c profileShowCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	p, err := client.Profile(ctx, c.Name)
	if err != nil {
		return err
	}
	return printProfile(g, p)
}

func retained(p deid.Profile) string {
	if len(p.Options) == 0 {
		return "none"
	}
	return strings.NewReplacer("retain-", "", " ", ",", "[", "", "]", "").Replace(fmt.Sprint(p.Options))
}

func printProfile(g *Globals, p deid.Profile) error {
	rows := [][2]string{{"name", p.Name}, {"retains", retained(p)}, {"allows", strings.Join(p.Allow, ",")}}
	for _, e := range p.Exceptions {
		attribute := strings.TrimSuffix(e.Attribute+"@"+e.Creator, "@")
		rows = append(rows, [2]string{string(e.Action), strings.TrimSuffix(attribute+"="+e.Value, "=")})
	}
	for _, device := range p.Trusted {
		rows = append(rows, [2]string{"trusts", project.DeviceText(device)})
	}
	for i, m := range p.Masks {
		rows = append(rows, [2]string{fmt.Sprint("mask ", i+1), project.MaskText(m)})
	}
	return g.print(p, func(w io.Writer) { printFilled(w, rows) })
}

type profileListCmd struct{}

func (profileListCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	list, err := client.Profiles(ctx)
	if err != nil {
		return err
	}
	return g.print(list, func(w io.Writer) {
		t := newTable(w, "NAME", "RETAINS", "EXCEPTIONS", "MASKS", "ALLOWS")
		defer t.flush()
		for _, p := range list {
			t.row(p.Name, retained(p), fmt.Sprint(len(p.Exceptions)), fmt.Sprint(len(p.Masks)), strings.Join(p.Allow, ","))
		}
	})
}

type profileRemoveCmd struct{ profileName }

func (c profileRemoveCmd) Run(ctx context.Context, g *Globals, client *admin.Client) error {
	if err := client.RemoveProfile(ctx, c.Name); err != nil {
		return err
	}
	return g.print(map[string]string{"name": c.Name, "state": "removed"}, func(w io.Writer) { fmt.Fprintf(w, "%s removed\n", c.Name) })
}
