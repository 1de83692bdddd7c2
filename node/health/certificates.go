package health

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"maps"
	"slices"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/node/auth"
	"osteon/node/config"
)

const (
	// certificateBad is the remaining validity below which a certificate counts as a fault.
	certificateBad = 24 * time.Hour
	// certificateLogEvery is how often the log repeats the same warning.
	certificateLogEvery = 24 * time.Hour
)

// shownPair is a certificate that callers see, with the setting that names its file.
type shownPair struct {
	setting string
	pair    *auth.KeyPair // nil: none is set
}

func (rep *Reporter) shown() []shownPair {
	s := rep.cfg.Servers
	return []shownPair{
		{"dimse.tls.cert", s.DIMSECertificate()}, {"http.tls_cert", s.HTTPCertificate()},
		{"hl7.tls.cert", s.HL7Certificate()}, {"share.tls_cert", s.ShareCertificate()},
	}
}

// examineCertificates checks the certificates of the link, of each listener, and of the AEs' CAs.
func (rep *Reporter) examineCertificates(note noting) {
	now := rep.env.Now()
	const renews = "The node renews its certificate automatically while the ring has a quorum. Check the node's log for the error."
	if end := rep.member.Link().CertificateExpiry(); now.After(end) {
		note("certificate", HealthBad, renews, "the node's certificate expired on %s", end.Local().Format(time.DateTime))
	} else {
		left := end.Sub(now)
		note("certificate", worse(left < certificateWarn, left < certificateBad), renews,
			"the node's certificate is valid for %d more days", int(left.Hours()/24))
	}
	for _, c := range rep.shown() {
		if c.pair != nil {
			h, found := judgeChain(c.pair.Current(), now)
			note(c.setting, h, renewal(c.pair), "%s", found)
		}
	}
	cas, aes := rep.cfg.Registry.CAs(), rep.cfg.Registry.Entries()
	for _, name := range slices.Sorted(maps.Keys(cas)) {
		if slices.ContainsFunc(aes, func(ae auth.Entry) bool { return slices.Contains(ae.TLS.CAs, name) }) {
			h, found := judgeExpiry(cas[name].NotAfter, now)
			note("CA "+name, h, "Add the new CA with osteon ca add. Then list both CAs in each AE that uses this one (osteon ae set --ca).",
				"the certificate %s", found)
		}
	}
}

// renewal says how a listener gets a new certificate.
func renewal(pair *auth.KeyPair) string {
	if pair.File() == config.RingCertificate {
		return "The ring renews this certificate automatically. Check the node's clock, and its log for the error."
	}
	return "Replace " + pair.File() + " and its key with a renewed certificate. The node loads them within seconds."
}

func judgeExpiry(end, now time.Time) (Health, string) {
	switch left, at := end.Sub(now), end.Local().Format(time.DateTime); {
	case left < 0:
		return HealthBad, "expired on " + at
	case left < shownWarn:
		return worse(true, left < certificateBad), "expires soon: it is valid until " + at
	default:
		return HealthGood, "is valid until " + at
	}
}

// judgeChain judges a certificate with its issuers. An expired issuer is only a warning, because
// callers may know another path to a root.
func judgeChain(chain *tls.Certificate, now time.Time) (Health, string) {
	h, found := judgeExpiry(chain.Leaf.NotAfter, now)
	if h != HealthGood {
		return h, "the certificate " + found
	}
	if from := chain.Leaf.NotBefore; now.Before(from) {
		return HealthWarn, "the certificate is not valid before " + from.Local().Format(time.DateTime)
	}
	for _, der := range chain.Certificate[1:] {
		if issuer, err := x509.ParseCertificate(der); err == nil {
			if h, found := judgeExpiry(issuer.NotAfter, now); h != HealthGood {
				return HealthWarn, "a CA certificate in the file " + found
			}
		}
	}
	return h, "the certificate " + found
}

// certificateJob logs a certificate that expires soon, again when it has expired, and then daily.
func (rep *Reporter) certificateJob() cluster.Job {
	logged := map[Finding]time.Time{}
	step := func(ctx context.Context) error {
		now := rep.env.Now()
		maps.DeleteFunc(logged, func(_ Finding, at time.Time) bool { return now.Sub(at).Abs() >= certificateLogEvery })
		var found findings
		rep.examineCertificates(found.note)
		for _, f := range found {
			if isCalm(f) || !logged[f].IsZero() {
				continue
			}
			logged[f] = now
			level := slog.LevelWarn
			if f.Health == HealthBad {
				level = slog.LevelError
			}
			rep.env.Log.Log(ctx, level, "certificate must be renewed", "check", f.Check, "found", f.Found, "remedy", f.Remedy)
		}
		return nil
	}
	return cluster.Job{Name: "watch certificates", First: time.Second, Every: 30 * time.Second, Step: step}
}
