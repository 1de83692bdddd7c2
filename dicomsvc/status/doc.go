// Package status defines the kinds of error that the archive returns, and maps each kind to a DIMSE
// status, an HTTP status and a remedy.
//
// A service wraps one of the Err values. A front end passes the error to [DIMSE] or [HTTP] and
// chooses no status code itself, so both protocols give the same answer to the same failure. When
// an error wraps several kinds, the first in [Kinds] decides.
package status
