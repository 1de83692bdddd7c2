package main

import (
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"osteon/cmd/internal/releasetest"
)

type apiDocument struct {
	Paths      map[string]map[string]apiOperation
	Components struct {
		Schemas   map[string]*apiSchema
		Responses map[string]apiBody
	}
}

type apiOperation struct {
	OperationID string
	Action      string `json:"x-action"`
	Parameters  []struct {
		Name, In string
		Required bool
		Schema   *apiSchema
	}
	RequestBody *apiBody
	Responses   map[string]apiBody
}

type apiBody struct {
	Ref      string `json:"$ref"`
	Required bool
	Headers  map[string]any
	Content  map[string]struct{ Schema *apiSchema }
}

type apiSchema struct {
	Ref                         string `json:"$ref"`
	Type                        any    // one name or a list
	Format, ContentEncoding     string
	Enum                        []any
	Required                    []string
	AnyOf                       []*apiSchema
	Properties                  map[string]*apiSchema
	Items, AdditionalProperties *apiSchema
}

// surveyOpenAPI lists each field by its route and its place in the body. It ignores the names of
// schemas, because they change when a Go type moves and are never sent.
func surveyOpenAPI(t *testing.T, text string) releasetest.Surface {
	var document apiDocument
	if err := json.Unmarshal([]byte(text), &document); err != nil {
		t.Fatal(err)
	}
	s := releasetest.Surface{}
	requests := apiSurvey{Surface: s, schemas: document.Components.Schemas, request: true}
	answers := apiSurvey{Surface: s, schemas: document.Components.Schemas}
	for name, body := range document.Components.Responses {
		answers.addBody(name, body)
	}
	for url, methods := range document.Paths {
		for method, operation := range methods {
			route := strings.ToUpper(method) + " " + url
			s.Add(route, "id "+operation.OperationID, "action "+operation.Action)
			for _, p := range operation.Parameters {
				name := p.In + " " + p.Name
				requests.addSchema(route+" "+name, p.Schema)
				if p.Required {
					s.Add(route, "!needs "+name)
				}
			}
			if body := operation.RequestBody; body != nil {
				requests.addBody(route+" request", *body)
				if body.Required {
					s.Add(route, "!needs a body")
				}
			}
			for status, body := range operation.Responses {
				if body.Ref != "" {
					s.Add(route, status+" "+path.Base(body.Ref))
				} else {
					answers.addBody(route+" "+status, body)
				}
			}
		}
	}
	return s
}

// An apiSurvey adds either requests or answers to a surface.
type apiSurvey struct {
	releasetest.Surface
	schemas map[string]*apiSchema
	request bool
	within  []string // the references that lead here; a schema may contain itself
}

func (a apiSurvey) addBody(item string, body apiBody) {
	a.Add(item)
	for header := range body.Headers {
		a.Add(item, "header "+header)
	}
	for mediaType, content := range body.Content {
		a.Add(item, mediaType)
		a.addSchema(item+" $", content.Schema)
	}
}

func (a apiSurvey) addSchema(item string, schema *apiSchema) {
	if schema == nil {
		return
	}
	a.Add(item, a.traits(schema)...)
	if slices.Contains(a.within, schema.Ref) {
		a.Add(item, "recursive")
	} else if schema.Ref != "" {
		a.within = append(a.within, schema.Ref)
		a.addSchema(item, a.schemas[path.Base(schema.Ref)])
	}
	for _, choice := range schema.AnyOf {
		a.addSchema(item, choice)
	}
	a.addSchema(item+"[]", schema.Items)
	a.addSchema(item+".*", schema.AdditionalProperties)
	for name, field := range schema.Properties {
		a.addSchema(item+"."+name, field)
	}
	for _, name := range schema.Required {
		if a.request {
			a.Add(item, "!needs "+name)
		} else {
			a.Add(item+"."+name, "always present")
		}
	}
}

func (a apiSurvey) traits(schema *apiSchema) (traits []string) {
	types, isList := schema.Type.([]any)
	if !isList && schema.Type != nil {
		types = []any{schema.Type}
	}
	for _, name := range types {
		if name == "null" && !a.request {
			name = "!may be null"
		}
		traits = append(traits, fmt.Sprint(name))
	}
	if format := schema.Format + schema.ContentEncoding; format != "" {
		traits = append(traits, format)
	}
	if schema.Enum != nil && a.request {
		traits = append(traits, "!takes only listed values")
	}
	for _, value := range schema.Enum {
		traits = append(traits, fmt.Sprint("value ", value))
	}
	return traits
}

func TestSurveyTellsRequestsFromAnswers(t *testing.T) {
	const body = `{"content": {"application/json": {"schema": {"$ref": "#/components/schemas/T"}}}}`
	s := surveyOpenAPI(t, `{
		"paths": {"/x": {"put": {"requestBody": `+body+`, "responses": {"200": `+body+`}}}},
		"components": {"schemas": {"T": {"required": ["a"], "properties": {
			"a": {"type": ["string", "null"], "enum": ["on"]},
			"next": {"$ref": "#/components/schemas/T"}}}}}}`)
	for item, want := range map[string][]string{
		"PUT /x request $":   {"!needs a"},
		"PUT /x request $.a": {"string", "null", "!takes only listed values", "value on"},
		"PUT /x 200 $.a":     {"string", "!may be null", "value on", "always present"},
		"PUT /x 200 $.next":  {"recursive"},
	} {
		if !slices.Equal(s[item], want) {
			t.Errorf("%s has %q, want %q", item, s[item], want)
		}
	}
}
