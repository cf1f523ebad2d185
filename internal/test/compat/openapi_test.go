package compat

import (
	"fmt"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

type object = map[string]any

// httpAPI lists the routes in the OpenAPI document, with their parameters, status codes, headers,
// JSON fields and enumerated values.
func httpAPI(t *testing.T, r release) names {
	api := openAPI{found: names{}}
	if err := yaml.Unmarshal([]byte(read(t, r.source, "internal/http/api/openapi.yaml")), &api.root); err != nil {
		t.Fatal(err)
	}
	api.addEach("", api.resolve("#/paths"))
	api.add("Event", api.resolve("#/components/schemas/Event")) // routes describe event streams as text
	return api.found
}

// openAPI collects the names in a document. A name is the path from a route to an element. It omits
// references and alternatives, so reorganizing the schemas does not change it.
type openAPI struct {
	root  object
	found names
}

func (a openAPI) resolve(reference string) any {
	var node any = a.root
	for key := range strings.SplitSeq(strings.TrimPrefix(reference, "#/"), "/") {
		node = node.(object)[key]
	}
	return node
}

// addEach adds the members of an object whose keys are names.
func (a openAPI) addEach(path string, members any) {
	for name, member := range members.(object) {
		a.add(strings.TrimSpace(path+" "+name), member)
	}
}

// add adds the element at path, and everything that it contains.
func (a openAPI) add(path string, element any) {
	fields, _ := element.(object)
	if parameter, ok := fields["name"].(string); ok {
		path += " " + parameter
	}
	a.found[path] = true
	for keyword, value := range fields {
		switch keyword {
		case "$ref":
			a.add(path, a.resolve(value.(string)))
		case "schema", "items":
			a.add(path, value)
		case "get", "head", "post", "put", "patch", "delete", "requestBody":
			a.add(path+" "+keyword, value)
		case "responses", "headers", "content", "properties":
			a.addEach(path, value)
		case "parameters", "allOf", "anyOf", "oneOf":
			for _, item := range value.([]any) {
				a.add(path, item)
			}
		case "const":
			a.found[fmt.Sprint(path, " =", value)] = true
		case "enum":
			for _, item := range value.([]any) {
				a.found[fmt.Sprint(path, " =", item)] = true
			}
		case "description":
			// A set that can grow, such as the event types, is a bulleted list instead of an enum.
			a.found.addMatches(value.(string), "(?m)^- `(\\w+)`:", path+" =$1")
		}
	}
}
