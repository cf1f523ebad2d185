mkdir go && cp "$SOURCE"/internal/test/goclients/go.sum go
sed "s|=> .*|=> $SOURCE|" "$SOURCE"/internal/test/goclients/go.mod >go/go.mod
sed "s|localhost:[0-9]*|localhost:6380|" "$SOURCE"/internal/test/goclients/wait/main.go >go/main.go
