// A scheduled run that succeeds after its time limit, while the server cannot be reached.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Holdfast } from "holdfast-client";
import { openRun } from "./schedules.js";
import { serve, timeout, until, untilWaiting } from "./server.js";

/** Longer than the 5 s for which a stopped schedule tries to record a success. */
const outage = 6_500;

test("a scheduled run that finishes during the grace period records its success after an outage", { timeout }, async (t) => {
  const { url } = await serve(t);
  const observer = new Holdfast(url);
  const run = await openRun(observer, "report");
  const { mock: warnings } = t.mock.method(process, "emitWarning", () => {});
  let unreachableUntil = 0;
  const fetch = (...args) => (performance.now() < unreachableUntil ? Promise.reject(new TypeError("fetch failed")) : globalThis.fetch(...args));
  const work = async () => {
    await new Promise((resolve) => setTimeout(resolve, 50));
    unreachableUntil = performance.now() + outage;
  };
  const stopping = new AbortController();
  t.after(() => stopping.abort());
  const job = new Holdfast(url, { fetch }).schedule("report", { cron: run.cron, timeLimit: 20, signal: stopping.signal }, work);
  await untilWaiting(observer, "report/running", 1);
  await run.handOver();
  const gaveUp = () => warnings.calls.some((call) => call.arguments[0].includes("may run again"));
  await until(() => gaveUp() || run.isDone());
  stopping.abort();
  await job;
  assert.equal(await run.isDone(), true);
});
