package settings

import (
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"holdfast"

	"github.com/alecthomas/kong"
)

// TTLMillis is a TTL flag that accepts either a bare number of milliseconds or a duration with a
// unit. The value must be a whole number of milliseconds.
type TTLMillis time.Duration

func (l *TTLMillis) UnmarshalText(text []byte) error {
	d, err := parseDuration(string(text))
	if n, failed := strconv.ParseUint(string(text), 10, 32); failed == nil {
		d, err = time.Duration(n)*time.Millisecond, nil
	}
	if err != nil || d < time.Millisecond || d > holdfast.MaxExp || d%time.Millisecond != 0 {
		return fmt.Errorf("must be a whole number of milliseconds from 1 to %d, or a duration such as 5s, not %q", holdfast.MaxExp.Milliseconds(), text)
	}
	*l = TTLMillis(d)
	return nil
}

// TTL is a duration flag that accepts values from 1ms to [holdfast.MaxExp]. Zero means unset.
type TTL time.Duration

func (t *TTL) UnmarshalText(text []byte) error {
	d, err := parseDuration(string(text))
	if err != nil || d < time.Millisecond || d > holdfast.MaxExp {
		return fmt.Errorf("must be a duration from 1ms to 24h, such as 5s, not %q", text)
	}
	*t = TTL(d)
	return nil
}

var errDuration = errors.New("invalid duration")

// parseDuration is like [time.ParseDuration], but it ignores spaces and case, and accepts a leading
// number of days, as in "1d", "0.5d" or "1d12h". A day is always 24 hours.
func parseDuration(text string) (time.Duration, error) {
	text = strings.ToLower(strings.Join(strings.Fields(text), ""))
	days, rest, hasDays := strings.Cut(text, "d")
	if !hasDays {
		return time.ParseDuration(text)
	}
	sign := ""
	if strings.HasPrefix(days, "-") || strings.HasPrefix(days, "+") {
		sign, days = days[:1], days[1:]
	}
	if strings.Trim(days, "0123456789.") != "" {
		return 0, errDuration
	}
	// time.ParseDuration has no unit for days, but it adds up repeated units. So write N days as
	// "Nh" repeated 24 times. time.ParseDuration then handles fractions and overflow.
	return time.ParseDuration(sign + strings.Repeat(days+"h", 24) + rest)
}

func durationMapper(ctx *kong.DecodeContext, target reflect.Value) error {
	var text string
	if err := ctx.Scan.PopValueInto("duration", &text); err != nil {
		return err
	}
	d, err := parseDuration(text)
	if err != nil {
		return fmt.Errorf("must be a duration such as 5s, not %q", text)
	}
	target.SetInt(int64(d))
	return nil
}
