package node

import (
	"context"
	"net"

	"osteon/node/auth"
)

func CheckJWTKeys(path string) error   { return auth.CheckJWTKeys(path) }
func CheckKeytab(path string) error    { return auth.CheckKeytab(path) }
func CheckSAMLCerts(path string) error { return auth.CheckSAMLCerts(path) }

type Dialer = auth.Dialer
type Entry = auth.Entry

func NewDialer(r *registry, cert *keyPair, dial func(ctx context.Context, network string, address string) (net.Conn, error)) *Dialer {
	return auth.NewDialer(r, cert, dial)
}

type RegistryConfig = auth.RegistryConfig

const anonymousRemedy = auth.AnonymousRemedy
const anonymousRisk = auth.AnonymousRisk
const fileTokenPrefix = auth.ConfigTokenPrefix
const httpAuthFile = auth.HTTPAuthFile
const httpAuthText = auth.HTTPAuthText

type keyPair = auth.KeyPair

var newKeyPair = auth.LoadKeyPair
var newRegistry = auth.NewRegistry
var newUsers = auth.NewUsers

type registry = auth.Registry

var requiresToken = auth.RequiresToken

type users = auth.Users
