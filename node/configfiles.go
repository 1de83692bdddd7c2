package node

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"osteon/erasure/bucket"
	"osteon/node/auth"
	"osteon/node/config"
	"osteon/node/health"
	"osteon/node/internal/certfile"
	"osteon/node/internal/language"
)

// CheckFiles reports each file that a filled Config names and that this process cannot use. Every
// fault is one line that starts with the setting. Validate reads no files, because a node may be
// enrolled before its certificates exist.
func CheckFiles(c *config.Config) error {
	var k configCheck
	k.files(c)
	return errors.Join(k.faults...)
}

// CheckMachine is CheckFiles with a check of the ports. It also returns warnings in the same form,
// about things that do not stop the node. It opens none of the ports, so the node may be running.
func CheckMachine(c *config.Config) (warnings []string, err error) {
	var k configCheck
	k.files(c)
	k.ports(c)
	if c.HTTP.Auth != nil && !*c.HTTP.Auth && c.RequiresToken() {
		k.warn("http.auth", "false has no effect, because every caller needs a name; give each program a token with osteon token create --http")
	}
	return k.warnings, errors.Join(k.faults...)
}

// configCheck collects the findings about a configuration.
type configCheck struct {
	faults   []error
	warnings []string
}

func (k *configCheck) fault(setting, format string, args ...any) {
	k.faults = append(k.faults, errors.New(setting+": "+fmt.Sprintf(format, args...)))
}

func (k *configCheck) warn(setting, format string, args ...any) {
	k.warnings = append(k.warnings, setting+": "+fmt.Sprintf(format, args...))
}

func (k *configCheck) files(c *config.Config) {
	pairs := []config.Pair{c.DIMSE.TLS.Pair(), c.Share.Pair(), c.HL7.TLS.Pair(), c.Audit.Syslog.Pair()}
	if c.HTTP.Listen != config.Off {
		pairs = slices.Insert(pairs, 0, c.HTTP.Pair())
	}
	for _, p := range pairs {
		k.pair(p, c.CertificateHosts()[p.CertSetting])
	}
	k.trusted(c)
	k.file("dimse.users.kerberos_keytab", c.DIMSE.Users.KerberosKeytab, auth.CheckKeytab)
	if filepath.IsAbs(c.Codec.Path) {
		k.file("codec.path", c.Codec.Path, executable)
	}
	k.file("root_key.tpm", c.RootKey.TPM, exists)
	if len(c.RootKey.Command) > 0 {
		k.file("root_key.command", c.RootKey.Command[0], executable)
	}
	if !strings.HasPrefix(c.Copy.To, "s3://") {
		k.file("copy.to", c.Copy.To, isDirectory)
	} else if k.file("copy.credentials", c.Copy.Credentials, readable) {
		k.file("copy.credentials", c.Copy.Credentials, bucket.CheckCredentials)
	}
	if _, err := openCopy(&c.Copy, config.Env{}); err != nil {
		k.faults = append(k.faults, err)
	}
	for _, fault := range language.Load(c.Languages).Faults {
		k.fault("languages", "%s", fault)
	}
}

// file reports whether a setting is empty or its file loads.
func (k *configCheck) file(setting, path string, load func(path string) error) bool {
	if path == "" {
		return true
	}
	err := load(path)
	if err != nil {
		k.fault(setting, "%q: %s", path, fileFault(path, err))
	}
	return err == nil
}

func (k *configCheck) pair(p config.Pair, hosts []string) {
	if !p.NamesFiles() { // Validate reports half a pair
		return
	}
	hasCert, hasKey := k.file(p.CertSetting, p.Cert, readable), k.file(p.KeySetting, p.Key, readable)
	if !k.file(p.PasswordSetting, p.PasswordFile, readable) || !hasCert || !hasKey {
		return
	}
	chain, omitted, err := certfile.Paths(p).Load()
	if err != nil {
		k.fault(p.CertSetting, "the files are not a certificate and its key that the node can use: %v", err)
		return
	}
	k.omitted(p.CertSetting, omitted)
	for _, doubt := range health.CertificateDoubts(p.CertSetting, chain, hosts, config.Env{}.Filled().Now()) {
		k.warn(p.CertSetting, "%s", doubt)
	}
}

// trusted checks the files with the certificates and keys of others.
func (k *configCheck) trusted(c *config.Config) {
	readCAs := func(path string) error {
		_, err := certfile.ReadCertificates(path)
		return err
	}
	for _, f := range []struct {
		setting, path string
		load          func(path string) error
	}{
		{"hl7.tls.client_ca", c.HL7.TLS.ClientCA, readCAs}, {"audit.syslog.ca", c.Audit.Syslog.CA, readCAs},
		{"dimse.users.jwt_keys", c.DIMSE.Users.JWTKeys, auth.CheckJWTKeys},
		{"dimse.users.saml_certs", c.DIMSE.Users.SAMLCerts, auth.CheckSAMLCerts},
	} {
		if k.file(f.setting, f.path, f.load) && f.path != "" {
			data, _ := certfile.Read(f.path) // load has read it
			k.omitted(f.setting, certfile.Parse(data).Omitted)
		}
	}
}

func (k *configCheck) omitted(setting string, o certfile.Omitted) {
	if o.Damage != nil {
		k.fault(setting, "a part is left out: %v", o.Damage)
	}
	if len(o.Unused) > 0 {
		k.warn(setting, "the node ignores a part: %s", strings.Join(o.Unused, " and "))
	}
}

// logDamagedTrust logs each file of trusted certificates that the node can use only in part.
func logDamagedTrust(c *config.Config, log *slog.Logger) {
	var k configCheck
	k.trusted(c)
	for _, fault := range k.faults {
		log.Error("a file of trusted certificates has a fault", "err", fault)
	}
}

func executable(path string) error {
	_, err := exec.LookPath(path)
	return cmp.Or(errors.Unwrap(err), err)
}

func exists(path string) error {
	_, err := os.Stat(path)
	return err
}

func readable(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err == nil && info.IsDir() {
		return errors.New("is a directory: want a file")
	}
	return err
}

func isDirectory(path string) error {
	info, err := os.Stat(path)
	if err == nil && !info.IsDir() {
		return errors.New("is a file: want a directory, or s3://BUCKET/PREFIX")
	}
	return err
}

// fileFault words the error of a file with the next step.
func fileFault(path string, err error) string {
	switch {
	case errors.Is(err, fs.ErrNotExist) && !filepath.IsAbs(path):
		return "no such file or directory; a relative path starts at the working directory, so give an absolute path"
	case errors.Is(err, fs.ErrNotExist):
		return "no such file or directory; create it or correct the path"
	case errors.Is(err, fs.ErrPermission):
		return "permission denied; let the node's user read it, and run this check as that user"
	}
	return strings.TrimPrefix(err.Error(), path+": ")
}
