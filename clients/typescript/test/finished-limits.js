// Finishes ten thousand locks with time limits, and prints what they have left behind. It needs --expose-gc and a server's URL.
import { once } from "node:events";
import { setTimeout as pause } from "node:timers/promises";
import { Holdfast } from "holdfast-client";

const holdfast = new Holdfast(process.argv[2]);
const { signal } = new AbortController(); // outlives the locks, as a program's shutdown signal does
const options = { exp: 600_000, timeLimit: 86_400_000, signal };
const callers = 50;

/** The ways to finish a lock. Each returns the lock's signal. */
const ways = [
  (key) => holdfast.withLock(key, options, (signal) => signal),
  async (key) => {
    const hold = await holdfast.hold(key, options);
    await hold.unlock();
    return hold.signal;
  },
  (key) => {
    const overrun = async (signal) => {
      if (!signal.aborted) await once(signal, "abort");
      throw signal;
    };
    return holdfast.withLock(key, { ...options, timeLimit: 1 }, overrun).catch((error) => error.cause);
  },
];

/** Finishes `count` locks, and returns weak references to the signals of the first ones. */
async function finishLocks(count) {
  const sample = [];
  const call = async (_, caller) => {
    for (let turn = 0; turn < count / callers; turn++) {
      const finished = await ways[turn % ways.length](`key/${caller}`);
      if (turn < ways.length) sample.push(new WeakRef(finished));
    }
  };
  await Promise.all(Array.from({ length: callers }, call));
  return sample;
}

async function heapSize() {
  await pause(0); // A WeakRef keeps its target until the end of the current task.
  globalThis.gc();
  return process.memoryUsage().heapUsed;
}

await finishLocks(3_000); // The compiled code is part of the heap.
const before = await heapSize();
const sample = await finishLocks(10_000);
holdfast.close();
const growth = (await heapSize()) - before;
const timers = process.getActiveResourcesInfo().filter((type) => type === "Timeout").length;
const report = JSON.stringify({ timers, signals: sample.filter((reference) => reference.deref()).length, growth });
process.stdout.write(report, () => process.exit()); // A timer that is left would keep the process running.
