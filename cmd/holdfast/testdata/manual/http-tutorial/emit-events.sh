until curl localhost:3000/metrics | grep '^holdfast_event_streams 1'; do sleep 0.05; done
holdfast unlock --uid me $(holdfast lock --uid me --exp 1m door)
