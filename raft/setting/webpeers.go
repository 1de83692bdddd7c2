package setting

// WebPeers holds the registered AEs that are DICOMweb servers, by AE title. It needs edition 5.
var WebPeers = Family[WebPeer]{"ae/dicomweb/", record[WebPeer]()}

// A WebPeer says how to reach a DICOMweb server. Never show or log its secrets.
type WebPeer struct {
	// URL is the base URL, to which paths such as /studies are added.
	URL string `json:"url"`
	// Token is a bearer token. User and Password are for Basic authentication instead.
	Token    string `json:"token,omitempty"`
	User     string `json:"user,omitempty"`
	Password string `json:"password,omitempty"`
	// CA holds the trusted CA certificates in PEM. If it is empty, the system's CAs are trusted.
	CA string `json:"ca,omitempty"`

	// The remaining fields renew the bearer token, and need edition 6.

	// TokenURL issues tokens for OAuth client credentials. Scope is a list separated by spaces.
	TokenURL     string `json:"token_url,omitempty"`
	ClientID     string `json:"client_id,omitempty"`
	ClientSecret string `json:"client_secret,omitempty"`
	Scope        string `json:"scope,omitempty"`
	// TokenCommand names an entry in each node's configuration. It is never run as a program.
	TokenCommand string `json:"token_command,omitempty"`
}
