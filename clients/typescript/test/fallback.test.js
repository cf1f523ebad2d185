// When the limit on HTTP renewals ends and returns. many-locks.test.js tests the limit against real servers.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { noAnswer } from "../dist/failure.js";
import { canAwaitStream, RenewalFallback } from "../dist/fallback.js";
import { timeout } from "./server.js";

const succeed = async () => ({});
const fail = async () => noAnswer(new URL("http://127.0.0.1"), new Error("connection reset"));
const hang = () => new Promise(() => {});

/** Returns a fallback that has more renewals in flight than its limit allows. */
function atLimit(openStream) {
  const fallback = new RenewalFallback(openStream);
  for (let i = 0; i < 100; i++) void fallback.send(hang);
  assert.equal(fallback.hasRoom, false);
  return fallback;
}

/** Like `atLimit`, but an ignored handshake has lifted the limit. */
async function withLiftedLimit() {
  const fallback = atLimit(hang);
  await fallback.send(succeed);
  await fallback.awaitStream({ answerTimeout: timeout });
  assert.equal(fallback.hasRoom, true);
  return fallback;
}

test("occasional failures do not restore the limit on HTTP renewals", { timeout }, async () => {
  const fallback = await withLiftedLimit();
  for (let i = 0; i < 16; i++) {
    await fallback.send(fail);
    assert.equal(fallback.hasRoom, true);
    await fallback.send(succeed);
  }
});

test("an outage restores the limit on HTTP renewals", { timeout }, async () => {
  const fallback = await withLiftedLimit();
  for (let i = 0; i < 16; i++) await fallback.send(fail);
  assert.equal(fallback.hasRoom, false);
});

test("a busy event loop does not lift the limit on HTTP renewals during a handshake", { timeout }, async () => {
  let finishHandshake;
  const fallback = atLimit(() => new Promise((resolve) => (finishHandshake = resolve)));
  await fallback.send(succeed);
  const waiting = fallback.awaitStream({ answerTimeout: timeout });
  for (let turn = 0; turn < 3; turn++) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);
    await setImmediate();
  }
  const { hasRoom } = fallback;
  finishHandshake(true);
  await waiting;
  assert.equal(hasRoom, false);
});

test("a response that arrives after a new stream does not lift the limit in the next restart", { timeout }, async () => {
  const fallback = atLimit(async () => false);
  const late = fallback.send(succeed);
  fallback.noteStream();
  await late;
  await fallback.awaitStream({ answerTimeout: 100 });
  assert.equal(fallback.hasRoom, false);
});

test("the limit on HTTP renewals spares attempts that have no time to wait for a handshake", () => {
  assert.equal(canAwaitStream({ answerTimeout: 600 }), false, "a TTL of 3 s");
  assert.equal(canAwaitStream({ answerTimeout: 1000 }), true, "the default TTL with five servers");
  assert.equal(canAwaitStream({}), true, "a call of extend");
});

test("a handshake for which no renewal waits does not keep the process alive", { timeout }, async () => {
  const timers = () => process.getActiveResourcesInfo().filter((name) => name === "Timeout").length;
  let finishHandshake;
  const fallback = atLimit(() => new Promise((resolve) => (finishHandshake = resolve)));
  const before = timers();
  await fallback.awaitStream({ answerTimeout: 10 });
  await setImmediate();
  const after = timers();
  finishHandshake(true);
  assert.equal(after, before);
});
