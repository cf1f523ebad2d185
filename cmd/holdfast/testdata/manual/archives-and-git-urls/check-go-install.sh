holdfast version | grep -E "^holdfast v$release\+[0-9]{14}\.g[0-9a-f]{12} " &&
	take_a_lock "$HOME/go/bin/holdfast" && cd ../app && go build -o app &&
	{ holdfast serve --store memory 2>"$HOME/log" & } && until holdfast health 2>/dev/null; do sleep 0.05; done
./app | grep 'unlocked: <nil>' && kill $! && wait $! && forget
