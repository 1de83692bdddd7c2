package main

import (
	"fmt"
	"strings"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/peer/webclient"
	"osteon/node/admin"
)

// aeWebFlags register another archive as a DICOMweb server.
type aeWebFlags struct {
	DICOMweb     string `name:"dicomweb" placeholder:"URL" help:"Base URL of the device's DICOMweb services. Searches, fetches, migrations and sends then use it instead of DIMSE."`
	TokenFile    string `name:"dicomweb-token-file" placeholder:"FILE" help:"File with a bearer token for --dicomweb."`
	User         string `name:"dicomweb-user" placeholder:"NAME" help:"User name for --dicomweb (HTTP Basic authentication)."`
	PasswordFile string `name:"dicomweb-password-file" placeholder:"FILE" help:"File with the password of --dicomweb-user."`
	CAFile       string `name:"dicomweb-ca-file" placeholder:"FILE" help:"PEM file with the CA that signed the certificate of --dicomweb. Default: the system's CAs."`
}

// settings reads the files that the flags name. It returns nil if no flag is set.
func (f aeWebFlags) settings() (web *admin.DICOMweb, err error) {
	if f == (aeWebFlags{}) {
		return nil, nil
	}
	if f.DICOMweb == "" {
		return nil, fmt.Errorf("%w: a token, user or CA for DICOMweb needs --dicomweb URL", term.ErrUsage)
	}
	read := func(path string, limit int64) (text string) {
		if err == nil {
			text, err = readOptionalText(path, limit)
		}
		return text
	}
	web = &admin.DICOMweb{
		URL: f.DICOMweb, User: f.User, Token: read(f.TokenFile, webclient.SecretBytesMax),
		Password: read(f.PasswordFile, webclient.SecretBytesMax), CA: read(f.CAFile, webclient.CABytesMax),
	}
	return web, err
}

func printWeb(t tableWriter, web *admin.DICOMweb) {
	if web == nil {
		return
	}
	t.row("DICOMweb", web.URL)
	if web.Auth != "" {
		t.row("signs in with", strings.TrimSuffix("a "+web.Auth+", as "+web.User, ", as "))
	}
	if web.CA != "" {
		t.row("trusts", "its own CA")
	}
}
