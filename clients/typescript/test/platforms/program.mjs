// What a program does with the client, on each platform: locks that exclude each other, one that is given up, and a job.
import { Holdfast } from "holdfast-client";

const holdfast = new Holdfast(process.argv[2]);
let [inside, most] = [0, 0];
const works = Array.from({ length: 5 }, () =>
  holdfast.withLock("work", {}, async (signal) => {
    most = Math.max(most, ++inside);
    await new Promise((resolve) => setTimeout(resolve, 5));
    inside--;
    return signal.aborted;
  }),
);
console.log((await Promise.all(works)).includes(true), most);

const hold = await holdfast.hold("work", { exp: 3_000 });
const stop = new AbortController();
const waiting = holdfast.hold("work", { signal: stop.signal }).catch((error) => error.name);
setTimeout(() => stop.abort(), 3_100); // the hold is extended until then
console.log(await waiting, hold.held());
await hold.unlock();

const job = () => holdfast.once(`job of ${process.pid}`, { done: 60_000 }, (signal, [{ key }]) => key.slice(0, 3));
console.log(await job(), await job());
