package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"

	"go.yaml.in/yaml/v3"

	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/textfile"
	"osteon/node/config"
	"osteon/node/statefile"
)

// A setupPort is a port that setup opens, unless a flag or the file says otherwise.
type setupPort struct{ purpose, flag, setting, number, certSetting string }

var setupPorts = []setupPort{
	{"other nodes", "link", "link.listen", "7400", ""},
	{"console, DICOMweb", "http", "http.listen", "8443", "http.tls_cert"},
	{"DICOM", "dimse", "dimse.listen", "11112", ""},
	{"DICOM over TLS", "dimse-tls", "dimse.tls.listen", "2762", "dimse.tls.cert"},
	{"HL7", "hl7", "hl7.listen", "2575", ""},
	{"HL7 over TLS", "hl7-tls", "hl7.tls.listen", "2576", "hl7.tls.cert"},
}

// protocols returns what the port needs. It returns nothing if the port is off.
func (p setupPort) protocols(cfg config.Config) []string {
	switch {
	case settingOf(cfg, p.setting) == config.Off:
		return nil
	case p.flag != "link":
		return []string{"TCP"}
	case cfg.Link.Bulk == "quic":
		return []string{"UDP"}
	}
	return []string{"UDP", "TCP"}
}

func settingAt(cfg *config.Config, setting string) reflect.Value {
	v := reflect.ValueOf(cfg).Elem()
	for name := range strings.SplitSeq(setting, ".") {
		v = settingField(v, name)
	}
	return v
}

// settingOf returns the value of a setting such as dimse.tls.listen, or "" if it has none.
func settingOf(cfg config.Config, setting string) string {
	v := settingAt(&cfg, setting)
	if v.IsZero() {
		return ""
	}
	return fmt.Sprint(reflect.Indirect(v))
}

// settings returns the flags that stand for one setting each.
func (c *setupCmd) settings(dir string) []override {
	all := append(c.given(new(config.Config)), override{setting: "dir", value: dir},
		override{setting: "dimse.tls.listen", value: c.DIMSETLS}, override{setting: "hl7.tls.listen", value: c.HL7TLS})
	for i := range all {
		all[i].value = parse.Trim(all[i].value)
	}
	return slices.DeleteFunc(all, func(o override) bool { return o.value == "" })
}

// differences lists the flags that a filled configuration contradicts, each as "SETTING to VALUE".
func (c *setupCmd) differences(cfg config.Config, dir string) (changes []string) {
	hosts, _ := cfg.PublicHosts()
	if slices.ContainsFunc(c.Host, func(h string) bool { return !slices.Contains(hosts, h) }) {
		changes = append(changes, "hosts to ["+strings.Join(c.Host, ", ")+"]")
	}
	covers, _ := config.ParseCovers(cfg.CA.Covers...)
	if c.Covers != nil && !slices.Equal(c.Covers, covers) {
		changes = append(changes, "ca.covers to ["+strings.Join(c.Covers, ", ")+"]")
	}
	cfg.Dir = filepath.Clean(cfg.Dir)
	for _, o := range c.settings(dir) {
		if settingOf(cfg, o.setting) != o.value {
			changes = append(changes, o.setting+" to "+o.value)
		}
	}
	return changes
}

// configure edits f in memory, and returns its filled and valid settings. A flag wins over a value
// that an admin has put in the file, and that wins over setup's own choice.
func (c *setupCmd) configure(f *setupFile, dir string) (config.Config, error) {
	chosen := withoutDerived(f.before)
	if c.Witness && chosen.DIMSE.Listen == "0.0.0.0:11112" { // from the packaged file
		chosen.DIMSE.Listen = ""
	}
	f.set("dir", dir)
	f.set("hosts", c.Host)
	if c.Covers != nil {
		f.set("ca.covers", c.Covers)
	}
	for _, p := range setupPorts {
		if settingOf(chosen, p.setting) == "" {
			f.set(p.setting, c.defaultAddress(chosen, p))
		}
		if p.flag == "http" && isProxiedOnLoopback(chosen) && c.HTTP == "" {
			continue // the proxy expects plain HTTP
		}
		if p.certSetting != "" && settingOf(chosen, p.certSetting) == "" {
			f.set(p.certSetting, config.RingCertificate)
		}
	}
	if chosen.DIMSE.TLS.Cert == "" && chosen.DIMSE.TLS.Clients == "" {
		f.set("dimse.tls.clients", "optional") // an AE's record can still demand a certificate
	}
	if chosen.Link.Advertise == "" {
		_, port, _ := net.SplitHostPort(cmp.Or(parse.Trim(c.Link), chosen.Link.Listen))
		f.set("link.advertise", net.JoinHostPort(c.Host[0], cmp.Or(port, setupPorts[0].number)))
	}
	if c.PlainKey {
		f.set("root_key.plain", true)
	} else if c.usesTPM {
		f.set("root_key.tpm", c.TPM)
	}
	for _, o := range c.settings(dir) {
		f.set(o.setting, o.value)
	}
	return f.render()
}

// defaultAddress leaves the devices' ports off on a witness, and a TLS port whose plain port is off.
func (c *setupCmd) defaultAddress(chosen config.Config, p setupPort) string {
	service := strings.TrimSuffix(p.flag, "-tls")
	flag, isForDevices := map[string]string{"dimse": c.DIMSE, "hl7": c.HL7}[service]
	plain := cmp.Or(parse.Trim(flag), settingOf(chosen, service+".listen"))
	if isForDevices && (c.Witness || plain == config.Off) {
		return config.Off
	}
	return usualAddress(c.Host[0], p)
}

func isProxiedOnLoopback(cfg config.Config) bool {
	hasProxy := len(cfg.Proxies) > 0 || cfg.HTTP.PublicRoot != ""
	return hasProxy && cfg.HTTP.Listen != "" && config.IsLoopback(cfg.HTTP.Listen)
}

// usualAddress keeps a node whose host is on loopback away from the network.
func usualAddress(host string, p setupPort) string {
	if at := net.JoinHostPort(host, p.number); config.IsLoopback(at) {
		return at
	}
	return "0.0.0.0:" + p.number
}

// hasPlaceholder reports whether a configuration is still the packaged one, with which no node runs.
func hasPlaceholder(cfg config.Config) bool {
	return strings.HasPrefix(cfg.Link.Advertise, "HOST.hospital.example:")
}

// withoutDerived clears the values that no admin has chosen: the placeholders of the packaged
// file, and the addresses that a failed setup has derived from its host.
func withoutDerived(cfg config.Config) config.Config {
	if hasPlaceholder(cfg) {
		cfg.Link.Advertise = ""
	}
	if cfg.HTTP.Listen == "127.0.0.1:8104" && cfg.HTTP.TLSCert == "" && !isProxiedOnLoopback(cfg) {
		cfg.HTTP.Listen = ""
	}
	if len(cfg.Hosts) == 0 {
		return cfg
	}
	if _, port, _ := net.SplitHostPort(cfg.Link.Listen); cfg.Link.Advertise == net.JoinHostPort(cfg.Hosts[0], port) {
		cfg.Link.Advertise = ""
	}
	for _, p := range setupPorts {
		if v := settingAt(&cfg, p.setting); v.String() == usualAddress(cfg.Hosts[0], p) {
			v.SetZero()
		}
	}
	return cfg
}

// checkPortsFree binds all ports at once, and names each one that the node could not have.
func checkPortsFree(cfg config.Config) error {
	var faults []string
	for _, p := range setupPorts {
		for _, protocol := range p.protocols(cfg) {
			var socket io.Closer
			var err error
			address := settingOf(cfg, p.setting)
			if protocol == "UDP" {
				socket, err = net.ListenPacket("udp", address)
			} else {
				socket, err = net.Listen("tcp", address)
			}
			if err == nil {
				defer socket.Close()
				continue
			}
			cause := "cannot be opened: " + err.Error()
			if errors.Is(err, syscall.EADDRINUSE) {
				cause = "is in use"
			}
			_, port, _ := net.SplitHostPort(address)
			faults = append(faults, fmt.Sprintf("%s port %s (%s) %s. Free it, or choose another with --%s HOST:PORT.",
				protocol, port, p.purpose, cause, p.flag))
		}
	}
	if len(faults) > 0 {
		return errors.New("nothing was set up:\n" + strings.Join(faults, "\n"))
	}
	return nil
}

// A setupFile is a configuration file that setup edits. Its comments and other settings stay.
type setupFile struct {
	path     string
	before   config.Config // not filled
	document yaml.Node
	err      error  // of set
	text     []byte // of render
}

// openSetupFile reads the file at path, which may be missing.
func openSetupFile(path string) (*setupFile, error) {
	f := &setupFile{path: path}
	switch faults, err := readConfig(path, &f.before); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return nil, fmt.Errorf("%w: %w", errConfig, err)
	case len(faults) > 0:
		return nil, fmt.Errorf("%w: %s", errConfig, strings.Join(faults, "\n"))
	default:
		text, err := textfile.ReadFile(path, configBytesMax)
		if err != nil {
			return nil, err
		}
		for documents := yaml.NewDecoder(bytes.NewReader(text)); documents.Decode(&f.document) == nil; {
			if f.document.Content[0].Kind == yaml.MappingNode {
				return f, nil
			}
		}
	}
	f.document = yaml.Node{
		Kind: yaml.DocumentNode, Content: []*yaml.Node{{Kind: yaml.MappingNode}},
		HeadComment: "Written by osteon setup. docs/configuration.md describes every setting.",
	}
	return f, nil
}

// covers returns ca.covers, or nil if the file lacks it. Only the document tells an empty list from
// a missing one.
func (f *setupFile) covers() []string {
	var own struct{ CA struct{ Covers *[]string } }
	if len(f.before.CA.Covers) == 0 && f.document.Decode(&own) == nil && own.CA.Covers != nil {
		return []string{}
	}
	return f.before.CA.Covers
}

func (f *setupFile) set(setting string, value any) {
	at := f.document.Content[0]
	for name := range strings.SplitSeq(setting, ".") {
		if at = yamlEntry(at, name); at == nil {
			f.err = fmt.Errorf("%s: setup cannot set %s, because YAML anchors share its section; "+
				"write the section out", f.path, setting)
			return
		}
	}
	comment := at.LineComment
	f.err = cmp.Or(f.err, at.Encode(value))
	at.LineComment = comment
	if at.Kind == yaml.SequenceNode {
		at.Style = yaml.FlowStyle
	}
}

// yamlEntry returns the value of a name in a section, and adds it if it is missing. It returns nil
// if a change to that value could affect other settings.
func yamlEntry(section *yaml.Node, name string) (value *yaml.Node) {
	if section.Kind != yaml.MappingNode { // an empty section
		*section = yaml.Node{Kind: yaml.MappingNode}
	}
	for pair := range slices.Chunk(section.Content, 2) {
		isShared := pair[1].Anchor != "" || pair[1].Kind == yaml.AliasNode
		switch {
		case pair[0].Value == "<<", pair[0].Value == name && isShared:
			return nil
		case pair[0].Value == name:
			value = pair[1]
		}
	}
	if value == nil {
		value = new(yaml.Node)
		section.Content = append(section.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: name}, value)
	}
	return value
}

// render makes the new text, and reads it back as the node will.
func (f *setupFile) render() (cfg config.Config, err error) {
	var text bytes.Buffer
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	if err := cmp.Or(f.err, encoder.Encode(&f.document), encoder.Close()); err != nil {
		return cfg, fmt.Errorf("%w: %w", errConfig, err)
	}
	f.text = text.Bytes()
	faults, err := decodeConfig(f.text, &cfg)
	cfg.Fill()
	if faults = append(faults, validate(cfg)...); err == nil && len(faults) > 0 {
		err = fmt.Errorf("%w: %s", errConfig, strings.Join(faults, "\n"))
	}
	return cfg, err
}

// save replaces the file in one step. Its owner and the given group can read it. The first
// version that setup replaces stays as FILE.bak.
func (f *setupFile) save(group int) error {
	if old, err := os.ReadFile(f.path); err == nil && isAbsent(f.path+".bak") {
		if err := os.WriteFile(f.path+".bak", old, 0o600); err != nil {
			return fmt.Errorf("keep a copy of the configuration: %w", err)
		}
	}
	path := f.path
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	temp, err := os.CreateTemp(filepath.Dir(path), ".setup-")
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	_, err = temp.Write(f.text)
	if group != noGroup {
		err = errors.Join(err, temp.Chown(-1, group), temp.Chmod(0o640))
	}
	if err = errors.Join(err, temp.Sync(), temp.Close()); err == nil {
		err = os.Rename(temp.Name(), path)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", path, errors.Join(err, os.Remove(temp.Name())))
	}
	return statefile.SyncDir(config.Env{}.Filled().FS, filepath.Dir(path))
}

// noGroup makes save keep the file to its owner.
const noGroup = -1
