# shellcheck shell=bash
# Runs each benchmark in the table "Other benchmarks" once. A name that matches nothing fails.
run_listed() {
	local rows name package short output
	# shellcheck disable=SC2016 # the backquotes are Markdown
	rows=$(sed -n 's/^| `\([A-Za-z]*\)` | `\([a-z/]*\)` |.*/\1 \2/p' internal/bench/README.md)
	while read -r name package; do
		case $name in
		ThreeNodes | OneStep | Stream | Frames) short=false ;; # -short would skip them
		*) short=true ;;
		esac
		if ! output=$(go test -C "$package" -run '^$' -bench "^Benchmark$name\$" -short="$short" -benchtime 1x |
			script/figures.sh ns/op); then
			echo "Benchmark$name in $package: $output" >&2
			return 1
		fi
	done <<<"$rows"
}
run_listed
