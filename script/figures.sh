#!/bin/sh
# Prints a table of Go benchmark results in the given units. Repeated runs are reduced to their
# median.
#
#	go test -run '^$' -bench Pairs -count 4 ./internal/http/api | script/figures.sh ratio pairs/s
#
# If a benchmark failed, or no result has one of the units, it prints its input and fails.
set -eu

awk -v units="$*" '
	{ all = all $0 "\n" }
	/^--- FAIL|^FAIL/ { failed = 1 }
	/^Benchmark/ {
		name = substr($1, 10)
		sub(/-[0-9]+$/, "", name) # strip the GOMAXPROCS suffix
		if (!(name in seen)) { seen[name]; names[++count] = name }
	}
	# Other output may appear between the name and the results.
	/ ns\/op/ {
		for (first = 2; $(first + 1) != "ns/op"; first++);
		for (i = first; i < NF; i += 2) runs[name, $(i + 1), ++times[name, $(i + 1)]] = $i
	}
	function median(name, unit,   n, i, j, v, sorted) {
		n = times[name, unit]
		for (i = 1; i <= n; i++) {
			v = runs[name, unit, i] + 0
			for (j = i; j > 1 && sorted[j - 1] > v; j--) sorted[j] = sorted[j - 1]
			sorted[j] = v
		}
		return (sorted[int((n + 1) / 2)] + sorted[int(n / 2) + 1]) / 2
	}
	function short(v) { return sprintf(v < 10 ? "%.2f" : v < 100 ? "%.1f" : "%.0f", v) }
	END {
		n = split(units, unit, " ")
		width = 10
		for (i = 1; i <= count; i++) if (length(names[i]) > width) width = length(names[i])
		head = sprintf("%-" width "s", "benchmark")
		for (j = 1; j <= n; j++) head = head sprintf("  %*s", wide(unit[j]), unit[j])
		for (i = 1; i <= count; i++) {
			line = sprintf("%-" width "s", names[i])
			for (j = 1; j <= n; j++) {
				had = (names[i], unit[j]) in times
				line = line sprintf("  %*s", wide(unit[j]), had ? short(median(names[i], unit[j])) : "-")
				any = any || had
			}
			lines = lines line "\n"
		}
		if (failed || !any) { printf "%s", all; exit 1 }
		printf "%s\n%s", head, lines
	}
	function wide(unit) { return length(unit) > 9 ? length(unit) : 9 }
'
