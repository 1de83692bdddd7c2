package admin

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"osteon/node/openapi"
)

// openAPIPath is where the HTTP port serves the OpenAPI document.
const openAPIPath = apiPrefix + "/v1/openapi.json"

var pathParameter = regexp.MustCompile(`\{(\w+)\}`)

// openAPIDocument describes routes as an OpenAPI 3.1 document.
func openAPIDocument(routes []Route) ([]byte, error) {
	var components openapi.Components
	paths := map[string]openapi.Object{}
	for _, route := range routes {
		path := apiPrefix + route.Path
		if paths[path] == nil {
			paths[path] = openapi.Object{}
		}
		paths[path][strings.ToLower(route.Method)] = describeOperation(route, &components)
	}
	problem := openapi.Object{
		"description": "The request failed. The body is a problem as RFC 9457 defines it.",
		"content":     openapi.Object{problemMediaType: openapi.Object{"schema": components.Answer(reflect.TypeFor[Problem]())}},
	}
	return json.MarshalIndent(openapi.Object{
		"openapi": "3.1.0",
		"info": openapi.Object{
			"title": "Osteon admin API", "version": "1",
			"license":     openapi.Object{"name": "Apache-2.0", "identifier": "Apache-2.0"},
			"description": "Every node serves this API on its HTTP port. Routes and fields are added, but never removed or renamed.",
		},
		"servers":  []openapi.Object{{"url": "/"}},
		"security": []openapi.Object{{"bearer": []string{}}},
		"paths":    paths,
		"components": openapi.Object{
			"schemas":   components.Schemas(),
			"responses": openapi.Object{"Problem": problem},
			"securitySchemes": openapi.Object{"bearer": openapi.Object{
				"type": "http", "scheme": "bearer",
				"description": "The token from POST /api/v1/login, an HTTP token, or an access token of an identity provider.",
			}},
		},
	}, "", " ")
}

func describeOperation(route Route, components *openapi.Components) openapi.Object {
	problem := openapi.Object{"$ref": "#/components/responses/Problem"}
	responses := openapi.Object{"4XX": problem, "5XX": problem}
	operation := openapi.Object{
		"operationId": operationID(route), "summary": route.Summary, "x-action": route.Action,
		"description": fmt.Sprintf("The caller needs a role with the action `%s`.", route.Action),
		"responses":   responses,
	}
	switch route.Action {
	case Anyone:
		operation["description"], operation["security"] = "The caller needs no credential.", []openapi.Object{}
	case SignedIn:
		operation["description"] = "The caller needs a credential, with any role."
	}
	if parameters := describeParameters(route); parameters != nil {
		operation["parameters"] = parameters
	}
	if route.Request.Format != "" {
		body := openapi.Object{"required": true, "content": describeBody(route.Request, components.Request)}
		if route.RequestBytesMax > 0 {
			body["description"] = fmt.Sprintf("At most %d bytes.", route.RequestBytesMax)
		}
		operation["requestBody"] = body
	}
	if route.Answer.Format == FormatRedirect {
		responses["303"] = openapi.Object{"description": "A redirect.", "headers": describeHeader("Location", "Where the browser goes next.")}
		return operation
	}
	success := openapi.Object{"description": "Success.", "content": describeBody(route.Answer, components.Answer)}
	if route.Answer.Format == FormatLines {
		success["description"] = "Success. Each line of the body is one value of the schema."
	}
	if route.Paged {
		success["headers"] = describeHeader("Link", `The URL of the next page, with rel="next". The last page has no such header.`)
	}
	responses["200"] = success
	return operation
}

// operationID turns GET /v1/studies/{uid}/export into getStudiesByUidExport.
func operationID(route Route) string {
	id := strings.ToLower(route.Method)
	path := pathParameter.ReplaceAllString(strings.TrimPrefix(route.Path, "/v1"), "by/$1")
	for word := range strings.FieldsFuncSeq(path, func(r rune) bool { return strings.ContainsRune("/-.", r) }) {
		id += strings.ToUpper(word[:1]) + word[1:]
	}
	return id
}

func describeParameters(route Route) (parameters []openapi.Object) {
	text := openapi.Object{"type": "string"}
	for _, match := range pathParameter.FindAllStringSubmatch(route.Path, -1) {
		parameters = append(parameters, openapi.Object{"name": match[1], "in": "path", "required": true, "schema": text})
	}
	for _, name := range route.Query {
		parameter := openapi.Object{"name": name, "in": "query", "required": slices.Contains(route.Required, name), "schema": text}
		switch name {
		case pageSizeParameter:
			parameter["description"] = "The most items in the answer."
			parameter["schema"] = openapi.Object{"type": "integer", "minimum": 1, "maximum": pageSizeMax}
		case pageTokenParameter:
			parameter["description"] = "Where the page begins. Take it from the header Link of the page before."
		}
		parameters = append(parameters, parameter)
	}
	return parameters
}

func describeBody(body Body, schema func(reflect.Type) openapi.Object) openapi.Object {
	switch body.Format {
	case FormatJSON:
		return openapi.Object{"application/json": openapi.Object{"schema": schema(body.Type)}}
	case FormatLines:
		return openapi.Object{linesMediaType: openapi.Object{"schema": schema(body.Type)}}
	}
	return openapi.Object{cmp.Or(body.MediaType, bytesMediaType): openapi.Object{}}
}

func describeHeader(name, description string) openapi.Object {
	return openapi.Object{name: openapi.Object{"description": description, "schema": openapi.Object{"type": "string"}}}
}
