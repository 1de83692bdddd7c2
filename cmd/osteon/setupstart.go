package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"osteon/erasure/place"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/health"
	"osteon/node/listen"
	"osteon/node/member"
)

const (
	// setupTimeout bounds the wait for a node to be ready. The node keeps trying afterwards.
	setupTimeout = time.Minute
	setupPoll    = 200 * time.Millisecond
	// setupStorePolls is how often setup asks again when a node's only fault is that it refuses
	// stores. A node that has just started may not have heard of its partner yet.
	setupStorePolls = 10
	// lookupTimeout keeps a dead DNS server from delaying a mere warning.
	lookupTimeout = 3 * time.Second
)

// A setupResult is what osteon setup prints.
type setupResult struct {
	Ring place.RingID `json:"ring"`
	Name string       `json:"name"`
	Site place.SiteID `json:"site"`
	// Created is false if the node was there before.
	Created bool   `json:"created"`
	Config  string `json:"config"`
	Dir     string `json:"dir"`
	Running bool   `json:"running"`
	// Log is set if this run has started the node, and PID if it did so without systemd.
	Log string `json:"log,omitempty"`
	PID int    `json:"pid,omitempty"`

	// A new ring has a RecoveryKey, which is a file, or else a RecoveryKeyText, which is the only copy.
	RecoveryKey     string `json:"recovery_key,omitempty"`
	RecoveryKeyText string `json:"recovery_key_text,omitempty"`

	Addresses         listen.Addresses `json:"addresses,omitzero"`
	FirstAdminURL     string           `json:"first_admin_url,omitempty"`
	FirstAdminExpires time.Time        `json:"first_admin_expires,omitzero"`
	Warnings          []string         `json:"warnings,omitempty"`
}

// start starts the node unless it runs, waits for it, and prints the result.
func (c *setupCmd) start(ctx context.Context, g *Globals, m machine, cfg config.Config, r setupResult) error {
	id, err := member.LoadIdentity(config.Env{}.Filled().FS, cfg.Dir)
	if err != nil {
		return err
	}
	r.Ring, r.Name, r.Site, r.Dir = id.Ring, id.Name, id.Site, cfg.Dir
	r.RecoveryKey, r.RecoveryKeyText = c.made.RecoveryKey, c.made.RecoveryKeyText
	if isAbsent(g.File + ringMarkSuffix) { // init or join has made the node
		if err := markRing(g.File, id.Ring); err != nil {
			r.Warnings = append(r.Warnings, "Setup cannot record that this machine has a ring: "+err.Error()+
				". Run it only while the data volume is mounted.")
		}
	}
	var l launch
	switch {
	case isServed(cfg.Dir):
	case c.NoStart:
		return g.print(r, func(w io.Writer) { r.write(w, m, cfg) })
	case m.systemd != nil:
		if err = m.checkOwner(cfg.Dir); err == nil { // a reinstalled system may have other user IDs
			l, err = m.systemd.start(ctx, cfg.Dir)
		}
	default:
		l, err = m.spawn(g.File, cfg.Dir)
	}
	client := admin.Dial(cfg.Dir)
	if err == nil {
		g.setupProgress("Waiting for the node ...")
		r.Running, r.PID, r.Log = true, l.pid, l.log
		err = r.await(ctx, client, cfg, l)
		r.Warnings = slices.Concat(r.Warnings, hostWarnings(ctx, cfg), linkWarnings(ctx, client))
	}
	if err == nil {
		err = r.invite(ctx, client)
	}
	if err != nil {
		return r.explain(err)
	}
	return g.print(r, func(w io.Writer) { r.write(w, m, cfg) })
}

func isServed(dir string) bool {
	conn, err := net.Dial("unix", listen.AdminSocket(dir))
	if err == nil {
		conn.Close()
	}
	return err == nil
}

// await returns when the node is ready and has its certificate. Refused stores only give a warning,
// because the console works, and the admin may need it to remove the cause.
func (r *setupResult) await(ctx context.Context, client *admin.Client, cfg config.Config, l launch) error {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	why := errors.New("it does not answer")
	refusals := 0
	for {
		notStoring, err := r.checkReady(ctx, client, cfg)
		if err == nil && notStoring != "" {
			if refusals++; refusals > setupStorePolls {
				r.Warnings = append(r.Warnings, notStoring)
				return nil
			}
			err = errors.New(notStoring)
		}
		if err == nil || errors.Is(err, admin.ErrOlderNode) {
			return err
		}
		if ctx.Err() != nil {
			return fmt.Errorf("%w: the node is not ready yet, and keeps trying: %w", config.ErrRing, why)
		}
		if why = err; l.ended != nil {
			if err := l.ended(ctx); err != nil && ctx.Err() == nil {
				r.PID = 0
				return err
			}
		}
		time.Sleep(setupPoll)
	}
}

func (r *setupResult) checkReady(ctx context.Context, client *admin.Client, cfg config.Config) (notStoring string, err error) {
	status, err := client.Status(ctx)
	if err != nil {
		return "", err
	}
	// A node checks its stores last, so equal reasons mean that it has no other fault.
	if !status.Ready && status.NotReady != status.NotStoring {
		return "", errors.New(status.NotReady)
	}
	if r.RecoveryKey+r.RecoveryKeyText != "" {
		if escrow, err := client.Escrow(ctx); err != nil || escrow.Written.IsZero() {
			return "", cmp.Or(err, errors.New("it has not written its first backup; run osteon doctor"))
		}
	}
	r.Addresses, err = client.Addresses(ctx)
	if err == nil && cfg.UsesRingCertificate() && r.Addresses.CA == "" {
		return "", errors.New("the ring has not issued its certificate; run osteon doctor, " +
			"or restart the node if you have changed its configuration")
	}
	return status.NotReady, err
}

func (r *setupResult) invite(ctx context.Context, client *admin.Client) error {
	link, err := client.FirstAdminLink(ctx)
	if link.Needed && r.Addresses.ConsoleURL != "" {
		r.FirstAdminURL = strings.TrimSuffix(r.Addresses.ConsoleURL, "/") + link.Path
		r.FirstAdminExpires = link.Expires
	}
	return err
}

func (r *setupResult) explain(err error) error {
	lines := r.Warnings
	if r.PID != 0 {
		lines = append(lines, fmt.Sprintf("The node runs as process %d.", r.PID))
	}
	if r.Log != "" {
		lines = append(lines, "Log: "+r.Log)
	}
	lines = append(lines, "Node "+r.Name+" is set up. Remove the cause, and run osteon setup again.")
	return fmt.Errorf("%w\n%s", err, strings.Join(lines, "\n"))
}

func hostWarnings(ctx context.Context, cfg config.Config) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	hosts, _ := cfg.PublicHosts()
	for _, host := range hosts {
		if _, err := net.DefaultResolver.LookupHost(ctx, host); err != nil {
			warnings = append(warnings, "This machine cannot resolve "+host+
				". Add the name to DNS, or correct hosts and link.advertise in the configuration.")
		}
	}
	if config.IsLoopback(cfg.HTTP.Listen) {
		warnings = append(warnings, "Only this machine can open the console. For others, set hosts to its network name, "+
			"http.listen to 0.0.0.0:8443 and http.tls_cert to ring, and restart the node.")
	}
	return warnings
}

// linkWarnings returns what the doctor says about the ways to other nodes, such as a blocked port.
func linkWarnings(ctx context.Context, client *admin.Client) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	checkup, _ := client.Doctor(ctx) // await has reported a node that does not answer
	for _, f := range checkup.Findings {
		if f.Health != health.HealthGood && strings.HasPrefix(f.Check, "link ") {
			warnings = append(warnings, f.Check+": "+f.Found+". "+f.Remedy)
		}
	}
	return warnings
}

func (r *setupResult) write(w io.Writer, m machine, cfg config.Config) {
	state := "was already set up"
	if r.Created {
		state = "is set up"
	}
	fmt.Fprintf(w, "Node %s at site %s %s, in ring %s.\n", r.Name, r.Site, state, r.Ring)
	fmt.Fprintf(w, "Configuration: %s\nData: %s\n", r.Config, r.Dir)
	if r.Log != "" {
		fmt.Fprintf(w, "Log: %s\n", r.Log)
	}
	serve := "osteon serve --config " + r.Config
	if m.user != nil {
		serve = "sudo -u " + serviceUser + " " + serve
	}
	switch {
	case !r.Running:
		fmt.Fprintf(w, "\nStart the node, and then run osteon setup again for the console's address:\n  %s\n", serve)
	case r.PID != 0:
		fmt.Fprintf(w, "\nThe node is not a service, because %s.\n", m.noService)
		if m.user == nil && os.Geteuid() == 0 {
			fmt.Fprintln(w, "It runs as root. For production, use the package's service or another user.")
		}
		fmt.Fprintf(w, "It runs in the background. To stop it: kill %d\n", r.PID)
		fmt.Fprintf(w, "Nothing restarts it after a crash or a reboot. Have a supervisor run:\n  %s\n", serve)
	case r.Log != "":
		fmt.Fprintln(w, "The service runs, and starts at every boot.")
	}
	fmt.Fprintln(w, "\nFirewalls must let these ports through:")
	for _, p := range setupPorts {
		if _, port, err := net.SplitHostPort(settingOf(cfg, p.setting)); err == nil {
			fmt.Fprintf(w, "  %-5s  %-11s  %s\n", port, strings.Join(p.protocols(cfg), " and "), p.purpose)
		}
	}
	for _, warning := range r.Warnings {
		fmt.Fprintln(w, "\nWarning:", warning)
	}
	printRecoveryKey(w, r.RecoveryKey, r.RecoveryKeyText)
	r.writeConsole(w, cfg)
}

func (r *setupResult) writeConsole(w io.Writer, cfg config.Config) {
	at := r.Addresses
	if r.FirstAdminURL != "" {
		fmt.Fprintf(w, "\nNext, create the first admin in a browser. This address works once, until %s:\n  %s\n",
			r.FirstAdminExpires.Local().Format("2006-01-02 15:04"), r.FirstAdminURL)
	} else if at.ConsoleURL != "" {
		fmt.Fprintf(w, "\nConsole: %s\n", at.ConsoleURL)
		if !r.Created {
			fmt.Fprintln(w, "If nobody can sign in, run: osteon user add NAME --role admin")
		}
	}
	if at.CAURL != "" && config.FromRing(cfg.HTTP.TLSCert, cfg.HTTP.TLSKey) {
		fmt.Fprintf(w, "\nBrowsers warn until they trust the ring's current CA file, %s\n", at.CAURL)
		fmt.Fprintf(w, "Compare the SHA-256 fingerprint before you go on:\n  node  %s\n  CA    %s\n",
			at.Fingerprint, at.CAFingerprint)
	}
	if at.CACovers != "" { // also if only the devices' ports show the ring's certificate
		fmt.Fprintf(w, "\nThe ring's CA can vouch for these and the names below them: %s\n", at.CACovers)
	}
	if at.LaterHosts != "" {
		fmt.Fprintf(w, "The ring's first CA file does not cover %s.\n", at.LaterHosts)
		fmt.Fprintln(w, "Callers with such a file need the current one: osteon ca export")
	}
}
