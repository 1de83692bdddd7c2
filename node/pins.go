//go:build pins

package node

import (
	_ "github.com/coreos/go-oidc/v3/oidc"
	_ "github.com/go-ldap/ldap/v3"
	_ "golang.org/x/mod/sumdb/note"
	_ "golang.org/x/mod/sumdb/tlog"
	_ "golang.org/x/oauth2"
)
