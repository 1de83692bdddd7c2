package health

import (
	"context"
	"fmt"
	"time"

	"osteon/node/auth"
)

// The names of the access checks. The alert rules select checkHTTPProxy by name.
const (
	checkHTTPAuth  = "http auth"
	checkHTTPProxy = "http proxy"
	checkUserKeys  = "user keys"
)

// anonymousRemedy begins with the admin, who must be able to sign in to the console afterwards.
const anonymousRemedy = "First create an admin user (osteon user add NAME --role admin). " +
	auth.AnonymousRemedy

// forwardedAlarm is how long one forwarded request keeps the alarm raised.
const forwardedAlarm = 24 * time.Hour

// accessConcerns reports an HTTP listener that needs no token, requests that a proxy forwarded to
// such a listener, and files of dimse.users that can no longer be read.
func (rep *Reporter) accessConcerns(_ context.Context) (found []Finding) {
	if err := rep.cfg.Users.ReloadError(); err != nil {
		found = append(found, Finding{Check: checkUserKeys, Health: HealthWarn,
			Found:  fmt.Sprintf("the node still uses the keys that it read last: %v", err),
			Remedy: "Repair the file. The node loads it within seconds."})
	}
	if rep.cfg.Servers.DICOMweb() == nil {
		return found
	}
	if !rep.cfg.Servers.Anonymous() {
		return append(found, Finding{Check: checkHTTPAuth, Health: HealthGood, Found: "DICOMweb and /admin require a token"})
	}
	if !rep.cfg.Trial {
		found = append(found, Finding{Check: checkHTTPAuth, Health: HealthWarn, Found: auth.AnonymousRisk, Remedy: anonymousRemedy})
	}
	count, last := rep.cfg.Servers.Forwarded()
	if count == 0 || rep.env.Now().Sub(last) > forwardedAlarm {
		return append(found, Finding{Check: checkHTTPProxy, Health: HealthGood, Found: "no recent request without a token had the headers of a proxy"})
	}
	return append(found, Finding{Check: checkHTTPProxy, Health: HealthBad, Remedy: anonymousRemedy,
		Found: fmt.Sprintf("a proxy forwards requests without a token (%d since the start, the last at %s), so its clients may be able to read and delete studies",
			count, last.Local().Format(time.DateTime))})
}
