curl localhost:3001/lock -d '{"uid":"me","keys":"a","exp":60000}' | grep version &&
	curl localhost:3002/check -d '{"keys":"a"}' | grep true
