// Package messages defines the error messages whose words other code depends on. Each phrase appears
// once, between the function that writes the message and the function that recognizes it.
//
// Released clients and servers match the phrases of the server's messages too, so those phrases must
// never change. A new condition that a client must recognize gets a JSON field instead.
package messages
