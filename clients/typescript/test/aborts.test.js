// Calls whose signal is aborted after 0, 1, 2, … turns of the event loop, against a real server.
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { suite, test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { Holdfast } from "holdfast-client";
import { serve, unusedURL, until } from "./server.js";

// No lock expires during the test, so a lock that was left behind is noticed.
const exp = 3_600_000;

/** Each operation leaves its key free. One that cannot finish calls `abort` when it has nothing left to do but wait. */
const operations = {
  lock: async ({ holdfast, other, key, signal }) => other.unlock(await holdfast.lock(key, { exp, signal })),
  namedLock: async ({ holdfast, other, key, signal }) => other.unlock(await holdfast.lock(key, { exp, signal, uid: key })),
  hold: async ({ holdfast, key, signal }) => (await holdfast.hold(key, { exp, signal })).unlock(),
  withLock: ({ holdfast, key, signal }) => holdfast.withLock(key, { exp, signal }, () => nextTurn()),
  slot: async ({ holdfast, key, signal }) => (await holdfast.slot(key, 2, { exp, signal })).hold.unlock(),
  once: ({ holdfast, key, signal }) => holdfast.once(key, { exp, done: 1, signal }, () => nextTurn()),
  lead: ({ holdfast, key, signal, abort }) => holdfast.election(key, { exp }).lead(abort, { signal }),
  async observe({ holdfast, key, signal, abort }) {
    for await (const leader of holdfast.election(key).observe({ signal })) if (!leader) abort();
  },
  check: ({ holdfast, key, signal }) => holdfast.check(key, { signal }),
  get: ({ holdfast, key, signal }) => holdfast.get(key, { signal }),
  list: ({ holdfast, signal }) => holdfast.list({ signal }),
  history: ({ holdfast, signal }) => holdfast.history({ signal }),
  force: ({ holdfast, key, signal }) => holdfast.force(key, { signal }),
};

/** These operations start while the key is held by `grant`, which the sweep releases afterwards. */
const operationsOnHeldKeys = {
  extend: ({ holdfast, grant, signal }) => holdfast.extend(grant, { exp, signal }),
  unlock: ({ holdfast, grant, signal }) => holdfast.unlock(grant, { signal }),
  wait: ({ holdfast, other, key, signal, abort }) =>
    Promise.all([holdfast.hold(key, { exp, signal }), untilQueued(other, key, signal).then(abort)]),
  handOver: ({ holdfast, other, key, grant, signal }) =>
    Promise.all([holdfast.withLock(key, { exp, signal }, () => {}), untilQueued(other, key, signal).then(() => other.unlock(grant))]),
};

const untilQueued = (other, key, signal) => until(async () => signal.aborted || (await other.get(key)).waiters.length > 0);

/** Blocks the event loop, so that the server can respond within one turn. */
const pause = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

/** Aborts an operation after so many turns. Returns whether it had made all its steps by then. */
async function abortAfter(turns, operation, context) {
  const controller = new AbortController();
  const reason = new Error("given up");
  const abort = () => controller.abort(reason);
  let ended = false;
  const running = operation({ ...context, signal: controller.signal, abort })
    .then(() => reason, (error) => error)
    .finally(() => (ended = true));
  for (let turn = 0; turn < turns; turn++) {
    await nextTurn();
    pause(0.3 * 1.1 ** turn); // the pauses grow, so that a sweep also ends on a busy machine
  }
  const isLast = ended || controller.signal.aborted;
  abort();
  assert.equal(await running, reason, `${context.key} failed for another reason`);
  return isLast;
}

const descriptors = () => readdirSync("/dev/fd").length;

suite("aborts at every moment", { timeout: 600_000, skip: process.platform === "win32" }, () => {
  for (const [setup, options, count] of [
    ["a WebSocket", {}, 1],
    ["a WebSocket to one of several servers", {}, 2],
    ["HTTP", { headers: { "x-app": "billing" } }, 1],
  ]) {
    test(`no lock, queue position or connection remains over ${setup}`, async (t) => {
      const { url } = await serve(t);
      const servers = [url, await unusedURL()].slice(0, count);
      const before = descriptors();
      const other = new Holdfast(url, { direct: true });
      const clients = [other];
      for (const [name, operation] of Object.entries({ ...operations, ...operationsOnHeldKeys })) {
        for (let turns = 0, isLast = false; !isLast; turns++) {
          const key = `${name}/${turns}`;
          const holdfast = new Holdfast(servers, { direct: true, ...options }); // has no connection yet
          clients.push(holdfast);
          const grant = name in operationsOnHeldKeys ? await other.lock(key, { exp }) : undefined;
          isLast = await abortAfter(turns, operation, { holdfast, other, key, grant });
          if (grant) await other.unlock(grant);
          holdfast.close();
        }
      }
      const remaining = async () => (await other.list()).locks.map(({ key }) => key);
      await until(async () => (await remaining()).length === 0).catch(async () => assert.deepEqual(await remaining(), []));
      await until(() => {
        for (const client of clients) client.close();
        return descriptors() <= before;
      });
    });
  }
});
