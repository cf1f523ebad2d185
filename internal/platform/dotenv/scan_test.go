package dotenv

import "testing"

func TestScanAssignment(t *testing.T) {
	for _, c := range []struct {
		text string
		want assignment // zero if text is not an assignment
		rest string
	}{
		{"A=b # c\nD=e", assignment{name: "A", value: "b"}, "\nD=e"},
		{"export\nA \n= b", assignment{name: "A", value: "b"}, ""},
		{"export = b", assignment{name: "export", value: "b"}, ""},
		{"A: #b", assignment{name: "A"}, ""},
		{"A=#b", assignment{name: "A", value: "#b"}, ""},
		{"A:\nB=c", assignment{name: "A"}, "B=c"},
		{"A=\n'b\nc' #d\nE=f", assignment{name: "A", value: "b\nc", literal: true}, "\nE=f"},
		{"A=\nB=c", assignment{name: "A"}, "\nB=c"},
		{"A=\"b\\\"\nc\"", assignment{name: "A", value: "b\\\"\nc"}, ""},
		{"A=\"C:\\data\\\"\nB=\"c\"", assignment{name: "A", value: `C:\data\`}, "\nB=\"c\""},
		{"A='b' 'c'", assignment{name: "A", value: "b' 'c"}, ""},
		{"A='b\nC=d", assignment{name: "A", value: "'b"}, "\nC=d"},
		{"A:b", assignment{}, ""},
		{"A :b", assignment{}, ""},
		{"=b", assignment{}, ""},
	} {
		got, rest, ok := scanAssignment(c.text)
		if got != c.want || rest != c.rest || ok != (c.want != assignment{}) {
			t.Errorf("%q: got %+v, rest %q, %t; want %+v, rest %q", c.text, got, rest, ok, c.want, c.rest)
		}
	}
}
