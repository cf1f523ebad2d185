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
// CLOCK_AHEAD microseconds. It leaves the monotonic clock unchanged.
const clockSource = `
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static long long ahead(void) {
	static long long us;
	static int known;
	if (!known) {
		const char *text = getenv("CLOCK_AHEAD");
		us = text ? atoll(text) : 0;
		known = 1;
	}
	return us;
}

int clock_gettime(clockid_t clock, struct timespec *at) {
	int failed = syscall(SYS_clock_gettime, clock, at);
	if (!failed && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) {
		long long ns = at->tv_nsec + ahead() % 1000000 * 1000 + 1000000000;
		at->tv_sec += ahead() / 1000000 + ns / 1000000000 - 1;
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
