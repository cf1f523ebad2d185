package storeapi

import "testing"

func TestOnlyKeysOfPlainRedisCommandsAreIrrevocable(t *testing.T) {
	for uid, want := range map[string]bool{
		"redis-client/10.0.3.7:51234/mmenjtnmrf5wb1":      false,
		"billing/redis-client/web/1/mmenjtnmrf5wb90z":     false,
		"redis-client/abcdefabcdefabcdefabcdefabcdef01":   true,
		"team/redis-client/abcdefabcdefabcdefabcdef01234": true,
		"redis-client/4711/MMENJTNMRF5WBABC":              true,
		"redis-client/":                                   true,
		"web-1/4711/mmenjtnmrf5wb1":                       true,
	} {
		if got := Revocable(uid); got != want {
			t.Errorf("Revocable(%q) = %v, want %v", uid, got, want)
		}
	}
}
