// A connection that breaks: the server may have lost what it had in memory, so each hold is extended soon.
import assert from "node:assert/strict";
import { mock, suite, test } from "node:test";
import { Holdfast } from "holdfast-client";
import { serveHTTP, until } from "./server.js";

const exp = 600_000; // a hold is extended after a third of it
const granted = { tokens: [{ key: "x", version: 7 }], lost: [], exp, unlocked: ["x"] };

suite("broken connections", { timeout: 120_000 }, () => {
  test("a request that fails makes the other holds of the client extend within a second, not all at once", async (t) => {
    let extensions = 0;
    let broken = false;
    const holdfast = new Holdfast("http://server", {
      patience: 0,
      fetch: async ({ pathname }, { body }) => {
        if (broken) throw new TypeError("fetch failed");
        if (pathname === "/extend") extensions++;
        const { keys, tokens = [{ key: keys, version: 7 }] } = JSON.parse(body);
        return Response.json({ ...granted, tokens });
      },
    });
    mock.timers.enable({ apis: ["setTimeout"] });
    t.after(() => mock.timers.reset());
    const holds = await Promise.all(Array.from({ length: 10 }, (_, i) => holdfast.hold(`${i}`, { exp, wait: 0 })));
    let random = 0;
    mock.method(Math, "random", () => (random += 0.05));
    t.after(() => mock.restoreAll());
    broken = true;
    await assert.rejects(holdfast.lock("y"), { code: "unavailable" });
    broken = false;
    const after = async (ms) => {
      mock.timers.tick(ms);
      for (let i = 0; i < 20; i++) await new Promise(setImmediate);
      return extensions;
    };
    const first = await after(300);
    assert.ok(first > 0 && first < 10, `${first} holds were extended after 300 ms`);
    assert.equal(await after(700), 10);
    await Promise.all(holds.map((hold) => hold.unlock()));
  });

  test("a connection that the server ends between two requests does so as well", async (t) => {
    const sockets = new Set();
    let extensions = 0;
    const url = await serveHTTP(t, ({ url, socket }, response) => {
      sockets.add(socket);
      if (url === "/extend") extensions++;
      response.end(JSON.stringify(granted));
    });
    const hold = await new Holdfast(url).hold("x", { exp, wait: 0 });
    for (const socket of sockets) socket.destroy();
    await until(() => extensions > 0);
    await hold.unlock();
  });
});
