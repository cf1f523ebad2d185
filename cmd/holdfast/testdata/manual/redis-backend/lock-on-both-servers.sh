curl localhost:3004/lock -d '{"uid":"me","keys":["a","b"],"exp":60000}' | grep tokens &&
	curl localhost:3005/lock -d '{"uid":"me","keys":"c","exp":60000}' | grep 'may hold and wait for at most 2 keys'
