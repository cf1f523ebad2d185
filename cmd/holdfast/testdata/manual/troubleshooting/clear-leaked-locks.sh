# shellcheck shell=bash
# Leaked markers fill the table beside locks that must stay. The page's commands find and release
# only the markers. The test shortens the duration.
holdfast serve --store memory --max-holds 54 --redis-listen 127.0.0.1:6379 2>"$HOME/log" &
until holdfast health 2>/dev/null && redis-cli -p 6379 ping >/dev/null 2>&1; do sleep 0.05; done
holdfast run -k dedupe:job --done 1h -- true
holdfast lock dedupe:report/running --uid pause --exp 4h 2>/dev/null
holdfast lock dedupe:live --uid worker --exp 1h 2>/dev/null
redis-cli -p 6379 setnx other:1 1
seq -f 'SETNX dedupe:%g 1' 50 | redis-cli -p 6379
holdfast lock extra --uid late --exp 1h 2>/dev/null && echo 'the table is not full' >&2

printed() { grep -oP "\x60\K$1[^\x60]*" "$SOURCE/docs/troubleshooting.md" | sed 's/PREFIX/dedupe:/; s/-for 1d/-for 1ms/'; }
bash -c "$(printed 'holdfast ls \| cut')" | grep -q '^ *53 dedupe:$' || echo 'the page does not find the prefix' >&2
bash -c "$(printed 'holdfast ls --table PREFIX')" | grep -q '^dedupe:1 .* none ' || echo 'the TTL is not none' >&2
release=$(printed 'holdfast force --prefix PREFIX')
script -qec "$release" /dev/null <<<n && echo 'the command did not ask for confirmation' >&2
script -qec "$release" /dev/null <<<y || echo 'the release failed' >&2
left=$(holdfast ls | cut -f1 | xargs)
[ "$left" = 'dedupe:job/done dedupe:live dedupe:report/running other:1' ] || echo "these keys are left: $left" >&2
kill $! && wait $!
