// Locks and unlocks keys in a loop, using either Holdfast's client or redlock with ioredis:
//
//	pairs.mjs CLIENT MODULES ADDRESS CALLERS SECONDS
//
// CLIENT is holdfast, redlock or redlock-pipelined, which enables auto-pipelining in ioredis. MODULES is the directory that
// contains node_modules. Each caller has its own key. The program prints the pairs per second and the CPU time per pair in µs.
import { createRequire } from "node:module";

const [client, modules, address, callers, seconds] = process.argv.slice(2);
const load = createRequire(`${modules}/`);

function redlock(enableAutoPipelining) {
  const { Redis } = load("ioredis");
  const { default: Redlock } = load("redlock");
  const [host, port] = address.split(":");
  const locks = new Redlock([new Redis({ host, port, enableAutoPipelining })], { retryCount: 0 });
  return async (key) => (await locks.acquire([key], 30_000)).release();
}

const clients = {
  holdfast() {
    const { Holdfast } = load("holdfast-client");
    const locks = new Holdfast(address);
    return async (key) => locks.unlock(await locks.lock(key, { exp: 30_000 }));
  },
  redlock: () => redlock(false),
  "redlock-pipelined": () => redlock(true),
};
const pair = clients[client]();

/** Runs the callers while `more` returns true for the number of pairs and the ms so far. */
async function run(more) {
  let pairs = 0;
  const used = process.cpuUsage();
  const began = performance.now();
  const caller = async (_, i) => {
    for (; more(pairs, performance.now() - began); pairs++) await pair(`orders/${i}`);
  };
  await Promise.all(Array.from({ length: Number(callers) }, caller));
  const took = performance.now() - began;
  const { user, system } = process.cpuUsage(used);
  return `${Math.round((pairs * 1000) / took)} ${Math.round((user + system) / pairs)}`;
}

// V8 optimizes the code only after thousands of calls. Until then, a pair takes up to three times as long.
const part = Math.min(1, seconds); // a short measurement has a short warm-up
await run((pairs, took) => pairs < 8_000 * part || took < 2_000 * part);
console.log(await run((_, took) => took < 1000 * seconds));
process.exit();
