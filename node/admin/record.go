package admin

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/audit/recorder"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/status"
	"osteon/node/people"
	"osteon/raft/catalog"
)

// A visit is one request as the audit log sees it. The archive's services record their own calls;
// the visit adds a record if those do not tell the whole story.
type visit struct {
	access.Request
	route Route
	body  any // the decoded request, or nil
	// patient is the patient whom the request names, and subjects are those whom its answer shows.
	patient  catalog.PatientKey
	subjects []access.Subject
	// identifies is set if a report on the ring showed a study's UID or an AE's view.
	identifies bool
}

// beginVisit returns the visit of r, and a copy of r whose calls belong to it.
func beginVisit(route Route, r *http.Request) (*visit, *http.Request) {
	v := &visit{route: route}
	v.Operation = route.Method + " " + route.Path
	for _, match := range pathParameter.FindAllStringSubmatch(route.Path, -1) {
		if name := match[1]; name == "study" || strings.HasPrefix(route.Path, "/v1/studies/"+match[0]) {
			v.Study = typedUID(r.PathValue(name))
		} else {
			v.addObject(r.PathValue(name))
		}
	}
	if strings.HasPrefix(route.Path, "/v1/patient") {
		v.patient = patientKeyOf(r.URL.Query().Get("id"))
	}
	ctx := r.Context()
	if route.Action == access.Query || route.Action == access.Worklist {
		ctx = recorder.WithQuery(ctx, func() audit.Query { return v.query(r) })
	}
	return v, r.WithContext(access.WithRequest(ctx, &v.Request))
}

// query returns the terms of a search: its URL, and its body on a second line.
func (v *visit) query(r *http.Request) audit.Query {
	q := recorder.URLQuery(r.URL.Path, r.URL.Query())
	if body, err := json.Marshal(v.body); v.body != nil && err == nil {
		q.Terms += "\n" + string(body)
	}
	return q
}

func patientKeyOf(text string) catalog.PatientKey {
	id, issuer, hasMark := strings.Cut(text, "^^^")
	if pasted, issuers, ok := parse.Identifier(text); ok && (!hasMark || strings.Contains(issuer, "^")) {
		id, issuer = pasted, cmp.Or(issuers...)
	}
	return catalog.PatientKey{ID: strings.TrimSpace(id), Issuer: strings.TrimSpace(issuer)}
}

func (v *visit) noteIdentifier() {
	if v != nil {
		v.identifies = true
	}
}

func (v *visit) addObject(text string) { v.Object = strings.TrimSpace(v.Object + " " + text) }

// objectFields are the fields of a request that say what a change is about. None holds a secret.
var objectFields = []string{"Name", "Title", "Kind", "Path", "Dir", "Role", "Roles", "Survive", "Years"}

// noteRequest adds the object of a change from its decoded body. It leaves out the routes for
// patient data, where a name is that of a patient.
func (v *visit) noteRequest(body any) {
	if v == nil {
		return
	}
	v.body = body
	value := reflect.Indirect(reflect.ValueOf(body))
	act := v.route.Action
	if value.Kind() != reflect.Struct || act != access.Admin && act != access.Operate && v.route.Path != "/v1/retention" {
		return
	}
	for _, name := range objectFields {
		if f, ok := value.Type().FieldByName(name); ok {
			if field, err := value.FieldByIndexErr(f.Index); err == nil && !field.IsZero() {
				v.addObject(fmt.Sprintf("%s=%v", strings.ToLower(name), reflect.Indirect(field)))
			}
		}
	}
}

// end records the request unless a service has. err is the handler's result.
func (v *visit) end(c call, guard *access.Guard, err error) {
	act := v.route.Action
	switch {
	case err != nil && v.Failed():
		return
	case err != nil:
	case act == Anyone, act == SignedIn && (v.route.Method == http.MethodGet || v.Recorded()):
		return // nothing was shown or changed, or the sign-in has its own record
	case act == access.Observe && !v.identifies && people.InBackground(c.request):
		return // a page that stays open would add an entry every few seconds
	case len(v.subjects) == 0 && (v.Changed() || v.Recorded() && act.Reads()):
		return
	}
	r := access.Record{Who: c.by, Action: act, Patient: v.patient, Subjects: v.subjects}
	isNamed := slices.ContainsFunc(r.Subjects, func(s access.Subject) bool { return s.Patient == v.patient })
	if len(r.Subjects) > 0 && v.patient.ID != "" && !isNamed {
		r.Subjects = append(r.Subjects, access.Subject{Patient: v.patient})
	}
	if !v.route.Guarded() {
		r.Action = access.SignIn
	}
	if err != nil {
		code := statusOf(err)
		r.Outcome = fmt.Sprintf("refused: %d %s", code, http.StatusText(code))
		if code == http.StatusUnauthorized || code == http.StatusForbidden {
			err = status.ErrDenied
		}
	}
	guard.Audit(c.ctx, r, err)
}

// noteAnswer adds the studies and patients that an answer shows, unless a service has named them.
func (v *visit) noteAnswer(answer any) {
	if v == nil || v.Changed() && v.route.Method != http.MethodGet {
		return
	}
	if act := v.route.Action; act == access.Curate || !v.Recorded() && (act == access.Query || act == access.Retrieve) || v.route.Path == "/v1/mpps" {
		v.collect(reflect.ValueOf(answer), map[access.Subject]bool{})
	}
}

// collect finds studies and patients by the JSON names that all answers use for them.
func (v *visit) collect(value reflect.Value, seen map[access.Subject]bool) {
	add := func(s access.Subject) {
		if s != (access.Subject{}) && !seen[s] {
			seen[s] = true
			v.subjects = append(v.subjects, s)
		}
	}
	switch value = reflect.Indirect(value); value.Kind() {
	case reflect.Slice:
		if kind := value.Type().Elem().Kind(); kind == reflect.Struct || kind == reflect.Pointer {
			for i := range value.Len() {
				v.collect(value.Index(i), seen)
			}
		}
	case reflect.Struct:
		var s access.Subject
		for i := range value.NumField() {
			f, field := value.Type().Field(i), value.Field(i)
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			switch isText := field.Kind() == reflect.String; {
			case !f.IsExported():
			case isText && name == "study":
				s.Study = field.String()
			case isText && (name == "patient" || name == "patient_id"):
				s.Patient = patientKeyOf(field.String())
			case strings.HasSuffix(name, "studies") && f.Type == reflect.TypeFor[[]string]():
				for j := range field.Len() {
					add(access.Subject{Study: field.Index(j).String()})
				}
			default:
				v.collect(field, seen)
			}
		}
		add(s)
	}
}
