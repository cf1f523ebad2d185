// What only TypeScript's `schedule` does. clients/scenarios tests the guarantees that all clients share.
import assert from "node:assert/strict";
import { once } from "node:events";
import { suite, test } from "node:test";
import { Holdfast } from "holdfast-client";
import { openRun } from "./schedules.js";
import { serve, timeout, until, untilWaiting } from "./server.js";

/** Starts a schedule, and hands it a run. `stop` ends the schedule, and rejects if it had ended before. */
async function startRun(t, options, work) {
  const holdfast = new Holdfast((await serve(t)).url);
  const run = await openRun(holdfast, "report");
  const stopping = new AbortController();
  const job = holdfast.schedule("report", { cron: run.cron, signal: stopping.signal, ...options }, work);
  const ended = job.then(() => assert.ok(stopping.signal.aborted, "the schedule has ended by itself"));
  t.after(() => stopping.abort());
  await untilWaiting(holdfast, "report/running", 1);
  await run.handOver();
  const stop = () => {
    stopping.abort();
    return ended;
  };
  return { holdfast, run, stop };
}

suite("schedule", { timeout }, () => {
  test("rejects a misspelt option or a wrong argument before it sends anything", async () => {
    const holdfast = new Holdfast("http://127.0.0.1:1", { fetch: () => assert.fail("it has sent a request") });
    const work = () => {};
    const cron = "@daily UTC";
    for (const [args, message] of [
      [["report", { cron, timezone: "UTC" }, work], /^timezone: is not an option/],
      [["report", { cron, exp: 0 }, work], /^exp: /],
      [["report", { cron, catchUp: -1 }, work], /^catchUp: /],
      [["report", { cron, catchUp: true }, work], /^catchUp: /],
      [["report", {}, work], /^cron: /],
      [["report", cron, work], /^options: /],
      [["report", { cron }], /^work: /],
    ]) {
      await assert.rejects(holdfast.schedule(...args), { code: "invalid", message });
    }
  });

  test("backs off with jitter until a request succeeds", async (t) => {
    t.mock.method(process, "emitWarning", () => {});
    t.mock.method(Math, "random", () => 0.5);
    t.mock.timers.enable({ apis: ["setTimeout", "Date"] });
    const closedRun = { time: "2031-03-03T12:00:00Z", key: "report/2031-03-03T12:00Z", superseded_by: [], age: 0, left: 0, next: 1 };
    const sent = [];
    const fetch = async (url) => {
      if (String(url).includes("/schedule")) sent.push(Date.now());
      return sent.length === 6 ? Response.json(closedRun) : Response.json({ error: "unavailable", message: "no leader" }, { status: 503 });
    };
    const stopping = new AbortController();
    const job = new Holdfast("http://127.0.0.1:1", { fetch }).schedule("report", { cron: "@daily UTC", signal: stopping.signal }, () => {});
    while (sent.length < 8) {
      await new Promise(setImmediate);
      t.mock.timers.tick(10);
    }
    stopping.abort();
    await job;
    const pauses = sent.slice(1).map((time, i) => Math.round((time - sent[i]) / 500) * 500);
    assert.deepEqual(pauses, [1500, 3000, 6000, 7500, 7500, 0, 1500]);
  });

  test("passes a failure to onError, and survives an error of onError", async (t) => {
    const logged = t.mock.method(console, "error", () => {});
    const [failure, mistake] = [new RangeError("no data"), new TypeError("no logger")];
    const onError = (error) => Promise.reject(error === failure ? mistake : error);
    const { run, stop } = await startRun(t, { onError }, () => Promise.reject(failure));
    await until(() => logged.mock.callCount() === 1);
    assert.deepEqual(logged.mock.calls[0].arguments[2].errors, [failure, mistake]);
    await stop();
    assert.equal(await run.isDone(), false);
  });

  test("records no success for work that returns because the job's lock is lost", async (t) => {
    const errors = [];
    let started = false;
    const { holdfast, run, stop } = await startRun(t, { exp: 6000, onError: (error) => errors.push(error.code) }, (signal) => {
      started = true;
      return once(signal, "abort");
    });
    await until(() => started);
    await holdfast.force("report/running");
    await until(() => errors.length > 0);
    await stop();
    assert.deepEqual({ errors, done: await run.isDone() }, { errors: ["lost"], done: false });
  });
});
