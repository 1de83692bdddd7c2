package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/parse"
	"osteon/raft/catalog"
)

// expiredMax bounds the studies that one answer lists.
const expiredMax = 10000

func (n *Node) retentionRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET /v1/retention", answer(func(r *http.Request) (any, error) { return n.readRetention(r.Context()) }))
	mux.HandleFunc("POST /v1/retention", answerTo(1<<16, func(r *http.Request, rule dicomsvc.RetentionRule) (any, error) {
		rule.Modality = cleanModalities(rule.Modality)
		return rule, n.setRetention(r.Context(), rule)
	}))
	mux.HandleFunc("DELETE /v1/retention/{name}", answer(func(r *http.Request) (any, error) {
		return struct{}{}, n.removeRetention(r.Context(), r.PathValue("name"))
	}))
	mux.HandleFunc("GET /v1/retention/due", answer(func(r *http.Request) (any, error) { return n.expired(r, n.retention()) }))
	mux.HandleFunc("POST /v1/retention/due", answerTo(1<<20, func(r *http.Request, rules []dicomsvc.RetentionRule) (any, error) {
		return n.expired(r, previewRules(rules))
	}))
}

var errRetentionRange = fmt.Errorf("%w: want 1 to 200 years, an age of up to 200 and the code of a modality", ErrUsage)

// previewRules returns rules that are only tried out, with one rule for each modality of a list.
func previewRules(typed []dicomsvc.RetentionRule) (rules []dicomsvc.RetentionRule) {
	for _, rule := range typed {
		for code := range strings.SplitSeq(cleanModalities(rule.Modality), ",") {
			rule.Modality = code
			rules = append(rules, rule)
		}
	}
	return rules
}

// retentionSetting checks a rule and returns the command that records it.
func retentionSetting(rule dicomsvc.RetentionRule) (catalog.PutSetting, error) {
	if err := checkName(strings.TrimSuffix(rule.Name, modalityMark+rule.Modality)); err != nil {
		return catalog.PutSetting{}, err
	}
	if rule.Years < 1 || rule.Years > 200 || rule.UntilAge < 0 || rule.UntilAge > 200 || len(rule.Modality) > catalog.MaxTitleBytes {
		return catalog.PutSetting{}, errRetentionRange
	}
	value, err := json.Marshal(rule)
	return catalog.PutSetting{Key: catalog.SettingRetention + rule.Name, Value: value}, err
}

func (n *Node) setRetention(ctx context.Context, rule dicomsvc.RetentionRule) error {
	if rule.Years == 0 {
		return errRetentionRange
	}
	if err := n.fresh(ctx); err != nil {
		return err
	}
	plan, err := planRetention(ctx, n, rule)
	if err != nil {
		return err
	}
	if err := plan.apply(ctx, n); err != nil {
		return err
	}
	n.env.Log.Info("retention rule set", "name", rule.Name, "modality", rule.Modality, "years", rule.Years, "until_age", rule.UntilAge)
	return nil
}

// unsigned says what to do when studies would go sooner and two approvers have to want that.
func unsigned(err error) error {
	if errors.Is(err, catalog.ErrUnsigned) {
		return fmt.Errorf("%w: %w, since studies may go sooner: give --reason WHY to ask them", dicomsvc.ErrConflict, err)
	}
	return err
}

func (n *Node) removeRetention(ctx context.Context, name string) error {
	if err := n.fresh(ctx); err != nil {
		return err
	}
	plan, err := planRetention(ctx, n, dicomsvc.RetentionRule{Name: name})
	if err != nil {
		return err
	}
	if len(plan.remove) == 0 {
		return fmt.Errorf("%w: no retention rule of the name %.60q; osteon retention list shows those there are", ErrNotFound, name)
	}
	if err := plan.apply(ctx, n); err != nil {
		return err
	}
	n.env.Log.Info("retention rule removed", "name", name)
	return nil
}

// expired lists what rules give no more time on the day that a request names.
func (n *Node) expired(r *http.Request, rules []dicomsvc.RetentionRule) ([]dicomsvc.Expired, error) {
	at, err := parse.Date(r.URL.Query().Get("at"))
	if err != nil {
		return nil, fmt.Errorf("%w: at: %w", ErrUsage, err)
	}
	list := []dicomsvc.Expired{}
	for e, err := range n.archive.ExpiredBy(r.Context(), rules, at) {
		if err != nil {
			return nil, err
		}
		if list = append(list, e); len(list) == expiredMax {
			break
		}
	}
	return list, nil
}

// Retention lists the retention rules.
func (a *Admin) Retention(ctx context.Context) (list []dicomsvc.RetentionRule, err error) {
	return list, a.call(ctx, "GET", "/v1/retention", nil, &list)
}

// SetRetention records a rule, in place of one of the same name. Errors: ErrUsage, ErrRing.
func (a *Admin) SetRetention(ctx context.Context, rule dicomsvc.RetentionRule) error {
	return a.call(ctx, "POST", "/v1/retention", rule, &rule)
}

// RemoveRetention removes a rule. Errors: ErrNotFound, ErrRing.
func (a *Admin) RemoveRetention(ctx context.Context, name string) error {
	var none struct{}
	return a.call(ctx, "DELETE", "/v1/retention/"+url.PathEscape(name), nil, &none)
}

// Expired lists up to 10,000 studies whose retention is over on a day, and that are still shown. Nothing is changed.
func (a *Admin) Expired(ctx context.Context, day time.Time) (list []dicomsvc.Expired, err error) {
	return list, a.call(ctx, "GET", "/v1/retention/due?at="+day.Format(time.DateOnly), nil, &list)
}

// ExpiredBy is Expired by other rules than the ring's.
func (a *Admin) ExpiredBy(ctx context.Context, rules []dicomsvc.RetentionRule, day time.Time) (list []dicomsvc.Expired, err error) {
	return list, a.call(ctx, "POST", "/v1/retention/due?at="+day.Format(time.DateOnly), rules, &list)
}
