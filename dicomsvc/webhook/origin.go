package webhook

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"osteon/dicomsvc/status"
)

// invalid is a fault in what somebody typed. It counts as status.ErrMalformed.
type invalid string

func (e invalid) Error() string      { return string(e) }
func (invalid) Is(target error) bool { return target == status.ErrMalformed }

// An origin is a scheme, a host and a port, in one spelling.
type origin struct {
	scheme  string
	address string // host:port
}

func (o origin) String() string { return o.scheme + "://" + o.address }

var (
	defaultPorts = map[string]string{"https": "443", "http": "80"}
	hostName     = regexp.MustCompile(`^[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})*$`)
)

// parseURL reads the URL of a webhook. Its errors do not quote the URL, whose query may hold a token.
func parseURL(text string) (*url.URL, origin, error) {
	u, o, err := splitURL(text)
	if err != nil {
		return nil, o, invalid(err.Error())
	}
	return u, o, nil
}

func splitURL(text string) (u *url.URL, o origin, err error) {
	if len(text) > urlBytesMax {
		return nil, o, fmt.Errorf("the URL is longer than %d bytes", urlBytesMax)
	}
	if u, err = url.Parse(text); err != nil || defaultPorts[u.Scheme] == "" || u.Host == "" {
		return nil, o, errors.New("the URL is not valid; write it as https://HOST[:PORT]/PATH")
	}
	if u.User != nil {
		return nil, o, errors.New("the URL has a user name or a password; remove it, and let the receiver check the signature")
	}
	host := strings.ToLower(u.Hostname())
	if ip, err := netip.ParseAddr(host); err == nil && ip.Zone() == "" {
		host = ip.String()
	} else if len(host) > 253 || !hostName.MatchString(host) || !isASCII(u.Host) {
		return nil, o, errors.New("the host is not valid; give one IP address or one DNS name in ASCII, without wildcards")
	}
	port, err := strconv.ParseUint(cmp.Or(u.Port(), defaultPorts[u.Scheme]), 10, 16)
	if err != nil || port == 0 {
		return nil, o, errors.New("the port is not between 1 and 65535")
	}
	return u, origin{u.Scheme, net.JoinHostPort(host, strconv.FormatUint(port, 10))}, nil
}

func isASCII(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r > 0x7f })
}

// parseHost reads a host as an admin types it: HOST[:PORT] for HTTPS, or any URL of the host.
func parseHost(text string) (origin, error) {
	if text = strings.TrimSpace(text); !strings.Contains(text, "://") {
		text = "https://" + text
	}
	_, o, err := parseURL(text)
	return o, err
}
