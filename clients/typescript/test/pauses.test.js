// After a pause, Node runs timers before it reads sockets. That order must cost no response and no connection.
import assert from "node:assert/strict";
import { suite, test } from "node:test";
import { clearInterval, setInterval } from "node:timers";
import { Holdfast } from "holdfast-client";
import { Caller } from "../dist/caller.js";
import { firstReachable } from "../dist/failover.js";
import { Racer } from "../dist/race.js";
import { renewRequests } from "../dist/renew.js";
import { startTimeout } from "../dist/timeout.js";
import { disableRaces, startRelay } from "./relay.js";
import { serve } from "./server.js";
import { respond, useVirtualTime } from "./virtual.js";

const skip = !process.getBuiltinModule && "this version of Node has no getBuiltinModule";

const block = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
const nextTurn = () => new Promise(setImmediate);

/** Resolves in a later turn of the event loop, like I/O that needs `count` round trips. */
async function afterTurns(count) {
  for (let i = 0; i < count; i++) await nextTurn();
}

/** Blocks each turn of the event loop for `ms` until `promise` settles, and returns its result. */
async function blockDuring(promise, ms) {
  let pending = true;
  const result = promise.finally(() => (pending = false));
  result.catch(() => {}); // the caller gets the rejection
  for (await nextTurn(); pending; await nextTurn()) block(ms);
  return result;
}

/** Makes the client believe that the process was paused for 10 s. */
function imitatePause(t) {
  const { now } = Date;
  t.mock.method(Date, "now", () => now() + 10_000);
}

/** Locks a key at the server `url`, and returns a function that makes one attempt to renew it at `via`. */
async function newOwner(t, url, via = url) {
  const { uid, tokens } = await new Holdfast(url).lock("report", { exp: 600_000 });
  const caller = new Caller([new URL(via)], { headers: {}, streams: true, direct: () => true, timeout: 0 });
  t.after(caller.connections.onBroken(() => {})); // marks the client as an owner
  const call = { method: "POST", path: "extend", field: "tokens", streams: true, body: () => ({ uid, tokens, exp: 600_000 }) };
  return async (answerTimeout, late) => (await caller.call({ ...call, answerTimeout, late })).body.tokens.map(({ key }) => key);
}

suite("after a pause, an owner", { timeout: 120_000, skip }, () => {
  for (const [name, fault] of [
    ["renews on its open stream while new connections hang", (relay) => (relay.fate = "hangs")],
    ["renews on a new stream if a router has dropped the old one", (relay) => relay.streams()[0].stall()],
  ]) {
    test(name, async (t) => {
      disableRaces(t);
      const { url } = await serve(t);
      const relay = await startRelay(t, url);
      const renew = await newOwner(t, url, relay.url);
      await renew(60_000);
      fault(relay);
      imitatePause(t);
      assert.deepEqual(await renew(10_000), ["report"]);
    });
  }
});

suite("while the event loop is blocked", { timeout: 120_000, skip }, () => {
  test("the response to a renewal is read, although its timeout has passed", async (t) => {
    const renew = await newOwner(t, (await serve(t)).url);
    await renew(60_000);
    await nextTurn(); // timers are next
    const renewing = renew(500);
    await new Promise(process.nextTick); // the request is written
    block(3_000);
    assert.deepEqual(await renewing, ["report"]);
  });

  test("an HTTP request has enough turns for a new connection", async () => {
    const fetch = async (_, { signal }) => {
      await afterTurns(4);
      signal.throwIfAborted();
      return Response.json({ locked: false });
    };
    const caller = new Caller([new URL("https://127.0.0.1:3000")], { headers: {}, fetch, direct: () => false, timeout: 0 });
    const checking = caller.call({ method: "POST", path: "check", field: "locked", answerTimeout: 50 });
    assert.deepEqual((await blockDuring(checking, 100)).body, { locked: false });
  });

  test("a handshake has enough turns", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url, { patience: 0 });
    await nextTurn();
    const checking = holdfast.check("report");
    await new Promise(process.nextTick); // the handshake starts
    block(5_200);
    assert.equal(await checking, false);
  });

  test("the unlock at the end of withLock is still sent", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    await holdfast.withLock("report", { exp: 600_000 }, async () => {
      await nextTurn();
      imitatePause(t); // the unlock needs a new connection
      process.nextTick(block, 5_200);
    });
    assert.equal(await holdfast.check("report"), false);
  });

  test("the unlock at the end of withLock leaves a silent server", async () => {
    let unlockedAt;
    const fetch = async ({ hostname, pathname }, init) => {
      if (pathname === "/lock") return Response.json({ uid: "worker", tokens: [{ key: "report", version: 1 }] });
      if (hostname === "127.0.0.1") return respond(init, undefined);
      await afterTurns(2);
      init.signal.throwIfAborted();
      unlockedAt = hostname;
      return Response.json({ unlocked: ["report"] });
    };
    const holdfast = new Holdfast(["http://127.0.0.1:3000", "http://127.0.0.2:3000"], { fetch });
    await blockDuring(holdfast.withLock("report", { exp: 600_000, wait: 0 }, () => {}), 850);
    assert.equal(unlockedAt, "127.0.0.2");
  });

  test("a race can be won", async () => {
    const handshake = (_, signal) => afterTurns(4).then(() => !signal.aborted);
    const racer = new Racer();
    racer.noteHandshake(10);
    const onlySecond = async (number, signal) => number === 1 && handshake(number, signal);
    assert.equal(await blockDuring(racer.run([0, 10, 20], onlySecond), 50), true);
  });

  test("a new client finds the server that accepts connections", async () => {
    const [dead, live] = [{ accepts: () => new Promise(() => {}) }, { accepts: () => afterTurns(2).then(() => true) }];
    await nextTurn();
    const choosing = firstReachable([dead, live]);
    block(3_100);
    assert.equal(await choosing, live);
  });

  test("a waiting HTTP request stays open until its replacement can have arrived", async () => {
    const signals = [];
    const request = async (signal) => {
      if (signals.push(signal) !== 2) return new Promise(() => {});
      await afterTurns(4);
      return signals[0].aborted ? "closed" : "open";
    };
    assert.equal(await blockDuring(renewRequests(request, { interval: 40, overlap: 20 }), 50), "open");
  });
});

suite("with blocking steps of 1 s, a lock", { timeout: 120_000, skip }, () => {
  const step = 1_000;

  for (const [name, delays] of [
    ["leaves a silent server in time", { "127.0.0.1": undefined, "127.0.0.2": step }],
    ["counts a renewal that is read after its timeout", { "127.0.0.1": 4 * step }],
  ]) {
    test(name, async (t) => {
      useVirtualTime(t);
      const body = () => Response.json({ uid: "worker", tokens: [{ key: "report", version: 1 }] });
      const fetch = async (url, init) => (url.pathname === "/extend" ? respond(init, delays[url.hostname], body) : body());
      const urls = Object.keys(delays).map((host) => `http://${host}:3000`);
      const hold = await new Holdfast(urls, { fetch }).hold("report", { exp: 10_000 });
      for (let turn = 0; turn < 30; turn++) {
        await nextTurn();
        t.mock.timers.tick(step);
      }
      assert.equal(hold.over, undefined);
    });
  }

  test("gives up on a silent stream in the turn of its timeout, and still reads the response", async (t) => {
    disableRaces(t);
    const { url } = await serve(t);
    const relay = await startRelay(t, url);
    const renew = await newOwner(t, url, relay.url);
    await renew(60_000);
    const [stream] = relay.streams();
    stream.stall();
    let renewing;
    const renewed = new Promise((late) => (renewing = renew(step / 2, late).catch(({ code }) => code)));
    await nextTurn();
    const laterTimer = new Promise((resolve) => setTimeout(resolve, step / 2, "still waiting"));
    block(step);
    assert.equal(await Promise.race([renewing, laterTimer]), "unavailable");
    stream.resume();
    assert.equal((await renewed)[0].key, "report");
  });
});

suite("the TTL counts from the request of a renewal", () => {
  for (const [name, delay] of [
    ["whose response is slow", 1_500],
    ["whose response is read after its timeout", 2_100],
  ]) {
    test(name, async (t) => {
      const advance = useVirtualTime(t);
      const body = () => Response.json({ uid: "worker", tokens: [{ key: "report", version: 1 }] });
      let renewed; // when the only successful renewal was sent
      const fetch = async (url, init) => {
        if (url.pathname !== "/extend") return body();
        if (renewed !== undefined) return respond(init, undefined, body);
        renewed = Date.now();
        return respond({ signal: new AbortController().signal }, delay, body);
      };
      const hold = await new Holdfast("http://127.0.0.1:3000", { fetch }).hold("report", { exp: 10_000 });
      await advance(7_000);
      const usable = Date.now() + hold.left() - renewed;
      await advance(10_000);
      assert.ok(usable > 8_000 && usable <= 9_000, `the lock is used for ${usable} ms after the request`);
    });
  }
});

suite("a timeout", () => {
  for (const [name, pause, expected] of [
    ["is not longer than requested if the program runs", 0, 2_000],
    ["is not extended by a pause that ends well before it", 1_000, 2_000],
    ["expires soon after a pause that outlasts it", 5_000, 5_500],
  ]) {
    test(name, async (t) => {
      const advance = useVirtualTime(t);
      const began = Date.now();
      let took;
      startTimeout(2_000, () => (took = Date.now() - began));
      t.mock.timers.tick(pause);
      await advance(10_000);
      assert.equal(took, expected);
    });
  }
});

test("withLock gives up its unlock although fake timers no longer advance", { timeout: 30_000 }, async (t) => {
  const keepAlive = setInterval(() => {}, 1_000);
  t.after(() => clearInterval(keepAlive));
  const fetch = async ({ pathname }) => {
    if (pathname !== "/lock") throw new TypeError("fetch failed");
    return Response.json({ uid: "worker", tokens: [{ key: "report", version: 1 }] });
  };
  const running = new Holdfast("http://127.0.0.1:3000", { fetch }).withLock("report", { exp: 10_000, wait: 0 }, (signal) => {
    t.mock.method(globalThis, "setTimeout", () => 0); // like Jest and Vitest, this leaves AbortSignal.timeout alone
    imitatePause(t);
    signal.throwIfAborted();
  });
  await assert.rejects(running, { code: "lost" });
});
