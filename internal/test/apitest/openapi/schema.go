package openapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// keywords lists the JSON Schema keywords that a document may use. All others are rejected, because
// a misspelled keyword would silently check nothing. allOf is excluded because makeStrict would
// have to merge its subschemas.
var keywords = map[string]func(value any) []any{
	"$ref": nil, "type": nil, "enum": nil, "const": nil, "required": nil,
	"minimum": nil, "maximum": nil, "minLength": nil, "maxLength": nil, "minItems": nil, "maxItems": nil, "pattern": nil, "format": nil,
	"description": nil, "default": nil, "examples": nil, "deprecated": nil, "discriminator": nil,
	"items": single, "additionalProperties": single,
	"oneOf": list, "anyOf": list,
	"properties": named,
}

// The functions single, list and named extract the subschemas from a keyword's value. They handle a
// single schema, an array of schemas, and a map from names to schemas, respectively.
func single(value any) []any { return []any{value} }
func list(value any) []any   { return value.([]any) }
func named(value any) []any  { return slices.Collect(maps.Values(value.(map[string]any))) }

// formats lists the formats that a document may use. Values with the format int64 are checked only
// by their type.
var formats = []any{nil, "date-time", "int64"}

// makeStrict sets additionalProperties to false in every schema that lists properties and does not
// set additionalProperties itself.
func makeStrict(value any) error {
	var problems []error
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			problems = append(problems, makeStrict(item))
		}
	case map[string]any:
		for key, item := range value {
			switch schemas, _ := item.(map[string]any); {
			case key == "schema":
				problems = append(problems, makeSchemaStrict(item))
			case key == "schemas":
				for _, schema := range schemas {
					problems = append(problems, makeSchemaStrict(schema))
				}
			default:
				problems = append(problems, makeStrict(item))
			}
		}
	}
	return errors.Join(problems...)
}

func makeSchemaStrict(value any) error {
	schema, ok := value.(map[string]any)
	if !ok { // a boolean schema
		return nil
	}
	var problems []error
	for keyword, value := range schema {
		inner, known := keywords[keyword]
		if !known {
			problems = append(problems, fmt.Errorf("unknown keyword %q in a schema; package openapi lists those it knows", keyword))
		} else if inner != nil {
			for _, schema := range inner(value) {
				problems = append(problems, makeSchemaStrict(schema))
			}
		}
	}
	if !slices.Contains(formats, schema["format"]) {
		problems = append(problems, fmt.Errorf("unknown format %q in a schema", schema["format"]))
	}
	if schema["type"] == nil && (schema["const"] != nil || schema["enum"] != nil) {
		problems = append(problems, fmt.Errorf("a constant without a type, at which generators stop: %v", schema))
	}
	if schema["properties"] != nil && schema["additionalProperties"] == nil {
		schema["additionalProperties"] = false
	}
	return errors.Join(problems...)
}

// scalar converts the text of a parameter or header to a number or boolean, if the schema has that
// type. Otherwise it returns the text unchanged.
func (v *value) scalar(text string) any {
	switch {
	case v.kind == "integer" && json.Valid([]byte(text)) && !strings.ContainsAny(text, `"[{ `):
		return json.Number(text)
	case v.kind == "boolean" && (text == "true" || text == "false"):
		return text == "true"
	}
	return text
}
