package health

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/parse"
	"osteon/erasure/place"
	"osteon/node/typed"
	"osteon/raft/catalog"
)

// privateModalityTimeout bounds the search for studies with the private modality codes of rules.
const privateModalityTimeout = 500 * time.Millisecond

// ruleConcerns reports stored retention and survive rules that can match no study, a German preset
// without its rules for nuclear medicine, and sites whose names differ only in case. Older releases
// accepted all of these.
func (rep *Reporter) ruleConcerns(ctx context.Context) []Finding {
	search, cancel := context.WithTimeout(ctx, privateModalityTimeout)
	defer cancel()
	return slices.Concat(rep.retentionConcerns(ctx, search), rep.surviveConcerns(ctx, search), siteConcerns(rep.topo.Placed()))
}

// matchesNoModality reports whether no study can have a rule's modality. A search that runs out of
// time has found no such study.
func (rep *Reporter) matchesNoModality(search context.Context, text string) bool {
	if text == "" {
		return false
	}
	code, err := parse.Modality(text)
	return err != nil || !strings.EqualFold(code, text) || typed.CheckModality(search, rep.cat, rep.member.System(), code) != nil
}

// meantModality returns the value of --modality that a stored text probably stands for.
func meantModality(text string) string {
	if codes := parse.MeantModalities(text); len(codes) > 0 {
		return strings.Join(codes, ",")
	}
	return "CODE"
}

func (rep *Reporter) retentionConcerns(ctx, search context.Context) (found []Finding) {
	const check = "retention rules"
	rules, err := rep.cfg.Policy.ReadRetention(ctx)
	if err != nil {
		return []Finding{{Check: check, Health: HealthUnknown, Found: "the rules cannot be read: " + err.Error(), Remedy: "Run osteon retention list."}}
	}
	for _, r := range rules {
		if !rep.matchesNoModality(search, r.Modality) {
			continue
		}
		health, effect := HealthBad, "so the studies that it was meant for may expire too early"
		if len(parse.MeantModalities(r.Modality)) > 0 {
			health, effect = HealthWarn, "so older releases ignore it; this release uses it only to keep "+meantModality(r.Modality)+" studies longer"
		}
		found = append(found, Finding{
			Check: check, Health: health, Key: check + "/" + r.Name,
			Found:  fmt.Sprintf("rule %s can match no study: %+q is not a modality code, %s", r.Name, r.Modality, effect),
			Remedy: "Set the rule again: " + retentionCommand(r),
		})
	}
	if lacksNuclearMedicine(rules) {
		found = append(found, Finding{
			Check: check, Health: HealthWarn,
			Found:  "the preset de has no rule for NM and PT, so images of radionuclide therapy are not kept for 30 years (StrlSchG § 85)",
			Remedy: "Run osteon retention preset apply de.",
		})
	}
	return found
}

func retentionCommand(r curate.RetentionRule) string {
	command := fmt.Sprintf("osteon retention set %s --years %d --modality %s", r.Name, r.Years, meantModality(r.Modality))
	if r.LastVisit {
		command += " --last-visit"
	}
	if r.UntilAge > 0 {
		command += fmt.Sprint(" --until-age ", r.UntilAge)
	}
	return command
}

// lacksNuclearMedicine reports whether the German preset is in force and nobody has decided on NM.
func lacksNuclearMedicine(rules []curate.RetentionRule) bool {
	return slices.ContainsFunc(rules, func(r curate.RetentionRule) bool { return r.Name == "de-images" }) &&
		!slices.ContainsFunc(rules, func(r curate.RetentionRule) bool {
			return r.Name == "de-NM" || r.Years >= 30 && (r.Modality == "" || strings.EqualFold(r.Modality, "NM"))
		})
}

func (rep *Reporter) surviveConcerns(ctx, search context.Context) (found []Finding) {
	const check = "survive rules"
	rules, err := rep.cfg.Policy.ReadRules(ctx)
	if err != nil {
		return []Finding{{Check: check, Health: HealthUnknown, Found: "the rules cannot be read: " + err.Error(), Remedy: "Run osteon survive rules."}}
	}
	for _, r := range rules {
		fault := rep.cfg.Policy.CheckAE(r.AE)
		switch {
		case rep.matchesNoModality(search, r.Modality):
			fault = fmt.Errorf("%+q is not a modality code", r.Modality)
		case r.Site != "" && !slices.ContainsFunc(rep.topo.Nodes(), func(m catalog.Node) bool { return m.Site == r.Site }):
			fault = errors.New("no node is at its site")
		case fault == nil:
			continue
		}
		flags := ""
		for _, flag := range [][2]string{{"modality", r.Modality}, {"ae", r.AE}, {"site", string(r.Site)}} {
			if flag[1] != "" {
				flags += fmt.Sprintf(" --%s %q", flag[0], parse.Trim(flag[1]))
			}
		}
		found = append(found, Finding{
			Check: check, Health: HealthWarn, Key: check + flags,
			Found:  fmt.Sprintf("the rule to survive %s can match no study: %v", r.Survive.Phrase(), fault),
			Remedy: "Remove it with osteon survive set auto" + flags + ", then set it again.",
		})
	}
	return found
}

func siteConcerns(nodes []place.Node) []Finding {
	spelling := map[string]place.SiteID{}
	for _, m := range nodes {
		folded := strings.ToLower(string(m.Site))
		if other, ok := spelling[folded]; ok && other != m.Site {
			return []Finding{{
				Check: "site names", Health: HealthWarn,
				Found:  fmt.Sprintf("%s and %s count as two sites; if they are one place, the ring survives less than it reports", other, m.Site),
				Remedy: "Drain and remove the nodes of the mistyped site, then join them again with the right --site.",
			}}
		}
		spelling[folded] = m.Site
	}
	return nil
}
