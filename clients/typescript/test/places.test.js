// A request keeps its place in the queue when a proxy ends its connection.
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { test } from "node:test";
import { Holdfast } from "holdfast-client";
import { serve, until, untilWaiting } from "./server.js";

/** Starts a proxy before a server. It counts lock requests, and can end all connections. */
async function serveProxy(t, url) {
  const connections = new Set();
  const passed = { locks: 0 };
  const proxy = createServer((client) => {
    const server = connect(new URL(url).port, "127.0.0.1");
    const text = 0x81; // begins the message of a stream
    client.on("data", (data) => (passed.locks += data[0] === text || data.includes("POST /lock") ? 1 : 0));
    for (const [from, to] of [[client, server], [server, client]]) {
      connections.add(from);
      from.on("error", () => {}).on("close", () => to.destroy());
      from.pipe(to);
    }
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  const cut = () => {
    for (const connection of connections) connection.destroy();
    connections.clear();
  };
  t.after(() => {
    proxy.close();
    cut();
  });
  return { url: `http://127.0.0.1:${proxy.address().port}`, cut, passed };
}

for (const [way, options] of Object.entries({ "on a stream": {}, "over HTTP": { fetch } })) {
  test(`a request that waits ${way} keeps its place when a proxy restarts`, async (t) => {
    const { url } = await serve(t);
    const proxy = await serveProxy(t, url);
    const direct = new Holdfast(url);
    const first = await direct.hold("x");
    const order = [];
    const enqueue = async (holdfast, name) => {
      const hold = await holdfast.hold("x");
      order.push(name);
      await hold.unlock();
    };
    const proxied = new Holdfast(proxy.url, options);
    const away = enqueue(proxied, "behind the proxy");
    await untilWaiting(direct, "x", 1);
    const other = enqueue(direct, "direct");
    await untilWaiting(direct, "x", 2);
    proxy.cut();
    await until(() => proxy.passed.locks === 2);
    // The server must receive the resent request before the unlock. It reads a stream in order, so a later response proves that. Over
    // HTTP nothing does, so allow it time.
    assert.equal(await proxied.check("x"), true);
    if (options.fetch) await new Promise((resolve) => setTimeout(resolve, 1_500));
    await first.unlock();
    await Promise.all([away, other]);
    assert.deepEqual(order, ["behind the proxy", "direct"]);
  });
}
