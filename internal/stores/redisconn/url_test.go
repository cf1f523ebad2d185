package redisconn

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redis/rueidis"

	"holdfast/internal/access/secret"
)

func TestURLs(t *testing.T) {
	for url, want := range map[string]string{
		"redis://localhost":           "[localhost:6379] user= password= db=0 tls=false",
		"redis://h:7":                 "[h:7] user= password= db=0 tls=false",
		"redis://[::1]:7/3":           "[[::1]:7] user= password= db=3 tls=false",
		"redis://:p%40w@h":            "[h:6379] user= password=p@w db=0 tls=false",
		"rediss://me:pw@h:7/2":        "[h:7] user=me password=pw db=2 tls=true",
		"redis+sentinel://a,b:7/main": "[a:26379 b:7] user= password= db=0 tls=false main=main",
		"redis+sentinel://u:p@a/main/4?sentinel_password=s":   "[a:26379] user=u password=p db=4 tls=false main=main sentinel=s",
		"rediss+cluster://:p@a:1,b:2,c:3":                     "[a:1 b:2 c:3] user= password=p db=0 tls=true",
		"redis+cluster://a:1, b:2 ,c":                         "[a:1 b:2 c:6379] user= password= db=0 tls=false",
		"http://h":                                            `error: begins with "http"`,
		"h:6379":                                              "error: does not begin with",
		"redis://a,b":                                         "error: several hosts",
		"redis://h/x":                                         "error: not a number",
		"redis://h/1/2":                                       "error: too many segments",
		"redis://h:x":                                         "error: port",
		"redis+sentinel://a":                                  "error: missing the name",
		"redis+cluster://a/1":                                 "error: only database 0",
		"redis://h?timeout=3":                                 `error: unknown setting: "timeout"`,
		"redis://user:sec%ret@h":                              "error: special characters",
		"redis://user:sec/ret@h":                              "error: special characters",
		"redis://user:1/sec@h":                                "error: special characters",
		"redis://user:1?sec@h":                                "error: special characters",
		"redis://user:p@1/sec@h":                              "error: special characters",
		"redis+sentinel://u:1/sec?ret@h/main":                 "error: special characters",
		"redis://u:p@h?password_file=f":                       "error: both a password and a password_file",
		"redis+sentinel://h/main?password_file=f":             `error: unknown setting: "password_file"`,
		"redis://:secret":                                     "error: invalid port",
		"redis://h:6379:secret":                               "error: cannot be read",
		"redis://h/secret":                                    "error: not a number",
		"redis://h/0/secret":                                  "error: too many segments",
		"secret@redis://h":                                    "error: begins with",
		"redis+cluster://h:6379,password=secret":              "error: a setting among its hosts",
		"redis+sentinel://h/main?sentinel_password=a&secret1": "error: unknown setting",
		"rediss://h?cert=c&key=-----BEGIN PRIVATE KEY-----secret": "error: cacert, cert and key",
		"rediss://h?cacert=-----BEGIN PRIVATE KEY-----secret":     "error: the content of a file",
		"rediss://h?skip_verify=perhaps":                          "error: true or false",
	} {
		option, err := parseURL(url)
		got := fmt.Sprintf("%v user=%s password=%s db=%d tls=%v", option.InitAddress, option.Username, option.Password, option.SelectDB, option.TLSConfig != nil)
		if option.Sentinel.MasterSet != "" {
			got += " main=" + option.Sentinel.MasterSet
		}
		if option.Sentinel.Password != "" {
			got += " sentinel=" + option.Sentinel.Password
		}
		if part, fails := strings.CutPrefix(want, "error: "); fails {
			if err == nil || !strings.Contains(err.Error(), part) || strings.Contains(strings.ReplaceAll(err.Error(), secret.ErrNotFileName.Error(), ""), "sec") {
				t.Errorf("%s: %v; want an error with %q", url, err, part)
			}
		} else if err != nil || got != want {
			t.Errorf("%s:\n got %s, %v\nwant %s", url, got, err, want)
		}
	}
}

func TestErrorOfPasswordFileOmitsItsName(t *testing.T) {
	_, err := credentialsFrom("", "hunter2")(rueidis.AuthCredentialsContext{})
	if err == nil || !strings.Contains(err.Error(), "password_file") || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("got %v, want an error about password_file without its value", err)
	}
}
