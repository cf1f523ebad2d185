// redlock over ioredis, with one key and with several.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { default as Redlock } from "redlock";

const [host, port] = process.argv.slice(2);
const [a, b] = [port, process.argv.at(-1)].map((p) => new Redis({ host, port: Number(p) }));
const [mine, other] = [a, b].map((client) => new Redlock([client], { retryCount: 0 }));
const patient = new Redlock([a]); // a lock may end a little late

for (const keys of [["node"], ["node", "js", "ts"]]) {
  let lock = await mine.acquire(keys, 5000);
  await assert.rejects(other.acquire(keys.slice(-1), 5000));
  lock = await lock.extend(60000);
  assert(await a.pttl(keys[0]) > 50000);
  await lock.release();
  lock = await other.acquire(keys, 5000);
  await assert.rejects(mine.acquire(keys, 5000));
  await lock.release();
  const expiring = await other.acquire(keys, 300);
  await sleep(500);
  await assert.rejects(expiring.extend(5000));
  lock = await patient.acquire(keys, 5000);
  await lock.release();
  assert.equal(await b.exists(...keys), 0);
}

// All commands of a process share a connection.
const taken = await Promise.all(Array.from({ length: 100 }, (_, i) => a.set(`node:${i % 50}`, i, "PX", 5000, "NX")));
assert.equal(taken.filter((answer) => answer === "OK").length, 50);
assert.equal(await a.del(...Array.from({ length: 50 }, (_, i) => `node:${i}`)), 50);
a.disconnect();
b.disconnect();
