// How work with the option timeLimit ends, with real servers.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { suite, test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { Holdfast, Path } from "holdfast-client";
import { openRun } from "./schedules.js";
import { serve, timeout, until, untilWaiting } from "./server.js";

const minute = 60_000;
const done = 10 * minute;

/** The limit passes immediately, and the grace period outlasts the test. */
const longGrace = { timeLimit: 20, exp: 10 * minute };

/** The test waits for the end of the grace period. */
const shortGrace = { timeLimit: 20, exp: 5_000 };

const inGrace = { code: "time_limit", message: "the work exceeded its time limit of 20 ms", workBegan: true };
const expired = { code: "time_limit", message: /time limit of \d+ ms, and the lock has expired$/, workBegan: true };

const aborted = (signal) => (signal.aborted ? Promise.resolve() : once(signal, "abort"));

/** Outlasts the limit of 20 ms without looking at a signal. */
const overrun = () => new Promise((resolve) => setTimeout(resolve, 50));

/** Collects the warnings of the test's process. */
function collectWarnings(t) {
  const { mock } = t.mock.method(process, "emitWarning", () => {});
  return () => mock.calls.map((call) => call.arguments[0]);
}

/** Returns a promise for work to hang on, and a function that ends the hang. */
function hang(t) {
  let resume;
  const hanging = new Promise((resolve) => (resume = resolve));
  t.after(() => resume());
  return [hanging, resume];
}

async function start(t) {
  const { url } = await serve(t);
  const lastRun = async () => (await (await fetch(`${url}/jobs`)).json()).jobs[0].last;
  return { url, holdfast: new Holdfast(url), lastRun };
}

/** Starts a schedule, and hands it a run. */
async function startSchedule(t, options, work) {
  const started = await start(t);
  const run = await openRun(started.holdfast, "report");
  const stopping = new AbortController();
  const errors = [];
  const onError = (error) => errors.push(error);
  const job = started.holdfast.schedule("report", { cron: run.cron, signal: stopping.signal, onError, ...options }, work);
  t.after(() => stopping.abort());
  await untilWaiting(started.holdfast, "report/running", 1);
  await run.handOver();
  const stop = () => {
    stopping.abort();
    return job;
  };
  return { ...started, run, errors, stop };
}

suite("an invalid time limit", () => {
  const holdfast = new Holdfast("http://127.0.0.1:1", { patience: 0, fetch: () => assert.fail("it has sent a request") });

  for (const [name, call] of Object.entries({
    hold: (options) => holdfast.hold("x", options),
    "hold with a path": (options) => holdfast.hold(new Path("repo/", "a/b"), options),
    withLock: (options) => holdfast.withLock("x", options, assert.fail),
    slot: (options) => holdfast.slot("x", 2, options),
    once: (options) => holdfast.once("x", { done, ...options }, assert.fail),
    schedule: (options) => holdfast.schedule("x", { cron: "@daily UTC", ...options }, assert.fail),
  })) {
    test(`is rejected by ${name} before any request`, async () => {
      for (const timeLimit of [0, -1, -Infinity, NaN, "5m", "5000", 5000n, true, null, {}]) {
        await assert.rejects(call({ timeLimit }), { code: "invalid", message: /^timeLimit: must be a positive number of ms, not / });
      }
    });
  }

  test("is any limit in an election", async () => {
    const error = { code: "invalid", message: "timeLimit: cannot be used in an election" };
    assert.throws(() => holdfast.election("x", { timeLimit: minute }), error);
    await assert.rejects(holdfast.election("x").campaign({ timeLimit: minute }), error);
    await assert.rejects(holdfast.election("x").lead(assert.fail, { timeLimit: minute }), error);
  });
});

suite("work that ends before its time limit", { timeout }, () => {
  test("keeps its result or its error, however long the limit is", async (t) => {
    const { holdfast } = await start(t);
    for (const timeLimit of [undefined, minute, 2 ** 31, Number.MAX_VALUE, Infinity]) {
      const options = { timeLimit, exp: minute, wait: 0 };
      assert.equal(await holdfast.withLock("x", options, (signal) => overrun().then(() => signal.aborted)), false);
      await assert.rejects(holdfast.withLock("x", options, () => Promise.reject(new RangeError())), RangeError);
      await (await holdfast.hold("x", options))[Symbol.asyncDispose]();
    }
  });
});

suite("during the grace period", { timeout }, () => {
  test("a hold has an aborted signal and a valid lock, and `await using` unlocks it and rejects", async (t) => {
    const { holdfast } = await start(t);
    const slot = async () => (await holdfast.slot("x", 1, longGrace)).hold;
    for (const acquire of [() => holdfast.hold("x", longGrace), slot]) {
      const hold = await acquire();
      await aborted(hold.signal);
      assert.equal(hold.signal.reason.code, "time_limit");
      assert.deepEqual([hold.held(), hold.over, hold.left() > 5 * minute, await holdfast.check("x")], [true, undefined, true, true]);
      await assert.rejects(hold[Symbol.asyncDispose](), inGrace);
      assert.equal(await holdfast.check(["x", "x/0"]), false);
    }
  });

  test("unlock succeeds", async (t) => {
    const { holdfast } = await start(t);
    const hold = await holdfast.hold("x", longGrace);
    await aborted(hold.signal);
    await hold.unlock();
    assert.deepEqual([hold.over.code, await holdfast.check("x")], ["unlocked", false]);
  });

  const canceled = new RangeError("the query was canceled");
  const isFailure = (cause) => (error) => {
    assert.deepEqual({ code: error.code, message: error.message, workBegan: error.workBegan, cause: error.cause }, { ...inGrace, cause });
    return true;
  };
  for (const [name, work, cause] of [
    ["work that throws its own error", () => overrun().then(() => Promise.reject(canceled)), canceled],
    ["work that throws the signal's reason", (signal) => aborted(signal).then(() => signal.throwIfAborted())],
    ["work that returns and declares a parameter", (signal) => overrun(signal)],
    ["work that returns and has used the signal", (...args) => aborted(args[0])],
  ]) {
    test(`${name} fails, and is unlocked`, async (t) => {
      const { holdfast, lastRun } = await start(t);
      await assert.rejects(holdfast.withLock("x", longGrace, work), isFailure(cause));
      await assert.rejects(holdfast.once("job/1", { done, ...longGrace }, work), isFailure(cause));
      assert.equal(await holdfast.check(["x", "job/1", "job/1/done"]), false);
      const { outcome, failure } = await lastRun();
      assert.deepEqual({ outcome, failure }, { outcome: "failed", failure: "TimeLimit" });
    });

    test(`a scheduled run of ${name} fails, and is unlocked`, async (t) => {
      const { holdfast, run, errors, lastRun, stop } = await startSchedule(t, longGrace, work);
      await until(() => errors.length > 0);
      await stop();
      isFailure(cause)(errors[0]);
      assert.equal(await holdfast.check([run.key, `${run.key}/done`, "report/running"]), false);
      const { outcome, failure } = await lastRun();
      assert.deepEqual({ outcome, failure }, { outcome: "failed", failure: "TimeLimit" });
    });
  }

  test("work that cannot have been notified succeeds", async (t) => {
    const { holdfast, lastRun } = await start(t);
    const work = () => overrun().then(() => "finished");
    assert.equal(await holdfast.withLock("x", longGrace, work), "finished");
    assert.equal(await holdfast.once("job/1", { done, ...longGrace }, work), "finished");
    assert.deepEqual([await holdfast.check(["x", "job/1"]), await holdfast.check("job/1/done")], [false, true]);
    assert.equal((await lastRun()).outcome, "succeeded");
  });

  test("a scheduled run that cannot have been notified succeeds", async (t) => {
    const { run, errors, stop } = await startSchedule(t, longGrace, () => overrun());
    await until(async () => errors.length > 0 || (await run.isDone()));
    await stop();
    assert.deepEqual(errors, []);
  });

  test("a release by force is reported as a loss", async (t) => {
    const { holdfast } = await start(t);
    const work = (signal) => aborted(signal).then(() => holdfast.force("x"));
    await assert.rejects(holdfast.withLock("x", longGrace, work), { code: "lost" });
  });

  test("a nested lock of the same owner leaves the key locked", async (t) => {
    const { holdfast } = await start(t);
    const work = async (signal) => {
      await aborted(signal);
      await holdfast.withLock("x", { uid: "me", exp: minute }, () => {});
      throw await holdfast.check("x");
    };
    await assert.rejects(holdfast.withLock("x", { uid: "me", ...longGrace }, work), { ...inGrace, cause: true });
  });
});

suite("hung work", { timeout }, () => {
  test("loses its lock to a rival, with one warning", async (t) => {
    const warnings = collectWarnings(t);
    const { url, holdfast } = await start(t);
    const work = () => new Holdfast(url).withLock("x", { exp: minute }, () => {});
    await assert.rejects(holdfast.withLock("x", shortGrace, work), expired);
    assert.deepEqual(warnings(), ['the lock on key "x" expires, because its work is still running after its time limit of 20 ms']);
  });

  test("in a schedule is taken over by a standby, and keeps its own schedule from stopping", async (t) => {
    const warnings = collectWarnings(t);
    const [hanging, resume] = hang(t);
    const work = t.mock.fn(() => hanging);
    const { url, run, errors, stop } = await startSchedule(t, shortGrace, work);
    await until(() => work.mock.callCount() > 0);
    const standby = new AbortController();
    t.after(() => standby.abort());
    const standing = new Holdfast(url).schedule("report", { cron: run.cron, catchUp: 60 * minute, signal: standby.signal }, () => {});
    await until(run.isDone);
    standby.abort();
    await standing;
    const stopping = stop().then(() => "stopped");
    assert.equal(await Promise.race([stopping, overrun()]), undefined);
    resume();
    await stopping;
    assert.match(errors[0].message, expired.message);
    assert.deepEqual([work.mock.callCount(), errors.length, warnings().filter((text) => text.includes("time limit")).length], [1, 1, 1]);
  });

  test("in a job shows as lost, even if it ends just before the server expires the lock", async (t) => {
    collectWarnings(t);
    const { holdfast, lastRun } = await start(t);
    const work = () => {
      const later = Date.now() + 0.9 * shortGrace.exp;
      t.mock.method(Date, "now", () => later); // The client's clock alone reaches the end of the grace period.
    };
    await assert.rejects(holdfast.once("job/1", { done, ...shortGrace }, work), expired);
    t.mock.restoreAll();
    await until(async () => !(await holdfast.check("job/1")));
    assert.equal((await lastRun()).outcome, "lost");
  });
});

test("ten thousand finished locks with time limits leave no timer or memory behind", { timeout: 5 * timeout }, async (t) => {
  const program = fileURLToPath(new URL("finished-limits.js", import.meta.url));
  const { stdout, stderr } = await promisify(execFile)(process.execPath, ["--expose-gc", program, (await serve(t)).url], { signal: t.signal });
  const { timers, signals, growth } = JSON.parse(stdout);
  assert.deepEqual({ timers, signals, stderr }, { timers: 0, signals: 0, stderr: "" });
  // The size of the heap varies by up to a megabyte without a leak.
  assert.ok(growth < 2_500_000, `the heap grew by ${growth} bytes; expected less than 250 per lock`);
});
