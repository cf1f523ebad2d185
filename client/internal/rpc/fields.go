package rpc

// Fields that a request on a stream can carry in addition to those of its operation.
const (
	fieldRequest = "request"     // see Call.RequestID
	fieldTrace   = "traceparent" // see Options.TraceParent
)

// headerTrace is the HTTP equivalent of fieldTrace.
const headerTrace = "Traceparent"

// appendField adds a string field to the JSON object at the end of the request buffer. The field's
// value is not escaped, so it must not contain characters that need escaping.
func appendField(request []byte, name, value string) []byte {
	request = append(append(append(request[:len(request)-1], `,"`...), name...), `":"`...)
	return append(append(request, value...), `"}`...)
}
