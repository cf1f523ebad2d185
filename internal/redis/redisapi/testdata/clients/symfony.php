<?php
// Symfony's Lock component with RedisStore: exclusive, shared, promoted, refreshed, expired.
require 'Symfony/Component/Lock/autoload.php';

use Symfony\Component\Lock\Key;
use Symfony\Component\Lock\LockFactory;
use Symfony\Component\Lock\Store\RedisStore;

function expect(bool $right, string $what): void
{
    if (!$right) {
        fwrite(STDERR, "$what\n");
        exit(1);
    }
}

[, $host, $port] = $argv;
$connect = function ($port) use ($host) {
    $redis = new Redis();
    $redis->connect($host, (int) $port);
    return new LockFactory(new RedisStore($redis));
};
$name = 'symfony-' . bin2hex(random_bytes(4));
$a = $connect($port)->createLock($name, 30, false);
$b = $connect(end($argv))->createLock($name, 30, false);

expect($a->acquire(), 'a free lock was refused');
expect(!$b->acquire(), 'two owners have an exclusive lock');
expect(!$b->acquireRead(), 'a reader has an exclusive lock');
expect($a->isAcquired() && !$b->isAcquired(), 'the wrong owner has the lock');
$a->refresh(60);
expect($a->getRemainingLifetime() > 50, 'the lock was not extended');
$a->release();

expect($b->acquireRead(), 'a released lock was refused');
expect($a->acquireRead(), 'a second reader was refused');
expect(!$a->acquire(), 'a reader became the writer beside another reader');
$b->release();
expect($a->acquire(), 'the only reader was not promoted');
expect(!$b->acquireRead(), 'a reader has a promoted lock');
$a->release();

$short = $connect($port)->createLock($name, 0.2, false);
expect($short->acquire(), 'a released lock was refused');
for ($i = 0; $i < 100 && !$b->acquire(); $i++) usleep(50_000); // until it has expired
expect($b->isAcquired(), 'an expired lock was refused');
$b->release();
