package main

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"holdfast/cmd/holdfast/internal/serve"
	"holdfast/internal/test/needs"
)

// dpkg asks about a configuration file that the user and the release have changed, and fails without a terminal.
func TestDebianPackageIsUpgradedWithoutATerminal(t *testing.T) {
	needs.Long(t) // and not parallel, because it compiles nfpm
	needs.Program(t, "dpkg", "dpkg-deb")
	dir := t.TempDir()
	cmd := exec.Command("sh", "-eu", "-c", `
tar -C "$SOURCE" -c --exclude-vcs --exclude=node_modules --exclude=bin --exclude=dist . | tar -x
mkdir bin && cp "$(command -v holdfast)" bin
sh script/packages.sh v1.1.0 '' "$ARCH"
mkdir -p root/var/lib/dpkg/updates root/var/lib/dpkg/info
touch root/var/lib/dpkg/status
upgrade() {
	dpkg --root="$PWD/root" --log=/dev/null --force-not-root --force-script-chrootless --install "$1" </dev/null
	dpkg-query --admindir=root/var/lib/dpkg --show --showformat '${Status} ${Version}\n' holdfast
}

# Earlier packages had the settings as a configuration file.
mkdir -p earlier/DEBIAN earlier/etc
printf 'Package: holdfast\nVersion: 1.0.0\nArchitecture: all\nMaintainer: test\nDescription: test\n' >earlier/DEBIAN/control
echo /etc/holdfast.env >earlier/DEBIAN/conffiles
echo '#PORT=3000' >earlier/etc/holdfast.env
dpkg-deb --root-owner-group --build earlier earlier.deb
upgrade earlier.deb
echo 'PORT=3100' >root/etc/holdfast.env
upgrade dist/holdfast_1.1.0*.deb
cat root/etc/holdfast.env

# The next release has one more setting.
dpkg-deb --raw-extract dist/holdfast_1.1.0*.deb next
echo '#ANOTHER=1' >>next/usr/share/holdfast/holdfast.env
sed -i 's/^Version: .*/Version: 1.2.0/' next/DEBIAN/control
dpkg-deb --root-owner-group -Zgzip -z1 --build next next.deb
upgrade next.deb
cat root/etc/holdfast.env

dpkg --root="$PWD/root" --log=/dev/null --force-not-root --force-script-chrootless --purge holdfast
[ ! -e root/etc/holdfast.env ]
upgrade next.deb
grep -c '^#ANOTHER=1$' root/etc/holdfast.env
ls root/usr/share/holdfast
`)
	source, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "SOURCE="+source, "ARCH="+runtime.GOARCH)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, want := range []string{
		"install ok installed 1.0.0\n", "install ok installed 1.1.0\nPORT=3100\n", "install ok installed 1.2.0\nPORT=3100\n", "install ok installed 1.2.0\n1\nalerts.yml\ngrafana.json\nholdfast.env\n",
	} {
		if !strings.Contains(string(out), want) {
			t.Errorf("got no %q:\n%s", want, out)
		}
	}
}

// Each is an upgrade of the one before.
func TestVersionsOfPackagesGrow(t *testing.T) {
	t.Parallel()
	needs.Program(t, "git", "git")
	needs.Program(t, "dpkg", "dpkg")
	cmd := exec.Command("sh", "-eu", "-c", `
commit() { git -c user.name=test -c user.email=test@localhost commit -q --allow-empty -m test; }
later() {
	version=$(sh "$SCRIPT" "$1")
	dpkg --compare-versions "$earlier" lt "$version" || echo "$version is not later than $earlier"
	earlier=$version
}
git init -q .
echo 1.0.0 >VERSION
earlier=0.0.0+ad794952 # as in builds before 1.0
commit; later ffffff0
commit; later 0000001
later 0000001-dirty
commit; later 0000000
later v1.2.0
later v1.2.0-9-gfffffff
later v1.2.0-10-g0000000
later v1.2.1
later v1.9.5
later v1.10.0
git clone -q --depth 1 "file://$PWD" shallow && cp VERSION shallow && cd shallow
! sh "$SCRIPT" 0000000 2>&1
`)
	script, err := filepath.Abs("../../script/package-version.sh")
	if err != nil {
		t.Fatal(err)
	}
	cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), "SCRIPT="+script)
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.HasPrefix(string(out), "this clone does not have all commits") {
		t.Errorf("got %v\n%s\nwant only the refusal of the shallow clone", err, out)
	}
}

func TestInstalledFilesAreForAllUsers(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	out, err := exec.Command("sh", "-c", `umask 077 && sh ../../script/install.sh "$0" /usr/local "$1"`, needs.Program(t, "holdfast", "holdfast"), root).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	err = filepath.WalkDir(filepath.Join(root, "usr"), func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if info, err := entry.Info(); err != nil || info.Mode()&0o044 != 0o044 {
			t.Errorf("%s: got the mode %v, %v, want one with which all users can read it", path, info.Mode(), err)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

func TestVersionsOfAlpinePackages(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	script, err := filepath.Abs("../../script/package-version.sh")
	if err != nil {
		t.Fatal(err)
	}
	source := t.TempDir()
	if err := os.WriteFile(filepath.Join(source, "VERSION"), []byte("1.0.0\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for given, want := range map[string]string{
		"v1.2.0":                     "1.2.0",
		"v1.2.0-3-gabcdef0":          "1.2.0_p3",
		"v1.0.0-rc1":                 "1.0.0_rc1",
		"v1.0.0-rc1-5-gabcdef0":      "1.0.0_rc1_p5",
		"v1.0.0-beta.2-5-gabcdef0":   "1.0.0_beta2_p5",
		"v1.0.0-rc1-5-gabcdef-dirty": "1.0.0_rc1_p5",
	} {
		cmd := exec.Command("sh", script, given, "apk")
		cmd.Dir = source
		out, err := cmd.Output()
		if got := strings.TrimSpace(string(out)); err != nil || got != want {
			t.Errorf("%s: got %s, %v, want %s", given, got, err, want)
		}
	}
}

// after-install.sh makes the user, restarts the service if it runs, and keeps the settings to root.
func TestPackageMakesTheUserAndRestartsTheService(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	const systemd, openRC = "/run/systemd/system", "/sbin/openrc-run"
	const useradd = "useradd --system --user-group --no-create-home --home-dir /var/lib/holdfast --shell /usr/sbin/nologin holdfast\n"
	for _, test := range []struct{ name, system, without, passwd, want string }{
		{"the first installation", systemd, "is-active", "",
			"systemctl is-active --quiet holdfast.service\n" + useradd + "systemctl daemon-reload\nsystemctl try-restart holdfast.service\n"},
		{"an upgrade", systemd, "", "holdfast:x:999:999::/:/bin/false", "systemctl daemon-reload\nsystemctl try-restart holdfast.service\n"},
		{"an upgrade while a temporary user has the name", systemd, "", "holdfaster:x:1:1::/:/bin/sh",
			"systemctl is-active --quiet holdfast.service\nsystemctl stop holdfast.service\n" + useradd +
				"systemctl daemon-reload\nsystemctl start holdfast.service\n"},
		{"Alpine", openRC, "useradd", "", "addgroup -S holdfast\nadduser -S -D -H -h /var/lib/holdfast -s /sbin/nologin -G holdfast holdfast\n" +
			"rc-service --ifstarted holdfast restart\n"},
	} {
		t.Run(test.name, func(t *testing.T) {
			root := t.TempDir()
			cmd := exec.Command("sh", "-eu", "-c", `
mkdir -p "$ROOT/bin" "$ROOT/etc" "$ROOT/usr/share/holdfast" "$ROOT$SYSTEM"
touch "$ROOT/usr/share/holdfast/holdfast.env"
echo "$PASSWD" >"$ROOT/etc/passwd"
for command in systemctl useradd addgroup adduser rc-service; do
	[ $command = "$WITHOUT" ] || printf '#!/bin/sh\necho %s "$@"\n[ "$1" != "$WITHOUT" ]\n' $command >"$ROOT/bin/$command"
done
printf '#!/bin/sh\nexit 1\n' >"$ROOT/bin/id"
chmod +x "$ROOT"/bin/*
for command in sh grep install; do
	ln -s "$(command -v $command)" "$ROOT/bin/$command"
done
sed -e 's|$root/|$ROOT/|g' -e 's| /run/systemd| $ROOT&|' -e 's| /sbin/openrc-run| $ROOT&|' -e 's| /etc/passwd| $ROOT&|' -e 's|$ROOT |$ROOT|' \
	../../deploy/packages/after-install.sh | PATH=$ROOT/bin sh
stat -c %a "$ROOT/etc/holdfast.env"
`)
			cmd.Env = append(os.Environ(), "ROOT="+root, "SYSTEM="+test.system, "PASSWD="+test.passwd, "WITHOUT="+test.without)
			if out, err := cmd.CombinedOutput(); err != nil || string(out) != test.want+"600\n" {
				t.Errorf("got %v\n%s\nwant\n%s", err, out, test.want)
			}
		})
	}
}

// The service for Alpine reads its settings as that for systemd does.
func TestOpenRCService(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	file := filepath.Join(t.TempDir(), "holdfast.env")
	if err := os.WriteFile(file, []byte("# The port\nPORT=3100\n\nLOG_LEVEL=\"debug\"\nREDIS_URL='redis://:a $b`c`@localhost'"), 0o600); err != nil {
		t.Fatal(err)
	}
	service := strings.ReplaceAll(deployFile(t, "holdfast.openrc"), "/etc/holdfast.env", file)
	cmd := exec.Command("sh", "-eu", "-c", service+`
checkpath() { :; }
chown() { :; }
start_pre
printf '%s\n' "$command $command_args" "$retry"
env
`)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	environment := map[string]string{}
	for _, line := range lines[2:] {
		if name, value, _ := strings.Cut(line, "="); name != "PATH" && name != "PWD" && name != "_" && name != "OLDPWD" && name != "SHLVL" {
			environment[name] = value
		}
	}
	server := parseCommand(t, strings.Fields(lines[0])[1:], environment).Serve
	if server.Port != 3100 || server.DataDir != "/var/lib/holdfast" || server.RedisURL != "redis://:a $b`c`@localhost" {
		t.Errorf("got the settings %+v", server)
	}
	_, seconds, _ := strings.Cut(lines[1], "TERM/")
	if within, err := time.ParseDuration(strings.Split(seconds, "/")[0] + "s"); err != nil || within <= serve.StopTimeout {
		t.Errorf("the service is killed after %v, %v; want more than %v", within, err, serve.StopTimeout)
	}
}
