package redisapi

import (
	"slices"
	"strconv"

	"holdfast/internal/platform/lists"
)

// This file implements the hash commands. Reentrant locks use a hash to count how many times an
// owner has acquired the lock.

func setFields(tx *txn, args []string) (reply, error) {
	if len(args)%2 == 0 {
		return nil, wrongArity("hset")
	}
	result, err := tx.changeMembers(args[0], hash, func(fields []member) ([]member, reply) {
		before := len(fields)
		for pair := range slices.Chunk(args[1:], 2) {
			fields = put(fields, pair[0], pair[1])
		}
		return fields, count(len(fields) - before)
	})
	if err == nil {
		tx.cached(lockKey(tx.database, args[0])).written = true
	}
	return result, err
}

func setFieldsOK(tx *txn, args []string) (reply, error) {
	if len(args)%2 == 0 {
		return nil, wrongArity("hmset")
	}
	_, err := setFields(tx, args)
	return ok, err
}

func setNewField(tx *txn, args []string) (reply, error) {
	_, fields, err := tx.members(args[0], hash)
	if err != nil || indexOf(fields, args[1]) >= 0 {
		return boolReply(false), err
	}
	return setFields(tx, args)
}

func addToField(tx *txn, args []string) (reply, error) {
	by, err := parseInteger(args[2])
	if err != nil {
		return nil, err
	}
	return tx.changeMembers(args[0], hash, func(fields []member) ([]member, reply) {
		before := int64(0)
		if i := indexOf(fields, args[1]); i >= 0 {
			if before, err = parseInteger(fields[i].value); err != nil {
				return nil, errorf("hash value is not an integer")
			}
		}
		after, err := sum(before, by)
		if err != nil {
			return nil, err
		}
		return put(fields, args[1], strconv.FormatInt(after, 10)), after
	})
}

func getField(fields []member, names []string) reply {
	if i := indexOf(fields, names[0]); i >= 0 {
		return fields[i].value
	}
	return nil
}

func getSomeFields(fields []member, names []string) reply {
	return list(lists.Map(names, func(name string) reply { return getField(fields, []string{name}) }))
}

func getValues(fields []member, _ []string) reply {
	return list(lists.Map(fields, func(f member) reply { return f.value }))
}

func getFields(fields []member, _ []string) reply {
	all := make(mapReply, 0, 2*len(fields))
	for _, f := range fields {
		all = append(all, f.name, f.value)
	}
	return all
}
