// Several holds of one owner: those with the same uid share the versions of their keys.
import assert from "node:assert/strict";
import { suite, test } from "node:test";
import { Holdfast } from "holdfast-client";
import { serve, untilWaiting } from "./server.js";

/** Returns a client whose next call is given up, by its signal, when that number of answers has arrived. */
function impatient(url, answers = 1) {
  let stop;
  let left = answers;
  const holdfast = new Holdfast(url, {
    fetch: async (input, init) => {
      const response = await fetch(input, init);
      if (/\/(lock|extend)$/.test(String(input)) && --left === 0) stop?.abort(new Error("given up"));
      return response;
    },
  });
  const giveUp = async (call) => {
    [stop, left] = [new AbortController(), answers];
    await assert.rejects(call(stop.signal), { message: "given up" });
    stop = undefined;
  };
  return { holdfast, giveUp };
}

suite("several holds of one owner", { timeout: 120_000 }, () => {
  for (const name of ["hold", "withLock"]) {
    test(`a ${name} that is given up leaves the keys of another hold locked`, async (t) => {
      const { url } = await serve(t);
      const { holdfast, giveUp } = impatient(url);
      const first = await holdfast.hold("x", { uid: "me", exp: 60_000 });
      await giveUp((signal) => holdfast[name](["x", "y"], { uid: "me", signal }, () => assert.fail("the work ran")));
      await giveUp((signal) => holdfast[name]("x", { uid: "me", signal }, () => assert.fail("the work ran")));
      assert.deepEqual([await holdfast.check("x"), await holdfast.check("y")], [true, false]);
      assert.ok(first.held());
      await first.unlock();
      assert.equal(first.over.code, "unlocked");
    });
  }

  test("a hold that is given up leaves the lock that the owner had before", async (t) => {
    const { url } = await serve(t);
    const { holdfast, giveUp } = impatient(url);
    const grant = await holdfast.lock("x", { uid: "me", exp: 60_000 });
    await giveUp((signal) => holdfast.hold("x", { uid: "me", signal }));
    assert.deepEqual(await holdfast.unlock(grant), ["x"]);
  });

  test("of two calls that were granted the same keys at once, one that is given up leaves them to the other", async (t) => {
    const { url } = await serve(t);
    const holdfast = new Holdfast(url);
    const options = { uid: "me", exp: 1_500 };
    for (const answers of [1, 2]) {
      const first = await holdfast.lock("x", { exp: 60_000 });
      const kept = holdfast.hold("x", options);
      const other = impatient(url, answers);
      const given = other.giveUp((signal) => other.holdfast.hold("x", { ...options, signal }));
      await untilWaiting(holdfast, "x", 1);
      await new Promise((resolve) => setTimeout(resolve, options.exp)); // so both renew their grants
      await holdfast.unlock(first);
      const hold = await kept;
      await given;
      assert.deepEqual([hold.held(), (await holdfast.get("x")).holders[0]?.version], [true, hold.tokens[0].version]);
      await hold.unlock();
    }
  });

  test("a hold never outlives an upgrade that was given up unnoticed", async (t) => {
    const { url } = await serve(t);
    const { holdfast, giveUp } = impatient(url);
    const reader = await holdfast.hold("x", { uid: "me", mode: "shared", exp: 60_000 });
    await giveUp((signal) => holdfast.hold("x", { uid: "me", signal }));
    const writer = await new Holdfast(url).hold("x", { wait: 0 }).catch(() => undefined);
    assert.equal(reader.held(), writer === undefined, "a writer has the key beside the reader");
    if (!reader.held()) assert.deepEqual([reader.over.code, reader.signal.aborted], ["lost", true]);
    await writer?.unlock();
    await reader.unlock();
  });

  test("an unlock ends the other holds of the owner at once", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    const [first, second, other] = await Promise.all([
      holdfast.hold("x", { uid: "me", exp: 60_000 }),
      holdfast.hold(["x", "y"], { uid: "me", exp: 60_000 }),
      holdfast.hold("z", { uid: "me", exp: 60_000 }),
    ]);
    const unlocking = first.unlock();
    assert.deepEqual([second.over?.code, second.signal.aborted, other.held()], ["unlocked", true, true]);
    await Promise.all([unlocking, second.unlock(), other.unlock()]);
    assert.equal(await holdfast.check(["x", "y", "z"]), false);
  });

  for (const order of ["after", "just before"]) {
    test(`a hold that is requested ${order} an unlock of its owner does not end with that unlock`, async (t) => {
      const { url } = await serve(t);
      const direct = new Holdfast(url);
      let deliver;
      const delivered = new Promise((resolve) => (deliver = resolve));
      const holdfast = new Holdfast(url, {
        fetch: async (input, init) => {
          if (input.pathname === "/unlock") await delivered;
          return fetch(input, init);
        },
      });
      const options = { uid: "me", exp: 60_000 };
      const first = await holdfast.hold("x", options);
      const early = order === "after" ? undefined : holdfast.hold("x", options);
      const unlocking = first.unlock();
      const holding = early ?? holdfast.hold("x", options);
      // Other keys do not wait. These calls also give the second hold the time to overtake the unlock.
      for (let i = 0; i < 10; i++) await holdfast.lock("y", options);
      deliver();
      const [second] = await Promise.all([holding, unlocking]);
      t.after(() => second.unlock({ signal: AbortSignal.abort() }).catch(() => {}));
      assert.equal(second.held(), true);
      await assert.rejects(direct.lock("x"), { code: "locked" });
      await second.unlock();
    });
  }

  test("an unlock that is repeated does not end a later hold of the owner", async (t) => {
    let broken = false;
    const holdfast = new Holdfast((await serve(t)).url, {
      patience: 0,
      fetch: (input, init) => (broken ? Promise.reject(new TypeError("fetch failed")) : fetch(input, init)),
    });
    const first = await holdfast.hold("x", { uid: "me", exp: 60_000 });
    broken = true;
    await assert.rejects(first.unlock(), { code: "unavailable" });
    broken = false;
    const later = await holdfast.hold("x", { uid: "me", exp: 60_000 });
    assert.ok(later.token("x").version > first.token("x").version);
    await first.unlock();
    assert.deepEqual([await holdfast.check("x"), later.held()], [true, true]);
    await later.unlock();
    assert.equal(await holdfast.check("x"), false);
  });
});
