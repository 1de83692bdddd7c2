package health

import (
	"fmt"
	"strings"

	"osteon/raft/catalog"
)

// userKeyConcerns reports files of dimse.users that can no longer be read.
func userKeyConcerns(reloadError error) []Finding {
	if reloadError == nil {
		return nil
	}
	return []Finding{{Check: "user keys", Health: HealthWarn,
		Found:  fmt.Sprintf("the node still uses the keys that it read last: %v", reloadError),
		Remedy: "Repair the file. The node loads it within seconds."}}
}

// examineRights names the devices, tokens and CA that may do more than a new one would.
func examineRights(cfg *Config, note noting) {
	if cfg.Trial || cfg.Registry == nil {
		return
	}
	var devices []string
	for _, ae := range cfg.Registry.AEs() {
		if ae.Services&catalog.AllServices == catalog.AllServices {
			devices = append(devices, ae.Title)
		}
	}
	if len(devices) > 0 {
		note("device rights", HealthWarn, "Give each one only the services that it uses: osteon ae set TITLE --allow SERVICES, or services in the configuration.",
			"these devices have every service, and so can search and retrieve every patient: %s", strings.Join(devices, ", "))
	}
	if tokens := cfg.Registry.Orphans(); len(tokens) > 0 {
		note("token rights", HealthWarn, "Revoke them with osteon token revoke. Give each system that still needs one a new token with --from.",
			"these tokens still work, although their makers have left: %s", strings.Join(tokens, ", "))
	}
	if len(cfg.CACovers) > 0 {
		note("CA reach", HealthGood, "", "besides the nodes, the ring's CA can vouch for all of %s; unless you chose that, remove ca.covers and rotate the keys",
			strings.Join(cfg.CACovers, ", "))
	}
}
