// Two tasks use redis-semaphore on one connection. The server fails the release of "exports" with
// UNKNOWN, and the renewal of "imports" arrives behind that release. The library does not catch a
// failed renewal, so this program exits with an error unless the renewal succeeds.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { MultiSemaphore, Semaphore } from "redis-semaphore";

const [host, port] = process.argv.slice(2);
const client = new Redis({ host, port: Number(port) });
const lockTimeout = 600_000;
const exporting = new Semaphore(client, "exports", 2, { lockTimeout });
const importing = new Semaphore(client, "imports", 2, { lockTimeout, refreshInterval: 100 });

async function until(condition) {
  while (!(await condition())) await sleep(5);
}

// Waits for a renewal, which stores the current time as the permit's score.
async function nextRenewal() {
  const score = () => client.zscore("semaphore:imports", importing.identifier);
  const before = await score();
  await until(async () => (await score()) !== before);
}

await exporting.acquire();
await importing.acquire();
await nextRenewal(); // the server now has the renewal's script
await until(() => client.commandQueue.length === 0);

// During an outage, commands pile up behind one that waits for the store. Corking the socket has the
// same effect without depending on timing.
client.stream.cork();
const release = exporting.release();
await until(() => client.commandQueue.length === 2);
client.stream.uncork();

await assert.rejects(release, /UNKNOWN/);
await nextRenewal();
assert(importing.isAcquired, "the permit was lost, want it renewed");
await importing.release();

// Both of the library's renewal scripts also run behind a failed data write. With acquiredExternally,
// tryAcquire sends one renewal.
const options = { lockTimeout, refreshInterval: 0, identifier: "me" };
for (const create of [
  (more) => new Semaphore(client, "single", 2, { ...options, ...more }),
  (more) => new MultiSemaphore(client, "multi", 4, 2, { ...options, ...more }),
]) {
  const renew = () => create({ acquiredExternally: true }).tryAcquire();
  await create().acquire();
  await renew(); // the server now has the script
  client.stream.cork();
  const write = client.zadd("semaphore:exports", 1, "data");
  const renewal = renew();
  await until(() => client.commandQueue.length === 2);
  client.stream.uncork();
  await assert.rejects(write, /UNKNOWN/);
  assert(await renewal, "the permit was lost behind a failed write, want it renewed");
}
client.disconnect();
