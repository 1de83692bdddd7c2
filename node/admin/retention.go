package admin

import (
	"errors"
	"fmt"
	"strings"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/status"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/node/typed"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

func (h *removalAPI) retentionRules(c call) ([]curate.RetentionRule, error) {
	return h.policy.ReadRetention(c.ctx)
}

func (h *removalAPI) due(c call) ([]curate.Expired, error) {
	return h.expired(c, h.policy.Retention())
}

func (h *removalAPI) dueUnder(c call, rules []curate.RetentionRule) ([]curate.Expired, error) {
	return h.expired(c, previewRules(rules))
}

var errRetentionRange = fmt.Errorf("%w: a rule needs 1 to 200 years, an age of at most 200, and a valid modality code", config.ErrUsage)

// previewRules returns rules that are only tried out, with one rule for each modality of a list.
func previewRules(given []curate.RetentionRule) (rules []curate.RetentionRule) {
	for _, rule := range given {
		for code := range strings.SplitSeq(typed.Modalities(rule.Modality), ",") {
			rule.Modality = code
			rules = append(rules, rule)
		}
	}
	return rules
}

// retentionSetting checks a rule and returns the command that records it.
func retentionSetting(rule curate.RetentionRule) (catalog.PutSetting, error) {
	if err := member.CheckName(strings.TrimSuffix(rule.Name, modalityMark+rule.Modality)); err != nil {
		return catalog.PutSetting{}, err
	}
	if rule.Years < 1 || rule.Years > 200 || rule.UntilAge < 0 || rule.UntilAge > 200 || len(rule.Modality) > catalog.MaxTitleBytes {
		return catalog.PutSetting{}, errRetentionRange
	}
	return setting.Retention.Key(rule.Name).Put(rule), nil
}

func (h *removalAPI) setRetention(c call, rule curate.RetentionRule) (curate.RetentionRule, error) {
	rule.Modality = typed.Modalities(rule.Modality)
	if rule.Years == 0 {
		return rule, errRetentionRange
	}
	if err := h.member.CatchUp(c.ctx); err != nil {
		return rule, err
	}
	plan, err := h.planRetention(c, rule)
	if err != nil {
		return rule, err
	}
	if err := h.applyPlan(c, plan); err != nil {
		return rule, err
	}
	h.log.Info("retention rule set", "name", rule.Name, "modality", rule.Modality, "years", rule.Years, "until_age", rule.UntilAge)
	return rule, nil
}

// unsigned says what to do when studies would go sooner and two approvers have to want that.
func unsigned(err error) error {
	if errors.Is(err, catalog.ErrUnsigned) {
		return fmt.Errorf("%w: %w: studies could be deleted sooner, so two approvers must approve this change; "+
			"add --reason WHY to ask them", status.ErrConflict, catalog.ErrUnsigned)
	}
	return err
}

func (h *removalAPI) removeRetention(c call) (none, error) {
	name := c.path("name")
	if err := h.member.CatchUp(c.ctx); err != nil {
		return none{}, err
	}
	plan, err := h.planRetention(c, curate.RetentionRule{Name: name})
	if err != nil {
		return none{}, err
	}
	if len(plan.remove) == 0 {
		return none{}, fmt.Errorf("%w: no retention rule is named %.60q; see osteon retention list", config.ErrNotFound, name)
	}
	if err := h.applyPlan(c, plan); err != nil {
		return none{}, err
	}
	h.log.Info("retention rule removed", "name", name)
	return none{}, nil
}

// expired lists what rules give no more time on the day that a request names.
func (h *removalAPI) expired(c call, rules []curate.RetentionRule) ([]curate.Expired, error) {
	at, err := parse.Date(c.query.Get("at"))
	if err != nil {
		return nil, fmt.Errorf("%w: at: %w", config.ErrUsage, err)
	}
	list := []curate.Expired{}
	for e, err := range h.curate.ExpiredBy(c.ctx, rules, at) {
		if err != nil {
			return nil, err
		}
		if list = append(list, e); len(list) == expiredMax {
			break
		}
	}
	return list, nil
}
