// Package idp signs people in through a hospital's identity providers: OpenID Connect, and LDAP or
// Active Directory. A provider proves a name and some groups, and its [Mapping] list turns the
// groups into roles. Sessions belong to node/people.
//
// The [Registry] reads the providers from the catalog and implements people.Providers. The
// [Service] changes and tests them, and runs the OpenID Connect code flow. [Browse] is the command
// line's part of that flow.
//
// No provider is contacted before somebody needs it, so a node starts while its providers are down.
// The package runs no loops, and its types are safe for concurrent use.
package idp
