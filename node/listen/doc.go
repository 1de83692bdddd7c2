// Package listen owns the ports on which a node serves its users: DICOM and HL7 with and without TLS, HTTP in
// versions 1.1, 2 and 3, and the admin socket. It also builds the DIMSE and DICOMweb servers behind
// them. The port for other nodes belongs to package link.
//
//	s, err := listen.Open(cfg) // binds the ports
//	s.Handle(routes)           // adds the admin and monitoring routes
//	s.Start(ctx, failed)
//	... // ctx ends
//	s.Shutdown()
//
// The package limits connections, reads PROXY headers, and notices a proxy in front of a port that
// needs no token. Package auth decides who may call. Call the four functions above in that order
// from one goroutine. All other methods are safe for concurrent use once Open has returned.
package listen
