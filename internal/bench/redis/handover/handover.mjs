// Measures how soon the next owner of a lock starts, as main.go does:
//
//	node handover.mjs WAITERS TURNS HOLD SPREAD holdfast URL
//	node handover.mjs WAITERS TURNS HOLD SPREAD redlock HOST:PORT
//
// The locks are those of holdfast-client, and of node-redlock with its defaults, except that it does not give up.
import { writeSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

const [waiters, turns, hold, spread] = process.argv.slice(2, 6).map(Number);
const [name, address] = process.argv.slice(6);
const key = `handover/${process.pid}`; // the last owner does not unlock, so each process has another one

const clients = {
  async holdfast() {
    const { Holdfast } = await import("holdfast-client");
    const holdfast = new Holdfast(address);
    return async () => {
      const hold = await holdfast.hold(key);
      return () => hold.unlock();
    };
  },
  async redlock() {
    const { Redis } = await import("ioredis");
    const { default: Redlock } = await import("redlock");
    const [host, port] = address.split(":");
    const redlock = new Redlock([new Redis({ host, port })], { retryCount: -1 });
    return async () => {
      const lock = await redlock.acquire([key], 30_000);
      return () => lock.release();
    };
  },
};

const lock = await clients[name]();
let left = turns;
let begin = () => {}; // tells the last owner that the next turn has begun

async function take(owner) {
  for (;;) {
    const unlock = await lock();
    const started = process.hrtime.bigint();
    begin();
    const next = new Promise((resolve) => (begin = resolve));
    await sleep(hold);
    writeSync(1, `${owner} ${started} ${process.hrtime.bigint()}\n`);
    if (--left === 0) process.exit(); // the other owners still wait
    await unlock();
    await next;
    await sleep(Math.random() * spread);
  }
}

for (let owner = 0; owner <= waiters; owner++) void take(owner);
