package fence_test

import (
	"os"
	"strings"
	"testing"
)

// The SQL examples in the documentation of package fence are the ones that run here. The only
// difference is the comment that makes go test run an example.
func TestDocumentedExamplesMatchTheTestedOnes(t *testing.T) {
	const documentedPath = "../../../../fence/example_sql_test.go"
	documented, err := os.ReadFile(documentedPath)
	if err != nil {
		t.Fatal(err)
	}
	tested, err := os.ReadFile("example_sql_test.go")
	if err != nil {
		t.Fatal(err)
	}
	if strings.ReplaceAll(string(documented), "// Prints:", "// Output:") != string(tested) {
		t.Errorf(`example_sql_test.go differs from %s; want the same text, with "Output:" instead of "Prints:"`, documentedPath)
	}
}
