// Locks that take several of a semaphore's permits.
import assert from "node:assert/strict";
import { suite, test } from "node:test";
import { Holdfast } from "holdfast-client";
import { serve, until } from "./server.js";

const permits = (weight) => [{ key: "ram", mode: "shared", limit: 64, weight }];
const long = { exp: 600_000 };

suite("weights", { timeout: 120_000 }, () => {
  test("add up to the limit, and appear in listings, errors and the history", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    const grant = await holdfast.lock(permits(40), long);
    await assert.rejects(holdfast.lock(permits(25), { wait: 100 }), ({ code, blockers }) => code === "locked" && blockers[0].weight === 40);
    await holdfast.unlock(await holdfast.lock(permits(24)));
    const waiting = holdfast.lock(permits(30), { wait: 60_000 });
    await until(async () => (await holdfast.history()).waiting?.length > 0);
    const { holders, waiters } = await holdfast.get("ram");
    const history = await holdfast.history();
    const weights = (entries) => entries.map(({ weight }) => weight).sort();
    assert.deepEqual([holders, waiters, history.holds, history.abandoned, history.waiting].map(weights), [[40], [30], [24, 40], [25], [30]]);
    await holdfast.unlock(grant);
    await waiting;
  });

  test("that are not valid are rejected with the reason, even inside a lock on the key", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    await holdfast.withLock(permits(64), long, async (signal) => {
      const bad = [0, -1, 1.5, 65, 1e30, NaN, Infinity, "2", true].map(permits);
      for (const keys of [...bad, [{ key: "other", weight: 2 }], [{ key: "ram", mode: "shared", weight: 2 }]]) {
        await assert.rejects(holdfast.hold(keys, { signal, wait: 20_000 }), { code: "invalid", message: /weight/ }, JSON.stringify(keys));
      }
    });
    await assert.rejects(holdfast.lock("ram", { mode: "shared", limit: 64, weight: 2 }), { code: "invalid", message: /weight/ });
  });

  test("of nested locks add up", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    await holdfast.lock(permits(4), long); // could still be released
    await holdfast.withLock(permits(30), long, (signal) =>
      holdfast.withLock(permits(20), { ...long, signal }, async (signal) => {
        await assert.rejects(holdfast.hold(permits(15), { signal, wait: 20_000 }), { code: "deadlock" });
        await assert.rejects(holdfast.hold(permits(14), { signal, wait: 100 }), { code: "locked" });
        await holdfast.withLock(permits(10), { signal }, () => {});
      }),
    );
  });

  test("are needed before nested locks that fill a semaphore count as a deadlock", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    const options = { ...long, mode: "shared", limit: 2 };
    await holdfast.withLock("cpu", options, (signal) =>
      holdfast.withLock("cpu", { ...options, signal }, (signal) =>
        assert.rejects(holdfast.hold("cpu", { ...options, signal, wait: 100 }), { code: "locked" }),
      ),
    );
  });

  test("of nested locks with one uid count once", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    const options = { ...long, uid: "me" };
    await holdfast.withLock(permits(30), options, (signal) =>
      holdfast.withLock(permits(30), { ...options, signal }, (signal) => holdfast.withLock(permits(34), { signal }, () => {})),
    );
  });

  test("of the owners in within add up", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    const grants = await Promise.all([30, 20, 4].map((weight) => holdfast.lock(permits(weight), long)));
    const within = grants.slice(0, 2).map(({ uid }) => uid);
    await assert.rejects(holdfast.hold(permits(15), { within, wait: 20_000 }), { code: "deadlock" });
    await assert.rejects(holdfast.hold(permits(14), { within, wait: 100 }), { code: "locked" });
  });

  test("of 1 are accepted for a key without a limit", async (t) => {
    const { tokens } = await new Holdfast((await serve(t)).url).lock([{ key: "ram", weight: 1 }], long);
    assert.equal(tokens[0].key, "ram");
  });

  test("that wait for a node cause one warning, and no failover", async (t) => {
    const message = "weight: the first weighted lock needs every node";
    const asked = new Set();
    const fetch = async ({ hostname, pathname }) => {
      if (pathname === "/ping") return new Response("pong");
      asked.add(hostname);
      return Response.json({ error: "unavailable", message }, { status: 503 });
    };
    const { mock } = t.mock.method(process, "emitWarning", () => {});
    const holdfast = new Holdfast(["http://a", "http://b"], { fetch, patience: 1_000 });
    await assert.rejects(holdfast.hold(permits(2)), { code: "unavailable", message });
    assert.deepEqual([...asked], ["a"]);
    assert.deepEqual(mock.calls.map((call) => call.arguments[0]), [`waiting for the lock service: ${message}`]);
  });
});
