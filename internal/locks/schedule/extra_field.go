package schedule

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The positions of the two day fields in an expression.
const dayField, weekdayField = 2, 4

// isField reports whether a word after five fields looks like another field: numbers, or days of
// the week. An offset such as -0500 does not.
func isField(word string) bool {
	first, _, _ := strings.Cut(word, ",")
	_, err := fields[weekdayField].parse(first)
	return err == nil || word[0] != '-' && strings.Trim(word, "0123456789*?,-/") == ""
}

// extraFieldError returns the error for words that start with at least six fields. Most dialects
// put the seconds first, so removing the last field would silently turn minutes into hours. The zone
// is the one that preceded the words, or nil.
func extraFieldError(words []string, zone *time.Location) error {
	const unsupported = "seconds and years are not supported"
	five := slices.Clone(words[1 : 1+len(fields)])
	for _, i := range []int{dayField, weekdayField} {
		if five[i] == "?" { // Spring and Quartz write "any day" like this
			five[i] = "*"
		}
	}
	suggestion := strings.Join(five, " ")
	if _, err := Parse(suggestion); err != nil {
		if year, err := strconv.Atoi(five[weekdayField]); err == nil && year >= 1970 {
			return fmt.Errorf("%q is a sixth cron field; %s", five[weekdayField], unsupported)
		}
		return fmt.Errorf("has more than five cron fields; %s, so keep only the minute, hour, day of the month, month and day of the week", unsupported)
	}
	if trailing, err := loadZone(words[len(words)-1]); err == nil {
		zone = trailing
	}
	if zone != nil {
		suggestion += " " + zone.String()
	}
	caveat := ""
	if _, err := strconv.Atoi(words[0]); err != nil {
		caveat = ", which runs at most once a minute"
	}
	return fmt.Errorf("has more than five cron fields; %s. If the first field is the seconds, use %q%s", unsupported, suggestion, caveat)
}
