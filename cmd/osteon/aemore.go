package main

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"os"
	"strings"

	"osteon/dicomsvc/textfile"
	"osteon/node"
)

// aeMoreFlags are the settings of an AE that few need.
type aeMoreFlags struct {
	CommitmentTitle string   `help:"AE title to which the device's Storage Commitment reports are sent. Default: the device's own title." placeholder:"TITLE"`
	Notify          []string `help:"What to send to the device automatically: ian (notices of new instances), mpps (copies of procedure steps), rejection (rejection notes), studies (each complete study that matches --view), commitment (with studies: request Storage Commitment, and resend until the device confirms)." values:"ian,mpps,rejection,studies,commitment" placeholder:"NOTICE"`
	Ack             string   `help:"When to acknowledge the device's images: journalled (once they are safely on disk) or catalogued (once they are also in the ring's catalog). Default: the node's ack.policy setting." values:"journalled,catalogued" placeholder:"POLICY"`
	Degraded        string   `help:"What to do with the device's images while no other site answers: local (store them at this site) or refuse. Default: the node's ack.degraded setting." values:"local,refuse" placeholder:"POLICY"`
	CharacterSet    string   `help:"Specific Character Set (0008,0005) to assume when the device sends none, such as 'ISO_IR 100'." placeholder:"TERM"`
	View            []string `help:"Let the device find and retrieve only matching studies, such as InstitutionName=CLINIC*. If repeated, all conditions must match. ALIAS:KEYWORD=VALUE applies when the device calls that alias." placeholder:"KEYWORD=VALUE" sep:"none"`

	UserRequired bool `help:"Require an authenticated user on each connection (DICOM user identity negotiation)."`

	TLSRequired     bool     `name:"tls-required" help:"Refuse connections from the device that do not use TLS."`
	TLSDial         bool     `name:"tls-dial" help:"Use TLS when connecting to the device."`
	Certificate     []string `help:"Certificate that identifies the device, regardless of its issuer: a PEM file, or its SHA-256 fingerprint in hexadecimal." placeholder:"FILE|SHA256"`
	CA              []string `name:"ca" help:"Accept certificates from this CA for the device. See osteon ca list." placeholder:"NAME"`
	CertificateName []string `help:"DNS name, IP address or Common Name that a certificate from --ca must contain. Default: any name." placeholder:"NAME"`
}

func (f aeMoreFlags) apply(ae *node.AE) error {
	ae.CommitmentTitle, ae.Notices, ae.Ack, ae.Degraded, ae.CharacterSet = f.CommitmentTitle, f.Notify, f.Ack, f.Degraded, f.CharacterSet
	ae.UserRequired = f.UserRequired
	for _, key := range f.View {
		ae.Views = addKey(ae.Views, key)
	}
	if !f.TLSRequired && !f.TLSDial && len(f.Certificate)+len(f.CA)+len(f.CertificateName) == 0 {
		return nil
	}
	ae.TLS = &node.AETLS{Required: f.TLSRequired, Dial: f.TLSDial, CAs: f.CA, Names: f.CertificateName}
	for _, c := range f.Certificate {
		pin, err := fingerprint(c)
		if err != nil {
			return err
		}
		ae.TLS.Certificates = append(ae.TLS.Certificates, pin)
	}
	return nil
}

// addKey puts ALIAS:KEYWORD=VALUE or KEYWORD=VALUE into the view of its alias.
func addKey(views []node.AEView, key string) []node.AEView {
	keyword, value, _ := strings.Cut(key, "=")
	alias, word, ofAlias := strings.Cut(keyword, ":")
	if !ofAlias {
		alias, word = "", keyword
	}
	key = word + "=" + value
	for i := range views {
		if views[i].Alias == alias {
			views[i].Keys = append(views[i].Keys, key)
			return views
		}
	}
	return append(views, node.AEView{Alias: alias, Keys: []string{key}})
}

// certificateBytesMax bounds a file with certificates.
const certificateBytesMax = 1 << 20

// fingerprint returns the SHA-256 of the first certificate in a PEM file; what names no file is one already.
func fingerprint(s string) (string, error) {
	der, err := readCertificate(s)
	switch {
	case os.IsNotExist(err):
		return s, nil
	case err != nil:
		return "", fmt.Errorf("%w: %w", errUsage, err)
	}
	sum := sha256.Sum256(der)
	return hex.EncodeToString(sum[:]), nil
}

// readCertificate returns the first certificate (DER) of a PEM file.
func readCertificate(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	raw, err := textfile.Read(f, certificateBytesMax)
	if err != nil {
		return nil, fmt.Errorf("%s is no PEM file with BEGIN CERTIFICATE: %w", path, err)
	}
	for block, rest := pem.Decode(raw); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			return block.Bytes, nil
		}
	}
	return nil, fmt.Errorf("%s has no certificate: want a PEM file with BEGIN CERTIFICATE", path)
}

// printMore shows the settings of an AE that few have.
func printMore(w tableWriter, ae node.AE) {
	lines := [][2]string{
		{"commitment title", ae.CommitmentTitle}, {"is sent", strings.Join(ae.Notices, ", ")}, {"acknowledged when", ae.Ack},
		{"without other sites", ae.Degraded}, {"character set", ae.CharacterSet},
	}
	if t := ae.TLS; t != nil {
		var how []string
		if t.Required {
			how = append(how, "required")
		}
		if t.Dial {
			how = append(how, "called over it")
		}
		lines = append(lines, [2]string{"TLS", strings.Join(how, ", ")}, [2]string{"certificates", strings.Join(t.Certificates, ", ")},
			[2]string{"certificates of", strings.Join(t.CAs, ", ")}, [2]string{"that name", strings.Join(t.Names, ", ")})
	}
	if ae.UserRequired {
		lines = append(lines, [2]string{"a user", "must authenticate"})
	}
	for _, v := range ae.Views {
		name := "sees"
		if v.Alias != "" {
			name = "sees as " + v.Alias
		}
		lines = append(lines, [2]string{name, strings.Join(v.Keys, " and ")})
	}
	for _, line := range lines {
		if line[1] != "" {
			w.row(line[0], line[1])
		}
	}
}
