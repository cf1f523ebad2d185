// Servers that have too many connections or requests at the moment.
import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { once } from "node:events";
import { connect } from "node:net";
import { mock, suite, test } from "node:test";
import { Holdfast } from "holdfast-client";
import { serve, until } from "./server.js";

/** Takes all connections that a server has left, and returns a function that ends them. */
async function fill(t, url) {
  const sockets = [];
  const leave = () => sockets.splice(0).forEach((socket) => socket.destroy());
  t.after(leave);
  for (;;) {
    const socket = connect(new URL(url).port, "127.0.0.1").on("error", () => {});
    socket.write("GET /ping HTTP/1.1\r\nHost: a\r\n\r\n");
    const [answer] = await once(socket, "data");
    if (answer.includes(" 429 ")) return leave;
    sockets.push(socket);
  }
}

const ways = { "over the stream": {}, "over HTTP": { fetch } };

suite("busy servers", { timeout: 120_000 }, () => {
  for (const [way, options] of Object.entries(ways)) {
    test(`a client waits for a free connection, ${way}`, async (t) => {
      const { url } = await serve(t, "--max-connections", "3");
      const leave = await fill(t, url);
      let left = false;
      setTimeout(() => (left = leave() === undefined), 500);
      const hold = await new Holdfast(url, options).hold("x");
      assert.ok(left);
      await hold.unlock();
    });

    test(`the refusal stays \`limit\` when the patience is over, ${way}`, async (t) => {
      const { url } = await serve(t, "--max-connections", "3");
      await fill(t, url);
      const holdfast = new Holdfast(url, { ...options, patience: 1_500 });
      for (const call of [() => holdfast.hold("x"), () => holdfast.get("x")]) {
        await assert.rejects(call, { code: "limit", message: /connections/ });
      }
    });

    test(`a hold at a full server is extended, ${way}`, async (t) => {
      const { url } = await serve(t, "--max-connections", "3");
      const holdfast = new Holdfast(url, options);
      const hold = await holdfast.hold("x", { exp: 3_000 });
      await fill(t, url);
      const began = performance.now();
      await until(() => performance.now() - began > 4_000 || !hold.held());
      assert.equal(hold.over, undefined);
      await hold.unlock();
    });
  }

  test("the next server is asked at once", async (t) => {
    const [full, other] = [await serve(t, "--max-connections", "3"), await serve(t)];
    await fill(t, full.url);
    const holdfast = new Holdfast([full.url, other.url], { patience: 0 });
    assert.equal((await holdfast.lock("x")).tokens.length, 1);
  });

  test("the last word of the servers counts", async () => {
    const answers = {
      busy: () => new Response('{"error":"limit","message":"connections","busy":true}', { status: 429 }),
      leaderless: () => new Response('{"error":"unavailable","message":"no leader"}', { status: 503 }),
      away: () => Promise.reject(new TypeError("fetch failed", { cause: { code: "ECONNREFUSED" } })),
      reset: () => Promise.reject(new TypeError("fetch failed", { cause: { code: "ECONNRESET" } })),
    };
    for (const [rounds, code] of [
      ["busy busy", "limit"],
      ["busy away", "limit"],
      ["leaderless busy", "limit"],
      ["busy busy reset away", "limit"],
      ["busy busy away away", "unavailable"],
      ["busy busy away away reset reset", "unavailable"],
      ["reset reset", "unavailable"],
    ]) {
      const left = rounds.split(" ");
      // With the last answer, the patience is over.
      const clock = mock.method(performance, "now", () => (left.length > 0 ? 0 : 59_999));
      try {
        const holdfast = new Holdfast(["http://a", "http://b"], { fetch: () => answers[left.shift()](), patience: 60_000 });
        await assert.rejects(holdfast.check("x"), { code }, rounds);
      } finally {
        clock.mock.restore();
      }
    }
  });

  test("a crowd does not return at once", async (t) => {
    const pauses = [];
    const crowd = new AsyncLocalStorage(); // The clients of earlier tests may still start timers.
    const realSetTimeout = setTimeout;
    t.mock.method(globalThis, "setTimeout", (callback, ms, ...args) => {
      if (!crowd.getStore()) return realSetTimeout(callback, ms, ...args);
      pauses.push(ms);
    });
    const fetch = async () => ({
      status: 429,
      headers: new Headers({ "retry-after": "1" }),
      text: async () => '{"error":"limit","message":"connections","busy":true}',
    });
    for (let i = 0; i < 100; i++) void crowd.run(pauses, () => new Holdfast("http://server", { fetch }).check("x"));
    await new Promise(setImmediate);
    const between = pauses.filter((ms) => ms >= 1_000 && ms <= 2_000);
    assert.equal(between.length, 100);
    assert.ok(Math.max(...between) - Math.min(...between) > 600);
  });
});
