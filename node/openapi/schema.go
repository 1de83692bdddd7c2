// Package openapi describes Go types as the JSON Schemas of an OpenAPI 3.1 document. A schema
// matches what encoding/json reads and writes for the type.
//
//	var c openapi.Components
//	request := c.Request(reflect.TypeFor[Filter]())
//	answer := c.Answer(reflect.TypeFor[[]Study]())
//	document["components"] = openapi.Object{"schemas": c.Schemas()}
package openapi

import (
	"cmp"
	"encoding"
	"encoding/json"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"
)

// An Object is a JSON object in a document.
type Object = map[string]any

// Components collects the schemas of named struct types. The zero value is ready to use.
type Components struct {
	schemas Object
	types   map[string]reflect.Type
}

// Request returns the schema of a value that the server reads. No field is required, because
// encoding/json leaves a missing field zero.
func (c *Components) Request(t reflect.Type) Object { return c.schema(t, true) }

// Answer returns the schema of a value that the server writes. A field is required unless its tag
// lets encoding/json omit it.
func (c *Components) Answer(t reflect.Type) Object { return c.schema(t, false) }

// Schemas returns the schemas that the results of Request and Answer refer to.
func (c *Components) Schemas() Object { return c.schemas }

func (c *Components) schema(t reflect.Type, request bool) Object {
	switch pointer := reflect.PointerTo(t); {
	case t == reflect.TypeFor[time.Time]():
		return Object{"type": "string", "format": "date-time"}
	case t == reflect.TypeFor[time.Duration]():
		return Object{"type": "integer", "format": "int64", "description": "A duration in nanoseconds."}
	case pointer.Implements(reflect.TypeFor[json.Marshaler]()):
		return Object{}
	case pointer.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return Object{"type": "string"}
	}
	switch zero := reflect.Zero(t); {
	case zero.CanInt():
		return Object{"type": "integer"}
	case zero.CanUint():
		return Object{"type": "integer", "minimum": 0}
	case zero.CanFloat():
		return Object{"type": "number"}
	}
	switch t.Kind() {
	case reflect.Bool:
		return Object{"type": "boolean"}
	case reflect.String:
		return Object{"type": "string"}
	case reflect.Pointer:
		return Object{"anyOf": []Object{c.schema(t.Elem(), request), {"type": "null"}}}
	case reflect.Array:
		return Object{"type": "array", "items": c.schema(t.Elem(), request), "minItems": t.Len(), "maxItems": t.Len()}
	case reflect.Slice:
		if t.Elem() == reflect.TypeFor[byte]() {
			return Object{"type": []string{"string", "null"}, "contentEncoding": "base64"}
		}
		return Object{"type": []string{"array", "null"}, "items": c.schema(t.Elem(), request)}
	case reflect.Map:
		return Object{"type": []string{"object", "null"}, "additionalProperties": c.schema(t.Elem(), request)}
	case reflect.Struct:
		if t.Name() == "" {
			return c.object(t, request)
		}
		return c.reference(t, request)
	}
	return Object{} // an interface may hold any value
}

var notInName = regexp.MustCompile(`[^A-Za-z0-9.]+`)

// reference adds the schema of a named struct to the components, once.
func (c *Components) reference(t reflect.Type, request bool) Object {
	if c.schemas == nil {
		c.schemas, c.types = Object{}, map[string]reflect.Type{}
	}
	name := notInName.ReplaceAllString(path.Base(t.PkgPath())+"."+t.Name(), "_")
	if request {
		name += ".Input"
	}
	for c.types[name] != nil && c.types[name] != t { // two packages may share a name
		name += "_"
	}
	if c.types[name] == nil {
		c.types[name] = t // first, because a type may contain itself
		c.schemas[name] = c.object(t, request)
	}
	return Object{"$ref": "#/components/schemas/" + name}
}

func (c *Components) object(t reflect.Type, request bool) Object {
	properties, required := Object{}, []string(nil)
	fields := fieldsOf(t, 0, false)
	slices.SortStableFunc(fields, func(a, b field) int { return a.depth - b.depth })
	for _, f := range fields {
		if properties[f.name] != nil { // an outer field hides an embedded one
			continue
		}
		properties[f.name] = c.schema(f.typ, request)
		if !request && !f.optional {
			required = append(required, f.name)
		}
	}
	schema := Object{"type": "object", "properties": properties}
	if required != nil {
		schema["required"] = required
	}
	return schema
}

// A field is a member of a JSON object.
type field struct {
	name     string
	typ      reflect.Type
	depth    int // the number of embedded structs around it
	optional bool
}

func fieldsOf(t reflect.Type, depth int, optional bool) (fields []field) {
	for i := range t.NumField() {
		f := t.Field(i)
		tag := strings.Split(f.Tag.Get("json"), ",")
		name, options := tag[0], tag[1:]
		inner := f.Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		embedded := f.Anonymous && inner.Kind() == reflect.Struct
		switch {
		case f.Tag.Get("json") == "-", !f.IsExported() && !embedded:
		case embedded && name == "":
			fields = append(fields, fieldsOf(inner, depth+1, optional || inner != f.Type)...)
		default:
			if slices.Contains(options, "string") {
				f.Type = reflect.TypeFor[string]()
			}
			omitted := slices.Contains(options, "omitempty") || slices.Contains(options, "omitzero")
			fields = append(fields, field{cmp.Or(name, f.Name), f.Type, depth, optional || omitted})
		}
	}
	return fields
}
