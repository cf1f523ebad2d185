holdfast restore saved.backup --data-dir saved 2>&1
holdfast serve -p 3006 --node-id c --peer-addr localhost:7006 --data-dir saved >saved.log 2>&1 &
servers=$!
holdfast check --server http://localhost:3006 --patience 30s kept
