<?php
// A lock by hand with phpredis, as Laravel and many programs have it.
[, $host, $port] = $argv;
function connect() { global $host, $port; $r = new Redis(); $r->connect($host, (int) $port); return $r; }
function check($is, $what) { if (!$is) { fwrite(STDERR, "failed: $what\n"); exit(1); } }

$a = connect();
$b = connect();
$release = 'if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end';
$extend = 'if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("pexpire",KEYS[1],ARGV[2]) else return 0 end';
$mine = random_bytes(20);

check($a->set('php', $mine, ['NX', 'PX' => 5000]), 'taken');
check(!$b->set('php', random_bytes(20), ['NX', 'PX' => 5000]), 'refused');
check($a->get('php') === $mine, 'the value');
check($b->eval($extend, ['php', 'x', 60000], 1) === 0, 'extended by another one');
check($a->eval($extend, ['php', $mine, 60000], 1) === 1 && $a->pttl('php') > 50000, 'extended');
check($b->eval($release, ['php', 'x'], 1) === 0, 'released by another one');
check($a->evalSha(sha1($release), ['php', $mine], 1) === 1, 'released');
check($a->set('php', $mine, ['NX', 'PX' => 100]), 'taken again');
for ($i = 0; $i < 100 && $a->exists('php'); $i++) usleep(50000); // until it has expired
check($b->setnx('php', '1') && !$a->setnx('php', '1'), 'expired');
check($b->del('php') === 1, 'deleted');

// php-lock: its RedisMutex lasts for 1,000 years by default
check($a->set('php', 'x', ['NX', 'PX' => 31557600000000]), 'taken for ever');
check(!$b->set('php', 'y', ['NX', 'PX' => 31557600000000]), 'refused');
check($a->eval($release, ['php', 'x'], 1) === 1, 'released');

// Laravel: Cache::add
$add = "return redis.call('exists',KEYS[1])<1 and redis.call('setex',KEYS[1],ARGV[2],ARGV[1])";
$added = $a->eval($add, ['php', 'x', 10], 1);
check($added == true && $a->eval($add, ['php', 'x', 10], 1) === false, 'added once');
$a->del('php');

// A command that is missing must not look like a lock that is held.
try {
    $a->append('php', 'x');
    check(false, 'an exception for a missing command');
} catch (RedisException $e) {
    check(str_contains($e->getMessage(), 'Holdfast keeps locks'), $e->getMessage());
}
