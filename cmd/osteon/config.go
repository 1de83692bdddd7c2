package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"

	"osteon/cmd/osteon/devring"
	"osteon/dicomsvc/parse"
	"osteon/node"
	"osteon/node/admin"
	"osteon/node/config"
)

var errConfig = errors.New("configuration")

// listenFlags override the configuration file.
type listenFlags struct {
	DIMSE     string `name:"dimse" help:"Address at which to accept DICOM connections: HOST:PORT, or off." env:"OSTEON_DIMSE" placeholder:"ADDR"`
	AET       string `name:"aet" help:"AE title by which devices call this node." env:"OSTEON_AET"`
	HTTP      string `name:"http" help:"Address at which to accept HTTP and DICOMweb requests: HOST:PORT, or off." env:"OSTEON_HTTP" placeholder:"ADDR"`
	HTTPAuth  string `name:"http-auth" hidden:"" help:"Has no effect: every HTTP caller needs a token or a sign-in." values:"true,false" env:"OSTEON_HTTP_AUTH" placeholder:"BOOL"`
	HL7       string `name:"hl7" help:"Address at which to accept HL7 messages over MLLP: HOST:PORT, or off." env:"OSTEON_HL7" placeholder:"ADDR"`
	Link      string `name:"link" help:"UDP address at which to accept connections from other nodes: HOST:PORT." env:"OSTEON_LINK" placeholder:"ADDR"`
	Advertise string `name:"advertise" help:"Address at which other nodes reach this node, if it differs from --link: HOST:PORT." env:"OSTEON_ADVERTISE" placeholder:"ADDR"`
	LogLevel  string `name:"log-level" help:"Log level: debug, info, warn or error." values:"debug,info,warn,error" env:"OSTEON_LOG_LEVEL"`
}

// override is a flag that was given, and the setting that it stands for.
type override struct {
	set                  func(value string) error
	flag, setting, value string
}

// given returns the flags that were given, with their places in cfg.
func (f listenFlags) given(cfg *config.Config) []override {
	text := func(to *string) func(string) error {
		return func(value string) error {
			*to = value
			return nil
		}
	}
	auth := func(value string) error {
		on, err := parseSwitch(value)
		if err == nil {
			cfg.HTTP.Auth = &on
		}
		return err
	}
	all := []override{
		{text(&cfg.DIMSE.Listen), "dimse", "dimse.listen", f.DIMSE}, {text(&cfg.DIMSE.AET), "aet", "dimse.aet", f.AET},
		{text(&cfg.HTTP.Listen), "http", "http.listen", f.HTTP}, {auth, "http-auth", "http.auth", f.HTTPAuth},
		{text(&cfg.Link.Listen), "link", "link.listen", f.Link}, {text(&cfg.Link.Advertise), "advertise", "link.advertise", f.Advertise},
		{text(&cfg.HL7.Listen), "hl7", "hl7.listen", f.HL7}, {text(&cfg.Log.Level), "log-level", "log.level", f.LogLevel},
	}
	return slices.DeleteFunc(all, func(o override) bool { return o.value == "" })
}

// apply lays the flags over cfg. It drops spaces around a value, as YAML does: a file of variables
// from Windows leaves a carriage return there.
func (f listenFlags) apply(cfg *config.Config) (faults []string) {
	for _, o := range f.given(cfg) {
		if value := parse.Trim(o.value); value != "" {
			if err := o.set(value); err != nil {
				faults = append(faults, fmt.Sprintf("%s (--%s or its variable): %v", o.setting, o.flag, err))
			}
		}
	}
	return faults
}

func applyVariables(cfg *config.Config) (faults []string) {
	read := func(name string) (on bool) {
		if value := os.Getenv(name); value != "" {
			var err error
			if on, err = parseSwitch(value); err != nil {
				faults = append(faults, name+": "+err.Error())
			}
		}
		return on
	}
	cfg.HTTP.Trial = read(devring.TrialVariable)
	cfg.HL7.AnySender = cfg.HTTP.Trial
	cfg.HTTP.Demo = cfg.HTTP.Trial && read(devring.DemoVariable)
	return faults
}

// load reads the configuration file, if one is named, lays flags over it and fills in defaults. faults
// are what is wrong in the file, each with its line; the rest of it is read all the same. The caller
// validates.
func (g *Globals) load(flags listenFlags) (cfg config.Config, faults []string, err error) {
	if g.File != "" {
		faults, err = readConfig(g.File, &cfg)
		if errors.Is(err, fs.ErrPermission) {
			err = fmt.Errorf("%w: run this as the node's user, for example with sudo -u osteon", err)
		}
		if err != nil {
			return cfg, nil, fmt.Errorf("%w: %w", errConfig, err)
		}
	}
	if g.Dir != "" {
		cfg.Dir = g.Dir
	}
	faults = slices.Concat(faults, flags.apply(&cfg), applyVariables(&cfg))
	cfg.Fill()
	return cfg, faults, nil
}

// loadValid is load and Validate; every fault is in the error, one a line.
func (g *Globals) loadValid(flags listenFlags) (config.Config, error) {
	return g.loadWith(flags, func(*config.Config) {})
}

// loadWith is loadValid with a command's own settings laid over the rest.
func (g *Globals) loadWith(flags listenFlags, change func(*config.Config)) (config.Config, error) {
	cfg, faults, err := g.load(flags)
	if err != nil {
		return cfg, err
	}
	change(&cfg)
	if faults = append(faults, validate(cfg)...); len(faults) > 0 {
		return cfg, fmt.Errorf("%w: %s", errConfig, strings.Join(faults, "\n"))
	}
	return cfg, nil
}

func validate(cfg config.Config) []string {
	if err := cfg.Validate(); err != nil {
		return strings.Split(err.Error(), "\n")
	}
	return nil
}

type configCmd struct {
	Check configCheckCmd `cmd:"" help:"Check the configuration and list all of its errors."`
}

type configCheckCmd struct{ listenFlags }

// busyPorts finds nothing unless the node is known to be stopped, or says which ports are its own.
func busyPorts(ctx context.Context, cfg *config.Config) []string {
	if cfg.Dir == "" {
		return nil
	}
	running, err := admin.Dial(cfg.Dir).Status(ctx)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ECONNREFUSED) {
		return nil
	}
	return node.BusyPorts(cfg, running.Endpoints)
}

func (c configCheckCmd) Run(ctx context.Context, g *Globals) error {
	g.assumeInstalled()
	cfg, wrong, err := g.load(c.listenFlags)
	faults := append([]string{}, wrong...) // never null in JSON
	var warnings []string
	var unreadable *unreadableConfig
	switch {
	case errors.As(err, &unreadable): // further faults would only follow from this one
		faults = append(faults, unreadable.fault)
	case err != nil:
		return err
	default:
		faults = append(faults, validate(cfg)...)
		if warnings, err = node.CheckMachine(&cfg); err != nil {
			faults = append(faults, strings.Split(err.Error(), "\n")...)
		}
		warnings = append(warnings, busyPorts(ctx, &cfg)...)
	}
	result := map[string]any{"ok": len(faults) == 0, "faults": faults, "config": cfg}
	if len(warnings) > 0 {
		result["warnings"] = warnings
	}
	err = g.print(result, func(w io.Writer) {
		for _, f := range faults {
			fmt.Fprintln(w, f)
		}
		for _, warning := range warnings {
			fmt.Fprintln(w, "warning:", warning)
		}
		if len(faults) == 0 {
			fmt.Fprintln(w, "configuration is valid")
		}
	})
	if err == nil && len(faults) > 0 {
		err = fmt.Errorf("%w: faults found: %d", errConfig, len(faults))
	}
	return err
}
