package openapi

import (
	"encoding/json"
	"net/netip"
	"reflect"
	"testing"
	"time"
)

type base struct {
	ID   int `json:"id"`
	Name int `json:"name"` // hidden by the outer field
}

type tree struct {
	base
	Name     string `json:"name"`
	Untagged bool
	Skipped  string          `json:"-"`
	Count    int64           `json:"count,string"`
	When     time.Time       `json:"when,omitzero"`
	Address  netip.Addr      `json:"address"`
	Data     []byte          `json:"data,omitempty"`
	Raw      json.RawMessage `json:"raw,omitempty"`
	Sizes    map[string]uint `json:"sizes,omitempty"`
	Parent   *tree           `json:"parent,omitempty"`
}

func TestSchemaFollowsEncodingJSON(t *testing.T) {
	var c Components
	if got := c.Answer(reflect.TypeFor[tree]())["$ref"]; got != "#/components/schemas/openapi.tree" {
		t.Fatalf("the reference is %v", got)
	}
	schema := c.Schemas()["openapi.tree"].(Object)
	want := map[string]string{
		"id":       `{"type":"integer"}`,
		"name":     `{"type":"string"}`,
		"Untagged": `{"type":"boolean"}`,
		"count":    `{"type":"string"}`,
		"when":     `{"format":"date-time","type":"string"}`,
		"address":  `{"type":"string"}`,
		"data":     `{"contentEncoding":"base64","type":["string","null"]}`,
		"raw":      `{}`,
		"sizes":    `{"additionalProperties":{"minimum":0,"type":"integer"},"type":["object","null"]}`,
		"parent":   `{"anyOf":[{"$ref":"#/components/schemas/openapi.tree"},{"type":"null"}]}`,
	}
	got := map[string]string{}
	for name, property := range schema["properties"].(Object) {
		text, _ := json.Marshal(property)
		got[name] = string(text)
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("properties %v, want %v", got, want)
	}

	text, _ := json.Marshal(tree{})
	var always map[string]any
	if err := json.Unmarshal(text, &always); err != nil {
		t.Fatal(err)
	}
	required := schema["required"].([]string)
	for _, name := range required {
		delete(always, name)
	}
	if len(always) > 0 || len(required) != 5 {
		t.Errorf("required are %q, but the zero value is %s", required, text)
	}

	c.Request(reflect.TypeFor[tree]())
	if required := c.Schemas()["openapi.tree.Input"].(Object)["required"]; required != nil {
		t.Errorf("a request requires %v", required)
	}
}
