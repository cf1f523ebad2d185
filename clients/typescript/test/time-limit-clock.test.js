// When a time limit runs, and when it stops the renewals, in virtual time.
import assert from "node:assert/strict";
import { suite, test } from "node:test";
import { Holdfast } from "holdfast-client";
import { timeout } from "./server.js";
import { useVirtualTime } from "./virtual.js";

const minute = 60_000;
const done = 10 * minute;
const expired = { code: "time_limit", message: /time limit of \d+ ms, and the lock has expired$/ };

suite("the clock of a time limit", { timeout }, () => {
  /**
   * Returns a client in virtual time. Its server awaits `trouble` for each request, and then grants
   * the request unless `trouble` has rejected or returned another response.
   */
  function startVirtual(t, trouble = () => {}) {
    const advance = useVirtualTime(t);
    const began = Date.now();
    const requests = [];
    const fetch = async ({ pathname }, init) => {
      if (pathname === "/ping") return Response.json({});
      const body = JSON.parse(init.body);
      const keys = body.tokens?.map(({ key }) => key) ?? [body.keys].flat().map((ask) => ask.key ?? ask);
      const request = { path: pathname, key: keys[0], at: Date.now() - began };
      requests.push(request);
      const response = await trouble(request);
      return response || Response.json({ tokens: keys.map((key) => ({ key, version: 7 })), unlocked: keys, locked: false });
    };
    const lastRenewal = (key) => requests.findLast((request) => request.path === "/extend" && request.key === key)?.at;
    const { mock } = t.mock.method(process, "emitWarning", () => {});
    const warnings = () => mock.calls.map((call) => call.arguments[0]).filter((text) => text.includes("time limit"));
    return { holdfast: new Holdfast("http://one", { fetch }), advance, requests, lastRenewal, warnings };
  }

  const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

  test("renews until the limit, and then leaves a grace period of 0.57 to 0.9 TTL", async (t) => {
    const { holdfast, advance, lastRenewal, warnings } = startVirtual(t);
    const hold = await holdfast.hold("x", { exp: 9_000, timeLimit: 20_500 });
    const listener = t.mock.fn();
    hold.signal.addEventListener("abort", listener);
    await advance(20_450);
    assert.equal(listener.mock.callCount(), 0);
    await advance(50);
    assert.deepEqual([listener.mock.callCount(), hold.left()], [1, 5_600]);
    await advance(5_550);
    assert.deepEqual([hold.held(), warnings().length], [true, 0]);
    await advance(50);
    assert.deepEqual([warnings().length, hold.held(), hold.left(), hold.over.code], [1, false, 0, "time_limit"]);
    await advance(20_000);
    assert.equal(lastRenewal("x"), 18_000);
    await assert.rejects(hold[Symbol.asyncDispose](), expired);
  });

  test("does not run while a job waits, looks for its done marker or records its success", async (t) => {
    const { holdfast, advance, requests } = startVirtual(t, ({ path }) => path !== "/extend" && pause(900));
    let signal;
    const job = holdfast.once("x", { done, exp: 3_000, timeLimit: 500 }, (given) => {
      signal = given;
      return pause(400).then(() => "finished");
    });
    await advance(10_000);
    assert.deepEqual([await job, signal.reason.code], ["finished", "unlocked"]);
    assert.ok(requests.some(({ key }) => key === "x/done"));
  });

  test("does not run while a slot waits for a number", async (t) => {
    const locked = () => Response.json({ error: "locked", message: "maintenance" }, { status: 409 });
    const { holdfast, advance, warnings } = startVirtual(t, ({ key, at }) => key === "gpu/0" && at < 10_000 && locked());
    const [{ hold }] = await Promise.all([holdfast.slot("gpu", 1, { exp: 3_000, timeLimit: 4_000 }), advance(13_000)]);
    assert.deepEqual([hold.signal.aborted, warnings()], [false, []]);
    await advance(4_000);
    assert.equal(hold.signal.reason.code, "time_limit");
    await hold.unlock();
  });

  test("counts the time for which the machine was suspended", async (t) => {
    const { holdfast, advance } = startVirtual(t);
    const hold = await holdfast.hold("x", { exp: 60 * minute, timeLimit: 10 * minute });
    const listener = t.mock.fn();
    hold.signal.addEventListener("abort", listener);
    const stopped = performance.now();
    const wall = Date.now.bind(Date);
    performance.now.mock.mockImplementation(() => stopped);
    const { mock } = t.mock.method(Date, "now", () => wall() + 10 * minute);
    await advance(1_000);
    mock.restore();
    assert.deepEqual([listener.mock.callCount(), hold.signal.reason.code], [1, "time_limit"]);
    await hold.unlock();
  });

  test("allows no renewal after a blocked event loop", async (t) => {
    const { holdfast, advance, lastRenewal } = startVirtual(t);
    const hold = await holdfast.hold("x", { exp: 9_000, timeLimit: 4_000 });
    t.mock.timers.setTime(Date.now() + 5_000);
    await advance(20_000);
    assert.deepEqual([lastRenewal("x"), hold.signal.reason.code], [undefined, "time_limit"]);
  });

  test("calls a listener that is added just after the limit, to a signal that was not aborted yet", async (t) => {
    const { holdfast, advance } = startVirtual(t);
    const hold = await holdfast.hold("x", { exp: 9_000, timeLimit: 500 });
    assert.equal(hold.signal.aborted, false);
    const later = Date.now() + 500;
    const { mock } = t.mock.method(Date, "now", () => later);
    const listener = t.mock.fn();
    hold.signal.addEventListener("abort", listener);
    mock.restore();
    await advance(500);
    assert.equal(listener.mock.callCount(), 1);
    await hold.unlock();
  });

  test("sets no negative delay if the grace period ends between two readings of the clock", async (t) => {
    const { holdfast, advance } = startVirtual(t);
    const timers = t.mock.method(globalThis, "setTimeout").mock;
    for (let readings = 1; readings <= 10; readings++) {
      const hold = await holdfast.hold("x", { exp: 9_000, timeLimit: 500 });
      await advance(500);
      let now = Date.now() + hold.left() - 2 * readings + 1;
      const clock = t.mock.method(Date, "now", () => (now += 2) - 2).mock;
      t.mock.timers.tick(1_000);
      clock.restore();
      await advance(9_000);
    }
    timers.restore();
    assert.deepEqual(timers.calls.map((call) => call.arguments[1]).filter((delay) => delay < 0), []);
  });

  test("stops the renewals that continue after a loss in an outage", async (t) => {
    const outage = ({ at }) => at > 1_000 && at < 12_000 && Promise.reject(new TypeError("fetch failed"));
    const { holdfast, advance, lastRenewal, warnings } = startVirtual(t, outage);
    const locked = holdfast.withLock("x", { exp: 9_000, timeLimit: 30_000 }, () => pause(60_000));
    await Promise.all([assert.rejects(locked, { code: "lost" }), advance(70_000)]);
    assert.ok(lastRenewal("x") > 26_000 && lastRenewal("x") < 30_000, `the last renewal was at ${lastRenewal("x")} ms; expected just before 30000`);
    assert.equal(warnings().length, 1);
  });

  test("does not keep work that was never told of a short outage from succeeding", async (t) => {
    const outage = ({ at }) => at > 1_000 && at < 8_500 && Promise.reject(new TypeError("fetch failed"));
    const { holdfast, advance } = startVirtual(t, outage);
    const options = { exp: 9_000, timeLimit: 30_000 };
    const untold = holdfast.withLock("x", options, () => pause(15_000).then(() => "finished"));
    const told = holdfast.withLock("y", options, (signal) => pause(15_000, signal));
    await Promise.all([assert.rejects(told, { code: "lost" }), advance(20_000)]);
    assert.equal(await untold, "finished");
  });

  test("lets a nested lock be renewed until its own limit", async (t) => {
    const { holdfast, advance, lastRenewal } = startVirtual(t);
    const locked = holdfast.withLock("outer", { exp: 9_000, timeLimit: 4_000 }, (signal) =>
      holdfast.withLock("inner", { exp: 9_000, timeLimit: 31_000, signal }, () => pause(60_000)),
    );
    await Promise.all([assert.rejects(locked, expired), advance(70_000)]);
    assert.deepEqual([lastRenewal("outer"), lastRenewal("inner")], [3_000, 30_000]);
  });
});
