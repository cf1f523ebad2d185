package reference

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// maxCellWords is the maximum length of a description in a table.
const maxCellWords = 30

// A field is a JSON field, parameter or header.
type field struct {
	name        string
	description string
	required    bool
	schema      node
}

func parameterField(name string, parameter node) field {
	return field{name, parameter.text("description"), parameter.text("required") == "true", parameter.get("schema")}
}

// fieldsOf returns the fields of an object schema, with prefix before each name. The fields of
// nested objects that have no name of their own are included, as in "released[].key".
func fieldsOf(schema node, prefix string) (fields []field) {
	alternatives := schema.alternatives()
	for _, object := range alternatives {
		object = object.resolve()
		for name, property := range object.get("properties").fields() {
			required := len(alternatives) == 1 && slices.Contains(object.texts("required"), name)
			fields = append(fields, field{prefix + name, property.text("description"), required, property})
			if items := property.resolve().get("items"); items.exists() && items.name() == "" {
				fields = append(fields, fieldsOf(items, prefix+name+"[].")...)
			} else if property.alternatives()[0].name() == "" {
				fields = append(fields, fieldsOf(property, prefix+name+".")...)
			}
		}
	}
	return fields
}

// fieldTable writes a table of fields, followed by the details that do not fit into it. A table for
// a request shows defaults and limits. A table for a response marks the fields that may be absent.
func (p *page) fieldTable(fields []field, request bool) {
	if len(fields) == 0 {
		return
	}
	rows := [][]string{{"Name", "Type", "Description"}}
	if request {
		rows = [][]string{{"Name", "Type", "Default", "Limits", "Description"}}
	}
	var notes []string
	for _, f := range fields {
		summary, details := f.describe()
		summary, defaultValue, _ := strings.Cut(summary, " Default: ")
		if words := len(strings.Fields(summary)); words == 0 || words > maxCellWords {
			p.problems = append(p.problems, fmt.Errorf("%s: the description must start with a paragraph of 1 to %d words: %q", f.name, maxCellWords, summary))
		}
		if strings.Contains(defaultValue, ". ") {
			p.problems = append(p.problems, fmt.Errorf("%s: the default must end the first paragraph of the description: %q", f.name, defaultValue))
		}
		if strings.HasPrefix(details, "- ") {
			notes = append(notes, "- "+code(f.name)+" is one of:\n"+details)
		} else if details != "" {
			notes = append(notes, "- "+code(f.name)+": "+details)
		}
		name, typeName := code(f.name), p.typeOf(f.schema)
		switch {
		case request && f.required:
			rows = append(rows, []string{name, typeName, "**required**", limitsOf(f.schema), summary})
		case request:
			rows = append(rows, []string{name, typeName, cmp.Or(strings.TrimSuffix(defaultValue, "."), "none"), limitsOf(f.schema), summary})
		case f.required:
			rows = append(rows, []string{name, typeName, summary})
		default:
			rows = append(rows, []string{name + " (optional)", typeName, summary})
		}
	}
	p.table(rows)
	for i, note := range notes {
		notes[i] = strings.ReplaceAll(note, "\n", "\n  ")
	}
	p.block("%s", strings.Join(notes, "\n"))
}

// describe returns the first paragraph of the field's description on one line, and the remaining
// paragraphs. A field without a description uses the first paragraph of its type's description.
func (f field) describe() (summary, details string) {
	summary, details, _ = strings.Cut(f.description, "\n\n")
	if summary == "" {
		description := cmp.Or(f.schema.resolve().text("description"), f.schema.alternatives()[0].resolve().text("description"))
		summary, _, _ = strings.Cut(description, "\n\n")
	}
	return strings.Join(strings.Fields(summary), " "), details
}

// typeOf returns the type of a schema in words. The result links to each named object schema. It
// links to any other named schema only if that schema's description has more than one paragraph.
func (p *page) typeOf(schema node) string {
	var types []string
	for _, alternative := range schema.alternatives() {
		name, resolved := alternative.name(), alternative.resolve()
		kind := resolved.texts("type")[0]
		values := append(resolved.texts("enum"), resolved.texts("const")...)
		switch {
		case name != "" && kind == "object":
			p.types[name] = true
			kind = link(name, name)
		case name != "" && strings.Contains(resolved.text("description"), "\n\n"):
			p.types[name] = true
			kind = link(kind, name)
		case kind == "array" && len(resolved.get("items").alternatives()) > 1:
			kind = "array of (" + p.typeOf(resolved.get("items")) + ")"
		case kind == "array":
			kind = "array of " + p.typeOf(resolved.get("items"))
		case resolved.text("format") == "date-time":
			kind = "timestamp"
		case values != nil:
			kind = code(strings.Join(values, "`, `"))
		}
		types = append(types, kind)
	}
	return strings.Join(slices.Compact(types), " or ")
}

// limitsOf returns the permitted range, length or number of items of a schema.
func limitsOf(schema node) string {
	var limits []string
	for _, alternative := range schema.alternatives() {
		for _, bound := range []struct{ lower, upper, unit string }{
			{"minimum", "maximum", ""}, {"minLength", "maxLength", " bytes"}, {"minItems", "maxItems", " items"},
		} {
			lower, upper := alternative.resolve().text(bound.lower), alternative.resolve().text(bound.upper)
			if upper != "" {
				limits = append(limits, cmp.Or(lower, "0")+" to "+upper+bound.unit)
			}
		}
	}
	return strings.Join(limits, ", ")
}
