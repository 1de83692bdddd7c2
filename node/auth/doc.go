// Package auth decides who is calling a node, and what that caller may do.
//
// A Registry knows the AEs, HTTP tokens and certificate authorities of the catalog and of the node's
// configuration. Registry.Policy is the archive's policy, which enforces the roles of package role.
// Users verifies the user in whose name an AE
// calls: by passcode, JSON Web Token, Kerberos or SAML. A Dialer calls AEs and verifies them in
// turn. A KeyPair is a certificate that the node shows.
//
// Only emergency access writes to the catalog. A change there counts for the next call, and a changed key
// file counts within seconds. While the catalog or a file cannot be read, the last good state stays
// in use. Every type is safe for concurrent use, and none starts a goroutine.
package auth
