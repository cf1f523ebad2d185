package storeapi

import (
	"strings"

	"holdfast"
)

// weightPrefix starts the message of a [WeightsUnavailable] error. The API reference promises it
// to clients.
const weightPrefix = "weight: "

// WeightsUnavailable returns the error for a weighted request that a service cannot accept yet,
// because one of its servers might count the weight as 1. The need argument says what the servers
// must do, and obstacle says which server does not.
func WeightsUnavailable(need, obstacle string) *holdfast.Error {
	return holdfast.Unavailable(nil, "%sthe first weighted lock needs %s to run holdfast 1.4 or later, but %s", weightPrefix, need, obstacle)
}

// IsWeightsUnavailable reports whether err came from [WeightsUnavailable], on this server or on
// another one.
func IsWeightsUnavailable(err *holdfast.Error) bool {
	return err.Code == holdfast.CodeUnavailable && strings.HasPrefix(err.Message, weightPrefix)
}
