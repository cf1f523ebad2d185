// A lock by hand with node-redis.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { createClient } from "redis";

const [host, port] = process.argv.slice(2);
const [a, b] = await Promise.all([port, process.argv.at(-1)].map((p) => createClient({ socket: { host, port: Number(p) } }).connect()));
const call = (client, script, ...args) => client.eval(script, { keys: ["node-redis"], arguments: args });
const release = `if redis.call("GET", KEYS[1]) == ARGV[1] then return redis.call("DEL", KEYS[1]) end return 0`;
const extend = `if redis.call("GET", KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call("PEXPIRE", KEYS[1], ARGV[2])`;

assert.equal(await a.set("node-redis", "me", { NX: true, PX: 5000 }), "OK");
assert.equal(await b.set("node-redis", "me", { NX: true, PX: 5000 }), null);
assert.equal(await call(b, extend, "you", "60000"), 0);
assert.equal(await call(a, extend, "me", "60000"), 1);
assert(await a.pTTL("node-redis") > 50000);
assert.equal(await call(b, release, "you"), 0);
assert.equal(await call(a, release, "me"), 1);
assert.equal(await a.set("node-redis", "me", { NX: true, PX: 100 }), "OK");
for (let i = 0; i < 100 && await a.exists("node-redis"); i++) await sleep(50); // until it has expired
assert.equal(await b.set("node-redis", "you", { NX: true, PX: 5000 }), "OK");
assert.equal(await b.del("node-redis"), 1);
a.destroy();
b.destroy();
