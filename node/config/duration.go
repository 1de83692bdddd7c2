package config

import (
	"fmt"
	"time"

	"go.yaml.in/yaml/v3"

	"osteon/dicomsvc/parse"
)

// Duration is a time.Duration written as 90s, 10m or 30d.
type Duration time.Duration

// UnmarshalYAML is UnmarshalText for a configuration file: its error has the line and lets the decoder go on
// to further faults.
func (d *Duration) UnmarshalYAML(value *yaml.Node) error {
	if err := d.UnmarshalText([]byte(value.Value)); err != nil || value.Kind != yaml.ScalarNode {
		return &yaml.TypeError{Errors: []string{fmt.Sprintf("line %d: %.40q is not a duration: want 90s, 10m or 30d", value.Line, value.Value)}}
	}
	return nil
}

// UnmarshalText reads the forms of parse.Duration, which include those of time.ParseDuration.
func (d *Duration) UnmarshalText(text []byte) error {
	v, err := parse.Duration(string(text))
	if err != nil {
		return fmt.Errorf("parse duration: %w", err)
	}
	*d = Duration(v)
	return nil
}

// MarshalText writes the form of time.Duration.String.
func (d Duration) MarshalText() ([]byte, error) { return []byte(time.Duration(d).String()), nil }
