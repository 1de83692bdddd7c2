package config

import "fmt"

// AuditConfig says what this node does with its audit records.
type AuditConfig struct {
	// OnFailure is what the node does while it cannot write audit records: continue or refuse.
	// Default continue.
	OnFailure string `yaml:"on_failure" json:"on_failure"`
}

// Refuses reports whether the node refuses access to patient data while it cannot write records.
func (c *AuditConfig) Refuses() bool { return c.OnFailure == "refuse" }

func (c *AuditConfig) fill() {
	setString(&c.OnFailure, "continue")
}

// faults returns pairs of a setting's name and its fault.
func (c *AuditConfig) faults() (faults [][2]string) {
	if c.OnFailure != "continue" && !c.Refuses() {
		faults = append(faults, [2]string{"audit.on_failure", fmt.Sprintf("%q is neither continue nor refuse", c.OnFailure)})
	}
	return faults
}
