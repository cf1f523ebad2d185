/*
Package wire encodes and decodes the JSON of requests, responses and errors, for both the server and
the Go client.

Requests are decoded strictly, so that a misspelled field cannot silently fall back to its default.
[Decode] rejects unknown or duplicate fields, non-integer numbers, invalid UTF-8 and trailing data,
with CodeInvalid and a message that names the field. It accepts the variations that serializers
produce for the same value: 5000.0 for 5000, null for an unset field, and a byte-order mark.

Responses are decoded leniently. [Read], [ReadGrant] and the other Read functions ignore unknown
fields, so that an older client can talk to a newer server.

Each Append function appends an encoding to dst and returns the extended slice.

All durations are whole milliseconds. They are rounded up in requests and down in responses, so that
a hold never expires earlier than its owner expects.

# Stream messages

A request or response on the stream is the same JSON object as over HTTP, with extra leading fields
such as id and op. To write one, append those fields without a closing brace, append the object, and
replace the object's opening brace with a comma. This works because no body is an empty object.
*/
package wire
