package redisapi

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"holdfast/internal/platform/lists"
	"holdfast/internal/redis/redislua"
)

// This file implements the sorted set commands. Lock libraries use a sorted set for the owners of a
// lock, with each owner's expiry time as its score.

// score returns the score of m. A malformed score counts as 0; it can occur only if a client has
// forged a sorted set with SET. A score that is out of range counts as infinite.
func (m *member) score() float64 {
	score, err := strconv.ParseFloat(m.value, 64)
	if errors.Is(err, strconv.ErrSyntax) {
		return 0
	}
	return score
}

// readAddOptions splits the arguments of ZADD after the key into its flags and its score-member
// pairs.
func readAddOptions(args []string) (o options, pairs []string, err error) {
	o, pairs = readOptions(args, "NX", "XX", "GT", "LT", "CH", "INCR")
	switch {
	case len(pairs) == 0 || len(pairs)%2 != 0:
		err = errSyntax
	case o["NX"] && o["XX"]:
		err = errorf("XX and NX options at the same time are not compatible")
	case o["GT"] && o["LT"] || o["NX"] && (o["GT"] || o["LT"]):
		err = errorf("GT, LT, and/or NX options at the same time are not compatible")
	case o["INCR"] && len(pairs) > 2:
		err = errorf("INCR option supports a single increment-element pair")
	}
	return o, pairs, err
}

// mayAdd reports whether the ZADD flags in o allow a member to be given the new score. The existing
// argument is the member's current state, or nil if the member is not in the set.
func mayAdd(o options, existing *member, score float64) bool {
	if existing == nil {
		return !o["XX"]
	}
	return !o["NX"] && !(o["GT"] && score <= existing.score()) && !(o["LT"] && score >= existing.score())
}

// addScores implements ZADD key [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...].
func addScores(tx *txn, args []string) (reply, error) {
	options, pairs, err := readAddOptions(args[1:])
	if err != nil {
		return nil, err
	}
	scores := make([]float64, len(pairs)/2)
	for i := range scores {
		if scores[i], err = readScore(pairs[2*i]); err != nil {
			return nil, err
		}
	}
	return tx.changeMembers(args[0], sortedSet, func(all []member) ([]member, reply) {
		added, result := 0, reply(nil) // with CH, added also counts updated members
		for i, score := range scores {
			name, before := pairs[2*i+1], (*member)(nil)
			if known := indexOf(all, name); known >= 0 {
				before = &all[known]
				if options["INCR"] {
					score += before.score()
				}
			}
			if math.IsNaN(score) {
				return nil, errorf("resulting score is not a number (NaN)")
			}
			if !mayAdd(options, before, score) {
				continue
			}
			text := formatScore(score)
			if before == nil || options["CH"] && before.value != text {
				added++
			}
			all, result = put(all, name, text), double(text)
		}
		if !options["INCR"] {
			result = count(added)
		}
		return all, result
	})
}

// readScore parses a score or an increment.
func readScore(text string) (float64, error) {
	score, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(score) {
		return 0, errorf("value is not a valid float")
	}
	return score, nil
}

// addToScore implements ZINCRBY key increment member.
func addToScore(tx *txn, args []string) (reply, error) {
	return addScores(tx, []string{args[0], "INCR", args[1], args[2]})
}

// formatScore formats score as Redis does.
func formatScore(score float64) string {
	switch {
	case math.IsInf(score, 1):
		return "inf"
	case math.IsInf(score, -1):
		return "-inf"
	case math.Abs(score) < 1e17:
		return strconv.FormatFloat(score, 'f', -1, 64)
	}
	return strconv.FormatFloat(score, 'g', -1, 64)
}

func getScore(all []member, names []string) reply {
	if i := indexOf(all, names[0]); i >= 0 {
		return double(all[i].value)
	}
	return nil
}

// getRank returns the implementation of ZRANK key member [WITHSCORE], or of ZREVRANK if reversed is
// set.
func getRank(reversed bool) func(*txn, []string) (reply, error) {
	return func(tx *txn, args []string) (reply, error) {
		scored := len(args) > 2
		if scored && !strings.EqualFold(args[2], "WITHSCORE") {
			return nil, errSyntax
		}
		_, all, err := tx.members(args[0], sortedSet)
		if reversed {
			slices.Reverse(all)
		}
		i := indexOf(all, args[1])
		switch {
		case err != nil || i < 0 && !scored:
			return nil, err
		case i < 0:
			return nilArray, nil
		case scored:
			return list{count(i), double(all[i].value)}, nil
		}
		return count(i), nil
	}
}

// readRange parses a score range such as -inf to (5, and returns a function that reports whether a
// member is within it.
func readRange(minScore, maxScore string) (func(m member) bool, error) {
	minScore, above := strings.CutPrefix(minScore, "(")
	maxScore, below := strings.CutPrefix(maxScore, "(")
	from, err1 := strconv.ParseFloat(minScore, 64)
	to, err2 := strconv.ParseFloat(maxScore, 64)
	if err1 != nil || err2 != nil || math.IsNaN(from) || math.IsNaN(to) {
		return nil, errorf("min or max is not a float")
	}
	return func(m member) bool {
		score := m.score()
		return score >= from && score <= to && !(above && score == from) && !(below && score == to)
	}, nil
}

func countScores(tx *txn, args []string) (reply, error) {
	within, err := readRange(args[1], args[2])
	if err != nil {
		return nil, err
	}
	_, all, err := tx.members(args[0], sortedSet)
	return count(len(slices.DeleteFunc(all, func(m member) bool { return !within(m) }))), err
}

func removeScores(tx *txn, args []string) (reply, error) {
	within, err := readRange(args[1], args[2])
	if err != nil {
		return nil, err
	}
	return tx.removeIf(args[0], sortedSet, within)
}

// rangeOptions holds the options of ZRANGE and of its variants, such as ZREVRANGE.
type rangeOptions struct {
	byScore, reversed, scored, limited bool
	offset, count                      int // set if limited is true
}

// read parses the options of a range command into o. It accepts BYSCORE and REV only for ZRANGE
// itself. Variants such as ZREVRANGE express these options in the command name instead.
func (o *rangeOptions) read(words []string) error {
	unnamed := *o == rangeOptions{}
	for ; len(words) > 0; words = words[1:] {
		switch word := strings.ToUpper(words[0]); {
		case word == "WITHSCORES":
			o.scored = true
		case word == "LIMIT" && len(words) > 2:
			var err1, err2 error
			o.offset, err1 = strconv.Atoi(words[1])
			o.count, err2 = strconv.Atoi(words[2])
			if err1 != nil || err2 != nil {
				return errNoInteger
			}
			o.limited, words = true, words[2:]
		case word == "BYSCORE" && unnamed:
			o.byScore = true
		case word == "REV" && unnamed:
			o.reversed = true
		case word == "BYLEX" && unnamed:
			return redislua.Unsupportedf("ZRANGE with BYLEX is not supported here: read the members by rank or by score")
		default:
			return errSyntax
		}
	}
	if o.limited && !o.byScore {
		return errorf("syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
	}
	return nil
}

// getRangeOf returns the implementation of ZRANGE or one of its variants. The syntax is
//
//	ZRANGE key start stop [BYSCORE] [REV] [LIMIT offset count] [WITHSCORES]
//
// The name of a variant implies some options, as ZREVRANGE implies REV. The argument holds those
// options.
func getRangeOf(implied rangeOptions) func(*txn, []string) (reply, error) {
	return func(tx *txn, args []string) (reply, error) {
		o := implied
		if err := o.read(args[3:]); err != nil {
			return nil, err
		}
		within, err := func(member) bool { return true }, error(nil)
		first, err1 := strconv.Atoi(args[1])
		last, err2 := strconv.Atoi(args[2])
		switch {
		case o.byScore && o.reversed:
			within, err = readRange(args[2], args[1])
		case o.byScore:
			within, err = readRange(args[1], args[2])
		case err1 != nil || err2 != nil:
			err = errNoInteger
		}
		if err != nil {
			return nil, err
		}
		_, all, err := tx.members(args[0], sortedSet)
		all = slices.DeleteFunc(all, func(m member) bool { return !within(m) })
		if o.reversed {
			slices.Reverse(all)
		}
		switch {
		case o.limited: // a negative offset selects nothing, and a negative count selects all
			all = all[min(uint(o.offset), uint(len(all))):]
			all = all[:min(uint(o.count), uint(len(all)))]
		case !o.byScore:
			from, to := span(len(all), first, last)
			all = all[from:to]
		}
		if o.scored {
			return scores(lists.Map(all, func(m member) reply { return list{m.name, double(m.value)} })), err
		}
		return names(all), err
	}
}
