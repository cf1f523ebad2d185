mkdir go && cp "$SOURCE"/internal/test/goclients/go.sum go &&
sed "s|=> .*|=> $SOURCE|" "$SOURCE"/internal/test/goclients/go.mod >go/go.mod &&
sed "s|localhost:[0-9]*|localhost:6380|" "$SOURCE"/internal/test/goclients/wait/main.go >go/main.go &&
go build -C go -o wait . &&
redis-cli -p 6380 SET job:import other PX 1000 GET &&
go/wait | grep importing
