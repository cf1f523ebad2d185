package schedule

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // minimal container images have no time zone files
)

// maxLength limits an expression, in bytes. One that lists every value of every field is shorter.
const maxLength = 1000

const expectedForm = "must be five cron fields and a time zone, all in one pair of quotes, such as '0 2 * * 1-5 Europe/Berlin'"

var shortcuts = map[string]string{
	"@hourly":   "0 * * * *",
	"@daily":    "0 0 * * *",
	"@midnight": "0 0 * * *",
	"@weekly":   "0 0 * * 0",
	"@monthly":  "0 0 1 * *",
	"@yearly":   "0 0 1 1 *",
	"@annually": "0 0 1 1 *",
}

// field describes one of the five fields of an expression.
type field struct {
	name      string
	low, high int
	names     []string // of the values, starting at low
}

// lateSunday is the second number for Sunday, which is also 0.
const lateSunday = 7

var fields = [...]field{
	{"minute", 0, 59, nil},
	{"hour", 0, 23, nil},
	{"day of the month", 1, 31, nil},
	{"month", 1, 12, strings.Fields("january february march april may june july august september october november december")},
	{"day of the week", 0, lateSunday, strings.Fields("sunday monday tuesday wednesday thursday friday saturday")},
}

// Parse reads five cron fields or a shortcut such as "@daily". A time zone may follow them, or
// precede them as CRON_TZ=ZONE or TZ=ZONE. Parse rejects a schedule that never matches.
func Parse(text string) (*Schedule, error) {
	if len(text) > maxLength {
		return nil, fmt.Errorf("must be at most %d bytes", maxLength)
	}
	words, zone, err := split(text)
	if err != nil {
		return nil, err
	}
	s := &Schedule{Zone: time.UTC, HasZone: zone != nil}
	if s.HasZone {
		s.Zone = zone
	}
	for i, values := range []*set{&s.minutes, &s.hours, &s.days, &s.months, &s.weekdays} {
		for item := range strings.SplitSeq(words[i], ",") {
			more, err := fields[i].parse(item)
			if err != nil {
				return nil, fmt.Errorf("the %s %q is invalid: %w", fields[i].name, words[i], err)
			}
			*values |= more
		}
	}
	if s.weekdays.has(lateSunday) {
		s.weekdays |= 1 << time.Sunday
	}
	s.fixed = words[0][0] != '*' && words[1][0] != '*'
	s.eitherDay = words[2][0] != '*' && words[4][0] != '*'
	if s.Next(time.Now()).IsZero() {
		return nil, errors.New("no date matches this schedule")
	}
	return s, nil
}

// split returns the five fields of an expression, and its time zone or nil.
func split(text string) (words []string, zone *time.Location, err error) {
	words = strings.Fields(text)
	if len(words) > 0 && (strings.HasPrefix(words[0], "CRON_TZ=") || strings.HasPrefix(words[0], "TZ=")) {
		_, name, _ := strings.Cut(words[0], "=")
		zone, err = loadZone(strings.Trim(name, `"'`))
		if err != nil {
			return nil, nil, err
		}
		words = words[1:]
	}
	if len(words) > len(fields) && isField(words[len(fields)]) {
		return nil, nil, extraFieldError(words, zone)
	}
	if len(words) > 0 && strings.HasPrefix(words[0], "@") {
		expansion, known := shortcuts[strings.ToLower(words[0])]
		if !known {
			return nil, nil, fmt.Errorf("%q has no scheduled times; use five cron fields, @hourly, @daily, @weekly, @monthly or @yearly", words[0])
		}
		words = append(strings.Fields(expansion), words[1:]...)
	}
	if len(words) == len(fields) {
		return words, zone, nil
	}
	if len(words) < len(fields) {
		return nil, nil, errors.New(expectedForm)
	}
	trailingZone, err := parseTrailingZone(words[len(fields):])
	if err != nil {
		return nil, nil, err
	}
	if zone != nil {
		return nil, nil, errors.New("names a time zone both before and after the cron fields")
	}
	return words[:len(fields)], trailingZone, nil
}

// parseTrailingZone reads the words after the five fields, which must be just a time zone.
func parseTrailingZone(words []string) (*time.Location, error) {
	if i := slices.IndexFunc(words, func(word string) bool { return word[0] == '#' }); i >= 0 {
		return nil, fmt.Errorf("%q starts a comment; remove the comment from the value", words[i])
	}
	zone, err := loadZone(words[0])
	if err != nil {
		return nil, err
	}
	if len(words) > 1 {
		return nil, fmt.Errorf("%q follows the time zone; the value %s", words[1], expectedForm)
	}
	return zone, nil
}

// loadZone returns the zone with the given name. It rejects the names of the machine's own zone,
// because machines with the same schedule must agree on its times.
func loadZone(name string) (*time.Location, error) {
	if strings.EqualFold(name, "UTC") {
		return time.UTC, nil
	}
	zone, err := time.LoadLocation(name)
	if err != nil || name == "" || name == "Local" || name == "localtime" {
		return nil, fmt.Errorf("%q is not the name of a time zone, such as UTC or Europe/Berlin", name)
	}
	return zone, nil
}

// parse returns the values of one item of a comma-separated list.
func (f field) parse(item string) (set, error) {
	span, stepText, hasStep := strings.Cut(item, "/")
	first, last, err := f.parseRange(span)
	if err != nil {
		return 0, err
	}
	step := uint64(1)
	if hasStep {
		step, err = strconv.ParseUint(stepText, 10, 16)
		if err != nil || step == 0 {
			return 0, errors.New("the step after / must be a positive number")
		}
		if span != "*" && !strings.Contains(span, "-") {
			return 0, fmt.Errorf("a step needs * or a range, as in %d-%d/%d", first, f.high, step)
		}
	}
	var values set
	for n := first; n <= last; n += int(step) {
		values |= 1 << n
	}
	return values, nil
}

// parseRange reads "*", one value, or two values with a hyphen between them.
func (f field) parseRange(span string) (first, last int, err error) {
	if span == "*" {
		return f.low, f.high, nil
	}
	from, to, isRange := strings.Cut(span, "-")
	first, err = f.parseValue(from)
	if err != nil || !isRange {
		return first, first, err
	}
	last, err = f.parseValue(to)
	if err != nil {
		return 0, 0, err
	}
	if f.high == lateSunday && first > 0 && last == 0 { // as in "sat-sun"
		last = lateSunday
	}
	if first > last {
		return 0, 0, fmt.Errorf("a range cannot wrap around; write %d-%d,%d-%d", first, f.high, f.low, last)
	}
	return first, last, nil
}

// parseValue reads a number, a name, or the first three letters of a name.
func (f field) parseValue(text string) (int, error) {
	isNamed := func(name string) bool { return strings.EqualFold(text, name) || strings.EqualFold(text, name[:3]) }
	if i := slices.IndexFunc(f.names, isNamed); i >= 0 {
		return f.low + i, nil
	}
	n, err := strconv.ParseUint(text, 10, 8)
	if err != nil || int(n) < f.low || int(n) > f.high {
		return 0, fmt.Errorf("use *, a number from %d to %d, a range, a list, or a step such as */2", f.low, f.high)
	}
	return int(n), nil
}
