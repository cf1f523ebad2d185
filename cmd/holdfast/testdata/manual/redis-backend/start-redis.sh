redis-server --port 6379 --bind 127.0.0.1 --save '' &
until redis-cli -p 6379 ping 2>&1; do sleep 0.05; done
