// The Node.js worker of TestMigrationFromRedis, which describes its interface. The imported files are
// the examples of the guide.
import console from "node:console";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { newLocks, oldLocks, withLock } from "./locks.mjs";
import { withBothLocks } from "./both.mjs";
import * as native from "./both-native.mjs";

const name = "counter-lock";
const ttl = 10_000;
const pause = 20;
const data = new Redis(process.env.REDIS_URL);

/** Loses updates unless the callers exclude each other. */
async function increment() {
  const value = Number(await data.get("counter"));
  await sleep(pause);
  await data.multi().set("counter", value + 1).incr("increments").exec();
  process.stdout.write(".");
}

const step = {
  redis: () => withLock(oldLocks, name, ttl, increment),
  both: () => withBothLocks(name, ttl, increment),
  holdfast: () => withLock(newLocks, name, ttl, increment),
  "both-native": () => native.withBothLocks(name, ttl, increment),
  "holdfast-native": () => native.holdfast.withLock(name, increment),
}[process.argv[2]];

let running = true;
process.stdin.on("end", () => (running = false)).resume();
while (running) {
  // node-redlock gives up after a number of tries, even if the lock is merely busy.
  await step().catch((error) => console.error(String(error)));
  await sleep(3 * pause);
}
process.exit();
