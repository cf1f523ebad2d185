export TZ=UTC
stty cols 116 <&2
holdfast lock --uid deploy-5c8d7b9f4-x2k4q/88/MMENJTNMRF5WBYLTDO4R6LEJSR --exp 10m --note 'release 4.2' deploy/production
(
holdfast lock --uid deploy-5c8d7b9f4-p9z7w/91/QK3VZ6TDHW2XAYB7NCE4GJ5LUP --exp 10m --note hotfix -w 10m deploy/production &
until curl localhost:3000/count | grep '"waiters":1'; do sleep 0.05; done
date +%FT%T.%3NZ >at
sleep 0.01
kill $!
until curl localhost:3000/count | grep '"waiters":0'; do sleep 0.05; done
) 2>/dev/null
holdfast force --reason 'pod evicted' deploy/production
