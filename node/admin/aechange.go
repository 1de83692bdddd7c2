package admin

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"osteon/node/config"
	"osteon/node/typed"
)

// AEChange is what `ae set` asks for.
type AEChange struct {
	config.AE
	DICOMweb *DICOMweb `json:"dicomweb,omitempty"`
	// Fields names the settings that change, such as issuer or tls.dial. A setting that is named but
	// left out gets its default. Views replace only the views of the same alias; none removes all.
	Fields []string `json:"fields"`
}

func (h *aeAPI) change(c call, req AEChange) (ListedAE, error) {
	if err := h.member.CatchUp(c.ctx); err != nil {
		return ListedAE{}, err
	}
	title := c.path("title")
	switch known, err := h.showAE(c, title); {
	case err != nil:
		return ListedAE{}, err
	case known.Source == SourceFile:
		return ListedAE{}, fmt.Errorf("%w: the AE %s is listed under aes: in this node's configuration; change it there and restart the node", config.ErrUsage, title)
	}
	record, isKnown := h.registry.AE(title) // showAE may hide the values of views
	if !isKnown {
		return ListedAE{}, fmt.Errorf("%w: somebody has just removed the AE %s", config.ErrNotFound, title)
	}
	now := AEChange{AE: config.AEFromRecord(record), DICOMweb: h.shownWeb(title)}
	if err := now.take(req); err != nil {
		return ListedAE{}, fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	return h.put(c, AEAdd{AE: now.AE, DICOMweb: now.DICOMweb, Replace: true})
}

// take gives a the settings that req names.
func (a *AEChange) take(req AEChange) error {
	has := func(names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return slices.Contains(req.Fields, name) })
	}
	if len(req.Fields) == 0 {
		return errors.New("name a setting to change; osteon help ae set lists them")
	}
	if has("services") && len(req.Services) == 0 { // the default would allow nearly everything
		return errors.New("name all services that the AE may use")
	}
	if err := typed.CleanViews(req.Views); err != nil {
		return fmt.Errorf("views: %w", err)
	}
	for _, old := range a.Views {
		if len(req.Views) > 0 && !slices.ContainsFunc(req.Views, func(v config.AEView) bool { return v.Alias == old.Alias }) {
			req.Views = append(req.Views, old)
		}
	}
	for _, name := range req.Fields {
		to := fieldNamed(reflect.ValueOf(a).Elem(), name)
		if !to.IsValid() || name == "title" || name == "fields" {
			return fmt.Errorf("%.40q is not a setting that can be changed", name)
		}
		to.Set(fieldNamed(reflect.ValueOf(&req).Elem(), name))
	}
	if web := cmp.Or(a.DICOMweb, new(DICOMweb)); *web == (DICOMweb{}) || web.URL == "" && has("dicomweb.url") {
		a.DICOMweb = nil
	} else if has("dicomweb.token", "dicomweb.password", "dicomweb.client_secret", "dicomweb.token_command") {
		web.Auth = "" // which would keep the stored secret
	}
	return nil
}

// fieldNamed returns the field of a struct that JSON names by a path with dots. It makes the structs
// on the way. The result is not valid if there is no such field.
func fieldNamed(v reflect.Value, path string) reflect.Value {
	for name := range strings.SplitSeq(path, ".") {
		if v.Kind() == reflect.Pointer {
			if v.IsNil() {
				v.Set(reflect.New(v.Type().Elem()))
			}
			v = v.Elem()
		}
		if v.Kind() != reflect.Struct {
			return reflect.Value{}
		}
		fields := reflect.VisibleFields(v.Type())
		i := slices.IndexFunc(fields, func(f reflect.StructField) bool {
			return name != "" && strings.TrimSuffix(f.Tag.Get("json"), ",omitempty") == name
		})
		if i < 0 {
			return reflect.Value{}
		}
		v = v.FieldByIndex(fields[i].Index)
	}
	return v
}
