package config

import "path/filepath"

// RootKeyConfig says what locks the file root.key. The zero value leaves the file in plaintext.
type RootKeyConfig struct {
	// TPM is the path of a TPM 2.0: a device such as /dev/tpmrm0, or the Unix socket of an emulator.
	TPM string `yaml:"tpm" json:"tpm,omitempty"`
	// Command is a program and its arguments. The program prints the same key at every call.
	Command []string `yaml:"command" json:"-"`
	// Plain says that the admin has chosen a plain file. It has no effect beside TPM or Command.
	Plain bool `yaml:"plain" json:"plain,omitempty"`
	// Previous is the source that locked the file so far, while the node moves away from it.
	Previous KeySource `yaml:"previous" json:"previous,omitzero"`
}

// A KeySource is a TPM or a key command, as in RootKeyConfig. The zero value is neither.
type KeySource struct {
	TPM     string   `yaml:"tpm" json:"tpm,omitempty"`
	Command []string `yaml:"command" json:"-"`
}

// Source returns the source that shall lock the file.
func (c RootKeyConfig) Source() KeySource { return KeySource{TPM: c.TPM, Command: c.Command} }

// IsZero reports whether s names neither a TPM nor a command.
func (s KeySource) IsZero() bool { return s.TPM == "" && len(s.Command) == 0 }

func (s KeySource) validate(section string, fault func(setting, format string, args ...any)) {
	if s.TPM != "" && len(s.Command) > 0 {
		fault(section+".tpm", "is set together with %s.command: choose one", section)
	}
	if s.TPM != "" && !filepath.IsAbs(s.TPM) {
		fault(section+".tpm", "%q is not an absolute path, such as /dev/tpmrm0", s.TPM)
	}
	if len(s.Command) > 0 && s.Command[0] == "" {
		fault(section+".command", "names no program: write a list, such as [/usr/local/bin/get-key, osteon]")
	}
}
