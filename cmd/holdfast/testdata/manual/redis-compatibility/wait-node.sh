cp "$SOURCE"/internal/redis/redisapi/testdata/node/package*.json . && npm ci --silent --ignore-scripts &&
redis-cli -p 6380 SET job:import other PX 1000 GET &&
node -e 'const redis = new (require("ioredis").Redis)("redis://localhost:6380");
	redis.call("LOCK", "the owner in Node", 30000, 60000, "job:import").then((versions) => {
		console.log(versions && "importing"); redis.quit(); });' | grep importing
