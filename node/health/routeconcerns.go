package health

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// routeConcerns reports the routes whose condition has a mistake, or failed for some studies.
func (rep *Reporter) routeConcerns(ctx context.Context) (findings []Finding) {
	const check = "route"
	if rep.cfg.RouteFaults == nil {
		return nil
	}
	faults, err := rep.cfg.RouteFaults(ctx)
	var mistakes map[string]string
	if err == nil && rep.cfg.RouteMistakes != nil {
		mistakes, err = rep.cfg.RouteMistakes(ctx)
	}
	if err != nil {
		return []Finding{{Check: check, Health: HealthWarn, Found: fmt.Sprintf("the routes cannot be read: %v", err), Remedy: "Check this node's log."}}
	}
	for _, name := range slices.Sorted(maps.Keys(faults)) {
		if rule, isOfDevice := strings.CutPrefix(name, ":"); isOfDevice {
			findings = append(findings, Finding{
				Check: check, Health: HealthWarn, Found: fmt.Sprintf("the device rule %s failed; studies that stay as they were sent: %d", rule, faults[name]),
				Key: check + "/failed/" + name, Remedy: "Run osteon rule list to see the causes, and correct those studies.",
			})
			continue
		}
		findings = append(findings, Finding{
			Check: check, Health: HealthWarn, Found: fmt.Sprintf("the condition of %s failed; studies not routed: %d", name, faults[name]),
			Key:    check + "/failed/" + name,
			Remedy: "Run osteon route list to see the causes, and correct the condition with osteon route set.",
		})
	}
	for _, name := range slices.Sorted(maps.Keys(mistakes)) {
		findings = append(findings, Finding{
			Check: check, Health: HealthWarn, Found: fmt.Sprintf("the condition of %s is wrong: %s", name, mistakes[name]),
			Key: check + "/wrong/" + name, quote: mistakes[name],
			Remedy: "Correct it with osteon route set --when, and use osteon study send for the studies that it missed.",
		})
	}
	return findings
}
