// Package seed reserves for this module the functions that fill a generated archive. They bypass
// policy and audit, so each asks for a Permit, which no other module can obtain.
package seed

import "errors"

// A Permit allows seeding. The zero Permit allows nothing.
type Permit struct{ isGranted bool }

// Grant returns a valid Permit.
func Grant() Permit { return Permit{isGranted: true} }

// Check returns an error unless the Permit comes from Grant.
func (p Permit) Check() error {
	if !p.isGranted {
		return errors.New("only osteon bench may seed an archive; use the methods of the service")
	}
	return nil
}
