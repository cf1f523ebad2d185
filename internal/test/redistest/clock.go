//go:build unix

package redistest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"
)

// clockSource is the C source of an LD_PRELOAD library that shifts the wall clock of a process by
// CLOCK_AHEAD microseconds. If the symbolic link CLOCK_LINK exists, its target replaces that number,
// and can change while the process runs. The library leaves the monotonic clock unchanged.
const clockSource = `
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static long long ahead(void) {
	static long long us;
	static const char *link;
	static int known;
	char target[32] = "";
	if (!known) {
		const char *text = getenv("CLOCK_AHEAD");
		us = text ? atoll(text) : 0;
		link = getenv("CLOCK_LINK");
		known = 1;
	}
	if (link && readlink(link, target, sizeof target - 1) > 0) return atoll(target);
	return us;
}

int clock_gettime(clockid_t clock, struct timespec *at) {
	int failed = syscall(SYS_clock_gettime, clock, at);
	if (!failed && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) {
		long long us = ahead();
		long long ns = at->tv_nsec + us % 1000000 * 1000 + 1000000000;
		at->tv_sec += us / 1000000 + ns / 1000000000 - 1;
		at->tv_nsec = ns % 1000000000;
	}
	return failed;
}

int gettimeofday(struct timeval *at, void *zone) {
	struct timespec now;
	(void)zone;
	clock_gettime(CLOCK_REALTIME, &now);
	at->tv_sec = now.tv_sec;
	at->tv_usec = now.tv_nsec / 1000;
	return 0;
}

time_t time(time_t *at) {
	struct timespec now;
	clock_gettime(CLOCK_REALTIME, &now);
	if (at) *at = now.tv_sec;
	return now.tv_sec;
}
`

// ClockLibrary compiles the library for [ClockEnv] into dir, and returns its path.
func ClockLibrary(dir string) (string, error) {
	source, library := filepath.Join(dir, "clock.c"), filepath.Join(dir, "clock.so")
	if err := os.WriteFile(source, []byte(clockSource), 0o600); err != nil {
		return "", err
	}
	out, err := exec.Command("gcc", "-shared", "-fPIC", "-O1", "-o", library, source).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("another clock for Redis needs gcc: %w: %s; install it with: apt-get install gcc libc6-dev", err, out)
	}
	return library, nil
}

// ClockEnv returns the environment variables that shift a process's wall clock by offset, which may
// be negative.
func ClockEnv(library string, offset time.Duration) []string {
	return []string{"LD_PRELOAD=" + library, "CLOCK_AHEAD=" + strconv.FormatInt(offset.Microseconds(), 10)}
}

// SetClock shifts the server's wall clock by offset. It must be called before Start.
func (s *Server) SetClock(offset time.Duration) {
	s.t.Helper()
	library, err := ClockLibrary(s.dir)
	if err != nil {
		s.t.Fatal(err)
	}
	s.env = ClockEnv(library, offset)
}

// AdjustableClock returns a function that sets the offset of the server's wall clock, even while
// the server is running. AdjustableClock must be called before Start.
func (s *Server) AdjustableClock() (setOffset func(time.Duration)) {
	s.t.Helper()
	link := filepath.Join(s.dir, "clock-offset")
	s.SetClock(0)
	s.env = append(s.env, "CLOCK_LINK="+link)
	setOffset = func(offset time.Duration) {
		s.t.Helper()
		if err := os.Symlink(strconv.FormatInt(offset.Microseconds(), 10), link+".new"); err != nil {
			s.t.Fatal(err)
		}
		if err := os.Rename(link+".new", link); err != nil {
			s.t.Fatal(err)
		}
	}
	setOffset(0)
	return setOffset
}
