// Requests within the work of other holds: they name the owners that wait for them.
import assert from "node:assert/strict";
import { suite, test } from "node:test";
import { Holdfast } from "holdfast-client";
import { serve, until, untilWaiting } from "./server.js";

/** Returns a client and the `within` of the lock requests that it sends. */
function noting(answer = () => undefined, url = "http://server") {
  const within = [];
  let version = 0;
  const holdfast = new Holdfast(url, {
    fetch: async ({ pathname }, init) => {
      if (pathname === "/ping") return new Response("pong");
      const body = JSON.parse(init.body);
      if (pathname === "/lock") within.push(body.within);
      const given = answer(pathname, body);
      if (given) return given;
      const tokens = [body.keys ?? []].flat().map((key) => ({ key, version: ++version }));
      return new Response(JSON.stringify({ tokens, exp: 60_000, unlocked: tokens, returned: body.tokens, withdrawn: true }));
    },
  });
  return { holdfast, within };
}

const pause = () => new Promise((resolve) => setTimeout(resolve));

suite("nested requests", { timeout: 120_000 }, () => {
  test("name the owners of all outer holds, the innermost first", async () => {
    const { holdfast, within } = noting();
    await holdfast.withLock("a", { uid: "A" }, (signal) =>
      holdfast.withLock("b", { uid: "B", signal }, async (signal) => {
        await holdfast.lock("c", { uid: "C", signal, within: ["outside"] });
        await holdfast.lock("c", { uid: "A", signal });
      }),
    );
    await holdfast.lock("c");
    assert.deepEqual(within, [undefined, ["A"], ["B", "A", "outside"], ["B"], undefined]);
  });

  test("also name them without their signal in Node, until they have ended", async () => {
    const { holdfast, within } = noting();
    let later;
    await holdfast.withLock("a", { uid: "A" }, async () => {
      await pause();
      const other = noting(undefined, "http://elsewhere");
      await other.holdfast.lock("x"); // at a service that does not know the owner
      assert.deepEqual(other.within, [undefined]);
      await holdfast.withLock("b", { signal: AbortSignal.any([AbortSignal.timeout(60_000)]) }, pause);
      later = pause().then(() => holdfast.lock("c"));
    });
    await later;
    assert.deepEqual(within, [undefined, ["A"], undefined]);
  });

  for (const [name, options, skip] of [
    ["with the signal of the outer work", (signal) => ({ signal }), false],
    ["without it", () => ({}), !process.getBuiltinModule && "this version of Node has no getBuiltinModule"],
  ]) {
    test(`in opposite orders are refused with deadlock, ${name}`, { skip }, async (t) => {
      const { url } = await serve(t);
      let held = 0;
      const works = ["ab", "ba"].map(([outer, inner]) => {
        const holdfast = new Holdfast(url);
        return holdfast.withLock(outer, {}, async (signal) => {
          held++;
          await until(() => held === 2);
          return holdfast.withLock(inner, options(signal), () => "done");
        });
      });
      const outcomes = await Promise.allSettled(works);
      assert.deepEqual(outcomes.map(({ value, reason }) => value ?? reason.code).sort(), ["deadlock", "done"]);
    });
  }

  test("of other processes are refused if an owner that waits for them has the key", async (t) => {
    const { url } = await serve(t);
    const [outer, inner] = [new Holdfast(url), new Holdfast(url)];
    const hold = await outer.hold("x");
    const options = { within: [hold.uid], wait: 60_000 };
    const cycle = [{ uid: hold.uid, key: "x" }];
    for (const acquire of [inner.hold, inner.lock]) await assert.rejects(acquire.call(inner, "x", options), { code: "deadlock", cycle });
    const other = await outer.hold("y");
    const waiting = inner.hold("y", options);
    await untilWaiting(outer, "y", 1);
    await other.unlock();
    await (await waiting).unlock();
    await hold.unlock();
  });

  test("of lock are rejected only if they would wait for the work whose signal they have", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    let later;
    await holdfast.withLock("x", { exp: 60_000 }, async (signal) => {
      await assert.rejects(holdfast.lock("x", { signal, wait: 1_000 }), { code: "deadlock" });
      await assert.rejects(holdfast.lock("x", { signal }), { code: "locked" });
      later = holdfast.lock("x", { wait: 60_000 });
      await untilWaiting(holdfast, "x", 1);
    });
    assert.equal((await later).tokens[0].key, "x");
  });

  test("may wait for another owner of a limited key", async (t) => {
    const { url } = await serve(t);
    const [outer, inner] = [new Holdfast(url), new Holdfast(url)];
    const shared = { mode: "shared", limit: 2 };
    const [hold, other] = [await outer.hold("x", shared), await outer.hold("x", shared)];
    const waiting = inner.hold("x", { ...shared, within: [hold.uid] });
    await untilWaiting(outer, "x", 1);
    await other.unlock();
    await (await waiting).unlock();
    await hold.unlock();
  });

  test("the hold of the same owner keeps its key when the work within has unlocked", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    await holdfast.withLock("x", { uid: "me" }, async (signal) => {
      await holdfast.withLock(["x", "y"], { uid: "me" }, () => "done");
      assert.deepEqual([signal.aborted, await holdfast.check("x"), await holdfast.check("y")], [false, true, false]);
    });
    assert.equal(await holdfast.check("x"), false);
  });
});
