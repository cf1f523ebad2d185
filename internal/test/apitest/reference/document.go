package reference

import (
	"iter"
	"path"
	"strings"

	"go.yaml.in/yaml/v3"
)

// A node is a value in the OpenAPI document. Unlike a map, it preserves the order of its fields.
// The zero node represents a missing value, and all methods accept it.
type node struct {
	value *yaml.Node
	root  *yaml.Node
}

func parse(text []byte) (node, error) {
	var document yaml.Node
	if err := yaml.Unmarshal(text, &document); err != nil {
		return node{}, err
	}
	return node{document.Content[0], document.Content[0]}, nil
}

func (n node) exists() bool { return n.value != nil }

// fields iterates over the fields of an object in document order.
func (n node) fields() iter.Seq2[string, node] {
	return func(yield func(string, node) bool) {
		items := n.items()
		for i := 0; i+1 < len(items); i += 2 {
			if !yield(items[i].value.Value, items[i+1]) {
				return
			}
		}
	}
}

// items returns the elements of an array.
func (n node) items() (items []node) {
	if n.exists() {
		for _, item := range n.value.Content {
			items = append(items, node{item, n.root})
		}
	}
	return items
}

// get returns the named field of an object.
func (n node) get(name string) node {
	for key, value := range n.fields() {
		if key == name {
			return value
		}
	}
	return node{}
}

// text returns the value of a scalar field, or "" if the field is missing.
func (n node) text(name string) string {
	if field := n.get(name); field.exists() {
		return strings.TrimSpace(field.value.Value)
	}
	return ""
}

// texts returns the values of a field that is either a scalar or an array of scalars.
func (n node) texts(name string) (texts []string) {
	if text := n.text(name); text != "" {
		return []string{text}
	}
	for _, item := range n.get(name).items() {
		texts = append(texts, item.value.Value)
	}
	return texts
}

// resolve returns the component that n refers to, or n itself if it has no $ref.
func (n node) resolve() node {
	pointer, ok := strings.CutPrefix(n.text("$ref"), "#/")
	if !ok {
		return n
	}
	target := node{n.root, n.root}
	for name := range strings.SplitSeq(pointer, "/") {
		target = target.get(name)
	}
	return target
}

// name returns the name of the component that n refers to, or "" if it has no $ref.
func (n node) name() string {
	_, name := path.Split(n.text("$ref"))
	return name
}

// alternatives returns the members of a schema's oneOf or anyOf, other than null. For any other
// schema, it returns the schema itself.
func (n node) alternatives() (schemas []node) {
	resolved := n.resolve()
	for _, schema := range append(resolved.get("oneOf").items(), resolved.get("anyOf").items()...) {
		if schema.text("type") != "null" {
			schemas = append(schemas, schema)
		}
	}
	if schemas == nil {
		return []node{n}
	}
	return schemas
}
