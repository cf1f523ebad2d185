package redisapi

import (
	"slices"
	"strings"

	"holdfast/internal/redis/redislua"
)

// dataCommands lists the data commands of Redis [redislua.Version] that this server does not
// implement. Newer commands are omitted on purpose, because clients probe for them and expect "ERR
// unknown command".
const dataCommands = `
	APPEND BITCOUNT BITFIELD BITFIELD_RO BITOP BITPOS BLMOVE BLMPOP BZMPOP BZPOPMAX BZPOPMIN COPY DUMP EXPIRETIME GEOADD GEODIST GEOHASH
	GEOPOS GEORADIUS GEORADIUSBYMEMBER GEORADIUSBYMEMBER_RO GEORADIUS_RO GEOSEARCH GEOSEARCHSTORE GETBIT HINCRBYFLOAT HRANDFIELD HSCAN
	HSTRLEN INCRBYFLOAT LCS LINSERT LMOVE LMPOP LPOS LPUSHX LSET LTRIM MOVE OBJECT PEXPIRETIME PFADD PFCOUNT PFMERGE PUBSUB RANDOMKEY
	RENAME RENAMENX RESTORE RPUSHX SDIFF SDIFFSTORE SETBIT SETRANGE SINTER SINTERCARD SINTERSTORE SMISMEMBER SMOVE SORT SORT_RO SPOP
	SRANDMEMBER SSCAN SUBSTR SUNION SUNIONSTORE XACK XADD XAUTOCLAIM XCLAIM XDEL XGROUP XINFO XLEN XPENDING XRANGE XREAD XREADGROUP
	XREVRANGE XSETID XTRIM ZDIFF ZDIFFSTORE ZINTER ZINTERCARD ZINTERSTORE ZLEXCOUNT ZMPOP ZMSCORE ZPOPMAX ZPOPMIN ZRANDMEMBER
	ZRANGEBYLEX ZRANGESTORE ZREMRANGEBYLEX ZREMRANGEBYRANK ZREVRANGEBYLEX ZSCAN ZUNION ZUNIONSTORE`

const clusterCommands = "CLUSTER READONLY READWRITE ASKING"

// alternatives maps unsupported commands to advice on what to use instead.
var alternatives = map[string]string{
	"ACL":          "client permissions are set in the --auth-file",
	"BGSAVE":       "holdfast backup copies the locks of a server with a disk",
	"DBSIZE":       "KEYS lists the locks",
	"FCALL":        "send the script with EVAL",
	"FLUSHALL":     "release locks with DEL",
	"FLUSHDB":      "release locks with DEL",
	"FUNCTION":     "send scripts with EVAL",
	"LATENCY":      "/metrics on the HTTP port reports command durations",
	"MONITOR":      "holdfast watch prints what happens to locks",
	"REPLICAOF":    "holdfast serve --join makes a server a node of a cluster",
	"SAVE":         "holdfast backup copies the locks of a server with a disk",
	"SENTINEL":     "give the client the address of this server, without Sentinel",
	"SHUTDOWN":     "send SIGTERM to stop this server",
	"SLOWLOG":      "/metrics on the HTTP port reports command durations",
	"SPUBLISH":     "channels have no shards here; use PUBLISH",
	"SSUBSCRIBE":   "channels have no shards here; use SUBSCRIBE",
	"SUNSUBSCRIBE": "channels have no shards here; use UNSUBSCRIBE",
}

// unknownCommand returns the error reply for an unsupported command. The reply starts with the
// wording that client libraries check for, and then suggests an alternative.
func unknownCommand(name string, args []string) errorReply {
	switch {
	case slices.Contains(strings.Fields(clusterCommands), name):
		return errorf("This instance has cluster support disabled: configure the client for a single server")
	case slices.Contains(strings.Fields(dataCommands), name):
		return redislua.Unsupportedf("unknown command '%s': "+redislua.OtherData, name)
	case name == "FLUSHDB" || name == "FLUSHALL":
		// phpredis turns ERR into false. Laravel ignores that result, and reports that it has
		// cleared the locks.
		return redislua.Unsupportedf("unknown command '%s': %s", name, alternatives[name])
	case alternatives[name] != "":
		return errorf("unknown command '%s': %s", name, alternatives[name])
	}
	var with strings.Builder
	for _, arg := range args[:min(len(args), 3)] {
		with.WriteString("'" + excerpt(arg) + "' ")
	}
	return errorf("unknown command '%s', with args beginning with: %s(Holdfast has the commands that locks need; "+
		"send others to Redis, with a second client)", excerpt(name), with.String())
}
