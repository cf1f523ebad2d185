export TZ=UTC
holdfast lock --uid ci-7 --exp 10m --note 'release 4.2' deploy/production
(
holdfast lock --uid ci-8 --exp 10m --note hotfix -w 10m deploy/production &
until curl localhost:3000/count | grep '"waiters":1'; do sleep 0.05; done
date +%FT%T.%3NZ >at
sleep 0.01
kill $!
until curl localhost:3000/count | grep '"waiters":0'; do sleep 0.05; done
) 2>/dev/null
holdfast force --reason 'ci-7 has crashed' deploy/production
