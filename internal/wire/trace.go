package wire

import "strings"

// TraceParentLength is the length of a version 00 traceparent header. Later versions may add
// fields.
const TraceParentLength = len("00-0123456789abcdef0123456789abcdef-0123456789abcdef-01")

// TraceID returns the trace-id of a traceparent header, or "" if the header is malformed. See
// https://www.w3.org/TR/trace-context/.
func TraceID(parent string) string {
	if len(parent) < TraceParentLength || parent[2] != '-' || parent[35] != '-' || parent[52] != '-' {
		return ""
	}
	version, trace, span, flags := parent[:2], parent[3:35], parent[36:52], parent[53:55]
	switch {
	case !lowerHex(version), !lowerHex(trace), !lowerHex(span), !lowerHex(flags),
		version == "ff", strings.Trim(trace, "0") == "", strings.Trim(span, "0") == "",
		len(parent) > TraceParentLength && (version == "00" || parent[TraceParentLength] != '-'):
		return ""
	}
	return trace
}

func lowerHex(s string) bool {
	return strings.Trim(s, "0123456789abcdef") == ""
}
