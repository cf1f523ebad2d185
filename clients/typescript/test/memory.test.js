// A timer inherits the locks of the work that starts it, and must not keep them in memory after their end.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { Holdfast } from "holdfast-client";
import { serve, timeout } from "./server.js";

setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc");
const options = { exp: 600_000 };
const turns = 40;

for (const [name, run] of Object.entries({
  withLock: (holdfast, work) => holdfast.withLock("poll", options, work),
  "a nested withLock": (holdfast, work) => holdfast.withLock("poll", options, () => holdfast.withLock("inbox", options, work)),
  lead: async (holdfast, work) => {
    const stop = new AbortController();
    const leading = holdfast.election("poll", options).lead((signal) => (work(signal), stop.abort("done")), stop);
    await leading.catch((reason) => assert.equal(reason, "done"));
  },
})) {
  test(`a loop that schedules its next turn inside ${name} keeps no earlier lock in memory`, { timeout: 2 * timeout }, async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    const signals = [];
    const running = [];
    const kept = await new Promise((resolve, reject) => {
      const work = (signal) => {
        signals.push(new WeakRef(signal));
        setTimeout(turn);
      };
      const turn = () => {
        if (signals.length < turns) return running.push(run(holdfast, work).catch(reject));
        collectGarbage();
        resolve(signals.filter((signal) => signal.deref()).length);
      };
      turn();
    });
    await Promise.all(running);
    assert.ok(kept < turns / 4, `${kept} of ${turns} locks are still in memory`);
  });
}
