package output

import (
	"regexp"
	"strings"
)

// plainWord matches the text that a shell passes on unchanged.
var plainWord = regexp.MustCompile(`^[\w/:.,@+-]+$`)

// ShellWord returns text as one word of a shell command, for a message that suggests a command.
func ShellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
