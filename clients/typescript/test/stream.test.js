// Calls that share a WebSocket: what becomes of them when it breaks, is silent or full, and when they are given up.
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { suite, test } from "node:test";
import { promisify } from "node:util";
import { Holdfast } from "holdfast-client";
import { disableRaces } from "./relay.js";
import { serve, timeout, until, untilWaiting } from "./server.js";

const text = 0x81; // begins a message
const [ping, pong] = [0x89, 0x8a]; // begin the control frames of a heartbeat

/**
 * Starts a proxy before a server. It counts streams, their messages and lock requests over HTTP, can delay all data by some ms, and can
 * end all connections. `change` may change what the server sends.
 */
async function serveLine(t, url, { delay = 0, change = (data) => data } = {}) {
  const line = { streams: 0, messages: 0, plainLocks: 0, open: 0, pings: 0, pongs: 0 };
  const sockets = new Set();
  const proxy = createServer((client) => {
    const server = connect(new URL(url).port, "127.0.0.1");
    line.open++;
    client.on("close", () => line.open--);
    client.on("data", (data) => {
      if (data.includes("GET /stream")) line.streams++;
      if (data.includes("POST /lock")) line.plainLocks++;
      if (data[0] === text) line.messages++;
      if (data[0] === ping) line.pings++;
    });
    server.on("data", (data) => {
      if (data[0] === pong) line.pongs++;
    });
    const pass = (from, to, change) => {
      sockets.add(from);
      from.on("data", (data) => (delay ? setTimeout(() => to.write(change(data)), delay) : to.write(change(data))));
      from.on("error", () => {}).on("close", () => to.destroy());
    };
    pass(client, server, (data) => data);
    pass(server, client, change);
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  line.url = `http://127.0.0.1:${proxy.address().port}`;
  line.cut = () => {
    for (const socket of sockets) socket.destroy();
    sockets.clear();
  };
  t.after(() => {
    proxy.close();
    line.cut();
  });
  return line;
}

suite("the stream", { timeout: 240_000 }, () => {
  test("calls that are made at once share a message", async (t) => {
    disableRaces(t);
    const line = await serveLine(t, (await serve(t)).url);
    const holdfast = new Holdfast(line.url);
    await holdfast.check("x");
    const before = line.messages;
    const grants = await Promise.all(Array.from({ length: 100 }, (_, i) => holdfast.lock(`${i}`, { exp: 60_000 })));
    assert.equal(line.messages, before + 1);
    const unlocked = await Promise.all(grants.map((grant) => holdfast.unlock(grant)));
    assert.deepEqual(unlocked, Array.from({ length: 100 }, (_, i) => [`${i}`]));
    assert.deepEqual([line.streams, line.plainLocks], [1, 0]);
  });

  test("requests and answers may be long, and have any character", async (t) => {
    const { url } = await serve(t);
    const line = await serveLine(t, url);
    const holdfast = new Holdfast(line.url);
    for (const length of [1, 20, 60, 120, 400]) {
      const keys = Array.from({ length: 256 }, (_, i) => `${i}/🔑${"ü".repeat(length / 2)}`);
      const { tokens, ...grant } = await holdfast.lock(keys, { exp: 60_000 });
      assert.deepEqual(tokens.map(({ key }) => key), keys);
      assert.deepEqual(await holdfast.unlock({ ...grant, tokens }), keys);
    }
    assert.equal(line.plainLocks, 0);
  });

  test("calls that a stream cannot carry are refused as they are over HTTP", async (t) => {
    const holdfast = new Holdfast((await serve(t, "--max-body", "2000")).url);
    const waiting = holdfast.lock("x", { exp: 60_000 }).then(() => holdfast.lock("x", { wait: 60_000 }));
    await untilWaiting(holdfast, "x", 1);
    for (const option of ["id", "op", "bind", "request"]) {
      await assert.rejects(holdfast.lock("y", { [option]: 1 }), { code: "invalid", message: `unknown field "${option}"` });
    }
    await assert.rejects(holdfast.check(), { code: "invalid" });
    await assert.rejects(holdfast.check("half an emoji: \ud83d"), { code: "invalid" });
    await holdfast.lock("z", { note: "cut off: \ud83d" });
    assert.equal((await holdfast.get("z")).holders[0].note, "cut off: \ufffd");
    await assert.rejects(holdfast.check(Array.from({ length: 50 }, (_, i) => `${i}`.repeat(30))), { code: "too_large" });
    assert.equal((await holdfast.get("x")).waiters.length, 1); // the stream has not ended
    await holdfast.force("x");
    await waiting;
  });

  test("a program that sets how requests are sent gets them over HTTP", async (t) => {
    disableRaces(t);
    const line = await serveLine(t, (await serve(t)).url);
    const dispatcherKey = Symbol.for("undici.globalDispatcher.1");
    const { fetch, [dispatcherKey]: dispatcher } = globalThis;
    t.after(() => Object.assign(globalThis, { fetch, [dispatcherKey]: dispatcher }));
    const pair = async (options) => {
      const holdfast = new Holdfast(line.url, options);
      await holdfast.unlock(await holdfast.lock("x", { exp: 60_000 }));
    };
    await pair({ fetch });
    await pair({ headers: { "x-tenant": "a" } });
    globalThis.fetch = (input, init) => fetch(input, init);
    await pair();
    globalThis.fetch = fetch;
    globalThis[dispatcherKey] = { dispatch: (request, handler) => dispatcher.dispatch(request, handler) };
    await pair();
    assert.deepEqual([line.plainLocks, line.streams], [4, 0]);
    globalThis[dispatcherKey] = dispatcher;
    await pair();
    assert.deepEqual([line.plainLocks, line.streams], [4, 1]);
  });

  test("the option direct decides whether the global fetch is bypassed", async (t) => {
    disableRaces(t);
    const line = await serveLine(t, (await serve(t)).url);
    await new Holdfast(line.url, { direct: false }).lock("x", { exp: 60_000 });
    assert.deepEqual([line.plainLocks, line.streams], [1, 0]);
    const { mock } = t.mock.method(globalThis, "fetch");
    const holdfast = new Holdfast(line.url, { direct: true });
    await holdfast.lock("y", { exp: 60_000 });
    assert.equal((await holdfast.list()).locks.length, 2);
    assert.deepEqual([line.plainLocks, line.streams, mock.callCount()], [1, 1, 0]);
  });

  test("more calls than a stream carries take another one", async (t) => {
    disableRaces(t);
    const line = await serveLine(t, (await serve(t)).url);
    const holdfast = new Holdfast(line.url);
    const first = await holdfast.lock("x", { exp: 600_000 });
    const stop = new AbortController();
    const waiting = Array.from({ length: 5_000 }, () => holdfast.lock("x", { wait: 60_000, signal: stop.signal }).catch(() => "gone"));
    await until(async () => (await holdfast.get("x", { limit: 1 })).queue_length === waiting.length);
    assert.equal(line.streams, 2);
    stop.abort();
    assert.deepEqual(new Set(await Promise.all(waiting)), new Set(["gone"]));
    assert.deepEqual(await holdfast.unlock(first), ["x"]);
    await until(async () => !(await holdfast.check("x")));
  });

  for (const [owner, options] of Object.entries({ "an owner of its own": {}, "a named owner": { uid: "me" } })) {
    test(`a lock request of ${owner} that is given up at any moment leaves nothing behind`, async (t) => {
      const { url } = await serve(t);
      const direct = new Holdfast(url);
      const distant = new Holdfast((await serveLine(t, url, { delay: 20 })).url);
      await distant.check("x");
      const earlier = await direct.lock("earlier", { uid: "me", exp: 60_000 });
      const holds = [];
      for (const call of ["lock", "hold"]) {
        const keys = Array.from({ length: 30 }, (_, i) => `${call}/${i}`);
        await Promise.all(
          keys.map(async (key, i) => {
            const signal = AbortSignal.timeout(2 * i);
            const got = await distant[call]([key, "earlier"].slice(0, options.uid ? 2 : 1), { ...options, exp: 600_000, signal }).catch(() => undefined);
            if (call === "lock" && got) await direct.unlock({ ...got, tokens: got.tokens.slice(0, 1) });
            if (call === "hold" && got) {
              holds.push(got);
              await direct.unlock({ uid: got.uid, tokens: got.tokens.slice(0, 1) });
            }
          }),
        );
        await until(async () => !(await direct.check(keys)));
      }
      assert.deepEqual(await direct.unlock(earlier), ["earlier"]);
      await Promise.all(holds.map((hold) => hold.unlock())); // otherwise they keep Node running until they have expired
    });
  }

  // A follower sends this response if the leader's grant reaches it too late.
  test("an aborted request is released if the server reports an unknown outcome", async (t) => {
    const { url } = await serve(t);
    const stop = new AbortController();
    const change = (data) => {
      if (stop.signal.aborted || !data.includes('"tokens"')) return data;
      stop.abort();
      const { id } = JSON.parse(data.subarray(data.indexOf('{"')));
      const response = JSON.stringify({ id, status: 499, error: "cancelled", message: "withdrawn", outcome: "unknown" });
      return Buffer.from([text, response.length, ...Buffer.from(response)]);
    };
    const holdfast = new Holdfast((await serveLine(t, url, { change })).url);
    await assert.rejects(holdfast.lock("x", { exp: 600_000, signal: stop.signal }), { name: "AbortError" });
    await until(async () => !(await holdfast.check("x")));
  });

  test("a hold is extended soon when its stream breaks, and a request that waits goes on", async (t) => {
    const { url } = await serve(t);
    const line = await serveLine(t, url);
    const [direct, holdfast] = [new Holdfast(url), new Holdfast(line.url)];
    const hold = await holdfast.hold("x", { exp: 600_000 });
    const next = holdfast.hold("x");
    await untilWaiting(direct, "x", 1);
    const holder = async () => (await direct.get("x")).holders[0];
    // The time from the grant to the expiry changes only when the lock is renewed.
    const lifetime = ({ held, exp }) => held + exp;
    try {
      const before = lifetime(await holder());
      await until(async () => (await holder()).held > 1_000);
      line.cut();
      await until(async () => lifetime(await holder()) > before + 500);
    } finally {
      await hold.unlock(); // otherwise it keeps Node running until it has expired
      await (await next).unlock();
    }
  });

  test("a request that waits at a server which falls silent goes to the next one soon", async (t) => {
    const { url } = await serve(t);
    let silent = false;
    const line = await serveLine(t, url, { change: (data) => (silent ? Buffer.alloc(0) : data) });
    const direct = new Holdfast(url);
    const first = await direct.lock("x", { exp: 600_000 });
    const waiting = new Holdfast([line.url, url]).hold("x");
    await untilWaiting(direct, "x", 1);
    silent = true;
    const began = performance.now();
    await direct.unlock(first);
    const hold = await waiting;
    const took = performance.now() - began;
    assert.ok(took < 20_000, `after ${took} ms`); // 3 s on an idle machine
    await hold.unlock();
  });

  test("the first call after the process stood still takes another connection", async (t) => {
    disableRaces(t);
    const line = await serveLine(t, (await serve(t)).url);
    const holdfast = new Holdfast(line.url);
    await holdfast.check("x");
    const { now } = Date;
    t.mock.method(Date, "now", () => now() + 10_000); // no timer has run since then
    await holdfast.check("x");
    await holdfast.check("x");
    assert.equal(line.streams, 2);
  });

  test("a connection without calls and holds is closed, by the program or after a minute", async (t) => {
    disableRaces(t);
    const line = await serveLine(t, (await serve(t)).url);
    const closed = new Holdfast(line.url);
    const hold = await closed.hold("x", { exp: 600_000 });
    const waiting = closed.lock("x", { wait: 60_000 });
    await untilWaiting(closed, "x", 1);
    closed.close();
    assert.ok(hold.held());
    await hold.unlock();
    await closed.unlock(await waiting);
    assert.equal(line.streams, 1);
    const { open } = line; // Node itself closes those of HTTP
    await closed[Symbol.asyncDispose]();
    await until(() => line.open < open);
    assert.equal(await closed.check("x"), false);
    assert.equal(line.streams, 2);

    t.mock.timers.enable({ apis: ["setInterval"] });
    const other = await serveLine(t, line.url);
    await new Holdfast(other.url).check("x");
    let seconds = 0;
    for (; other.open > 0; seconds++) {
      t.mock.timers.tick(1_000);
      await new Promise((resolve) => setTimeout(resolve, 20));
      await until(() => other.pongs >= other.pings || other.open === 0); // the mocked clock must not outrun the server
    }
    assert.ok(seconds >= 60, `closed after ${seconds} s`);
  });

  test("an open stream does not keep Node running", async (t) => {
    const { url } = await serve(t);
    const program = `
      const { Holdfast } = await import("holdfast-client");
      const holdfast = new Holdfast(${JSON.stringify(url)});
      await holdfast.withLock("x", {}, () => console.log("at work"));`;
    const options = { cwd: import.meta.dirname, timeout };
    const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], options);
    assert.equal(stdout, "at work\n");
  });
});
