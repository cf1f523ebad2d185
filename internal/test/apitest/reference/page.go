// Package reference generates the HTTP API reference, docs/http-api.md, from openapi.yaml. Run
// "make docs" to update the page.
//
// The generator relies on these conventions in the OpenAPI document:
//
//   - The first paragraph of a field's description goes into a table cell, and the rest goes below
//     the table. If the first paragraph ends with "Default: VALUE.", the value gets its own column.
//   - Every operation has an x-example. Shell and WebSocket sessions are run against one server, in
//     the order of the page, by TestDocumentedCommands. An example that needs more than that is
//     written as a request line and an HTTP response, and is validated against the document.
//   - Links point to docs/PAGE.md or, as in Swagger UI, to #/TAG/OPERATION.
package reference

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// A route is one operation of the API.
type route struct {
	node
	title      string // such as "POST /lock"
	parameters []node
}

func (r route) deprecated() bool { return r.text("deprecated") == "true" }

// routesOf returns the routes that have the given tag, with deprecated routes last.
func routesOf(document node, tag string) []route {
	var current, deprecated []route
	for path, item := range document.get("paths").fields() {
		for method, operation := range item.fields() {
			if method == "parameters" || !slices.Contains(operation.texts("tags"), tag) {
				continue
			}
			parameters := append(item.get("parameters").items(), operation.get("parameters").items()...)
			r := route{operation, strings.ToUpper(method) + " " + path, parameters}
			if r.deprecated() {
				deprecated = append(deprecated, r)
			} else {
				current = append(current, r)
			}
		}
	}
	return append(current, deprecated...)
}

// A page accumulates the Markdown text of the reference.
type page struct {
	strings.Builder
	types    map[string]bool   // schemas that are linked to, and so need a section under "Types"
	shownAt  map[string]string // for each response schema, the route that lists its fields
	problems []error
}

// Generate returns the reference for an OpenAPI document. It returns an error if a description or
// an example is missing, or if a description or a default does not fit into its table cell.
func Generate(openAPI []byte) (string, error) {
	document, err := parse(openAPI)
	if err != nil {
		return "", err
	}
	p := &page{types: map[string]bool{"Error": true}, shownAt: map[string]string{}}
	introduction, conventions, _ := strings.Cut(document.get("info").text("description"), "\n\n")
	p.block("<!-- Generated from internal/http/api/openapi.yaml by \"make docs\". Do not edit. -->")
	p.block("# HTTP API reference")
	p.block("%s", introduction)
	p.block("The examples run in order against a server that was started with `holdfast serve`, and `…` marks omitted output. The\n" +
		"same information is available as an [OpenAPI document](../internal/http/api/openapi.yaml).")
	p.block("<!-- run: holdfast serve -->")
	p.index(document)
	p.block("%s", conventions)
	var links []string // pairs of a link target in the document and its replacement
	for _, tag := range document.get("tags").items() {
		p.block("## %s", tag.text("x-displayName"))
		p.block("%s", tag.text("description"))
		for _, r := range routesOf(document, tag.text("name")) {
			p.route(r)
			links = append(links, "(#/"+tag.text("name")+"/"+r.text("operationId")+")", "("+anchor(r.title)+")")
		}
	}
	p.typeSections(document.get("components").get("schemas"))
	text := strings.NewReplacer(append(links, "](docs/", "](")...).Replace(p.String())
	return strings.TrimSpace(text) + "\n", errors.Join(p.problems...)
}

// block writes a paragraph, heading or other block, unless it is empty.
func (p *page) block(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); text != "" {
		p.WriteString(text + "\n\n")
	}
}

// table writes a table whose first row contains the headings.
func (p *page) table(rows [][]string) {
	for _, row := range slices.Insert(rows, 1, slices.Repeat([]string{"---"}, len(rows[0]))) {
		fmt.Fprintf(p, "| %s |\n", strings.Join(row, " | "))
	}
	p.WriteString("\n")
}

func (p *page) index(document node) {
	p.block("## Routes")
	rows := [][]string{{"Route", "Purpose"}}
	for _, tag := range document.get("tags").items() {
		rows = append(rows, []string{"**" + link(tag.text("x-displayName"), tag.text("x-displayName")) + "**", ""})
		for _, r := range routesOf(document, tag.text("name")) {
			summary := r.text("summary")
			if r.deprecated() {
				summary += " (deprecated)"
			}
			rows = append(rows, []string{link(code(r.title), r.title), summary})
		}
	}
	p.table(rows)
}

func (p *page) route(r route) {
	description, example := r.text("description"), r.text("x-example")
	if description == "" || example == "" {
		p.problems = append(p.problems, fmt.Errorf("%s needs a description and an x-example", r.title))
	}
	if r.deprecated() {
		description = "**Deprecated.** " + description
	}
	p.block("### %s", r.title)
	p.block("%s", description)
	if body := r.get("requestBody").get("content").get("application/json").get("schema"); body.exists() {
		p.block("**Request body**")
		p.fieldTable(fieldsOf(body, ""), true)
	}
	p.parameters(r, "path", "Path parameters")
	p.parameters(r, "query", "Query parameters")
	p.parameters(r, "header", "Request headers")
	p.responses(r)
	p.block("**Example**")
	if isSession(example) {
		p.block("    %s", strings.ReplaceAll(example, "\n", "\n    "))
	} else {
		p.block("```text\n%s\n```", example)
	}
}

// isSession reports whether an example is a shell or WebSocket session.
func isSession(example string) bool {
	return strings.HasPrefix(example, "$ ") || strings.HasPrefix(example, "→ ")
}

// parameters writes the table of the route's parameters in one location, if it has any.
func (p *page) parameters(r route, location, title string) {
	var fields []field
	for _, parameter := range r.parameters {
		if parameter = parameter.resolve(); parameter.text("in") == location {
			fields = append(fields, parameterField(parameter.text("name"), parameter))
		}
	}
	if fields != nil {
		p.block("**%s**", title)
		p.fieldTable(fields, true)
	}
}

// responses writes the successful responses in full, followed by a summary of the errors.
func (p *page) responses(r route) {
	var statuses, special []string
	for status, response := range r.get("responses").fields() {
		response = response.resolve()
		if status < "400" {
			p.response(r, status, response)
			continue
		}
		statuses = append(statuses, status)
		if schema := response.get("content").get("application/json").get("schema"); schema.name() != "Error" {
			special = append(special, fmt.Sprintf("Status %s has a body of type %s.\n%s", status, p.typeOf(schema), response.text("description")))
		}
	}
	p.block("**[Errors](#errors):** %s", strings.Join(statuses, ", "))
	p.block("%s", strings.Join(special, "\n\n"))
}

func (p *page) response(r route, status string, response node) {
	var mediaTypes []string
	var schema node
	for mediaType, content := range response.get("content").fields() {
		schema = content.get("schema")
		if mediaType != "application/json" {
			mediaTypes = append(mediaTypes, code(mediaType))
		}
	}
	title := "**Response " + status + "**"
	if mediaTypes != nil {
		title += " (" + strings.Join(mediaTypes, ", ") + ")"
	}
	p.block("%s: %s", title, response.text("description"))

	var headers []field
	for name, header := range response.get("headers").fields() {
		headers = append(headers, parameterField(name, header.resolve()))
	}
	if headers != nil {
		p.block("The response has these headers:")
		p.fieldTable(headers, false)
	}

	switch name := schema.name(); {
	case p.types[name]:
		p.block("The body is a %s object.", link(name, name))
	case name != "" && p.shownAt[name] != "":
		p.block("The fields are the same as for %s.", link(code(p.shownAt[name]), p.shownAt[name]))
	default:
		p.shownAt[name] = r.title
		p.block("%s", schema.resolve().text("description"))
		p.fieldTable(fieldsOf(schema, ""), false)
	}
}

// typeSections writes a section for each schema that the page links to, in alphabetical order.
func (p *page) typeSections(schemas node) {
	// Rendering a type may link to further types, so render until no new ones appear.
	sections := map[string]string{}
	for len(sections) < len(p.types) {
		for name, schema := range schemas.fields() {
			if p.types[name] && sections[name] == "" {
				section := &page{types: p.types}
				section.block("### %s", name)
				section.block("%s", schema.text("description"))
				// Ask is the only type that appears in requests but never in a response. Its table
				// therefore has the request format, with defaults and limits.
				section.fieldTable(fieldsOf(schema, ""), name == "Ask")
				sections[name] = section.String()
				p.problems = append(p.problems, section.problems...)
			}
		}
	}
	p.block("## Types")
	for _, name := range slices.Sorted(maps.Keys(sections)) {
		p.WriteString(sections[name])
	}
}

func code(text string) string { return "`" + text + "`" }

// link returns a link to a heading on the page.
func link(text, heading string) string { return "[" + text + "](" + anchor(heading) + ")" }

var punctuation = regexp.MustCompile(`[^\w -]`)

// anchor returns the URL fragment that GitHub assigns to a heading.
func anchor(heading string) string {
	return "#" + strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
}
