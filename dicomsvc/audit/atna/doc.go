// Package atna sends audit records to a syslog repository, as IHE ATNA asks (ITI-20).
//
// [Message] turns a record into the XML of DICOM PS3.15 A.5. A [Sender] wraps each message as syslog
// (RFC 5424) and sends it over TLS (RFC 5425).
//
// The node's audit log is the queue: the Sender keeps only its position in it. Syslog has no
// acknowledgements, so the Sender closes the connection after each batch. It moves its position when
// the repository has answered with its own close (RFC 5425 section 4.4). After a failure it sends the
// batch again, so a repository may get a message twice.
package atna
