redis-cli -p 6380 SET job:import other NX PX 1000
php -r '$r = new Redis(); $r->connect(...explode(":", "localhost:6380"));
	echo $r->rawCommand("LOCK", "the owner in PHP", 30000, 50000, "job:import") ? "importing" : "late", "\n";' | grep importing
