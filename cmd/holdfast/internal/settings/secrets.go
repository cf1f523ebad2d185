package settings

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/alecthomas/kong"

	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/internal/access/secret"
)

var errSecret = errors.New("the value looks like a private key, an access token or a URL with a password, which is not allowed here")

// checkNoSecret returns an error if value looks like a secret, such as a key pasted into the wrong
// setting.
//
// It checks only flags that take an address, a node ID or a directory. Their values could leak,
// because they are logged, sent to DNS servers and shown to clients. Flags that name files need no
// check: secret.ReadFile keeps a pasted secret out of its errors.
func checkNoSecret(flag *kong.Flag, value string) error {
	switch flag.PlaceHolder {
	case "URL":
		if secret.Is(value) {
			return errSecret
		}
	case "HOST", "HOST:PORT", "ID", "DIR":
		if (secret.Is(value) || secret.HasPassword(value)) && !fileExists(value) {
			return errSecret
		}
	}
	return nil
}

// RejectSecrets applies checkNoSecret to the flags on the command line. [Sources.Resolve] checks
// the variables.
func RejectSecrets(line *kong.Context) error {
	for _, flag := range line.Flags() {
		if flag.Target.Kind() != reflect.String {
			continue
		}
		if err := checkNoSecret(flag, flag.Target.String()); err != nil {
			return exit.UsageError(fmt.Sprintf("--%s: %v", flag.Name, err))
		}
	}
	return nil
}
