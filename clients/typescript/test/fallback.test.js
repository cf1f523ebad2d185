// When the limit on HTTP renewals returns. many-locks.test.js tests the limit against real servers.
import assert from "node:assert/strict";
import { test } from "node:test";
import { noAnswer } from "../dist/failure.js";
import { RenewalFallback } from "../dist/fallback.js";
import { timeout, until } from "./server.js";

const succeed = async () => ({});
const fail = async () => noAnswer(new URL("http://127.0.0.1"), new Error("connection reset"));

/** Returns a fallback that has lifted its limit, and has more renewals in flight than the limit allows. */
async function withLiftedLimit() {
  const fallback = new RenewalFallback(async () => false);
  for (let i = 0; i < 100; i++) void fallback.send(() => new Promise(() => {}));
  assert.equal(fallback.hasRoom, false);
  await fallback.send(succeed);
  await until(() => fallback.hasRoom);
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
