// Package access decides who may do what, and records each call for audit.
//
// Every operation that acts for a principal passes the [Guard]:
//
//	call, err := guard.Begin(principal, access.Store)
//	defer func() { call.End(ctx, err) }()
//	if err != nil {
//		return err
//	}
//	// Do the work as call.Who, and fill in call.Study, call.Instances and call.Bytes.
//
// An operation whose success needs no record calls [Guard.Authorize], which records denials only.
// A [Policy] makes the decisions, a [Directory] knows the registered AEs and tokens, and a
// [Recorder] gets one record of each call. A [Trail] is the audit log. A front end names its
// operation with [WithRequest], and a service names patients with [Call.Show] and [Call.Read].
//
// A Guard has no mutable state and takes no lock. A Call belongs to one goroutine.
package access
