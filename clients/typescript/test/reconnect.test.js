// A client whose only address is a load balancer that leaves connections open.
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { suite, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { Holdfast } from "holdfast-client";
import { ReconnectLimit } from "../dist/reconnect.js";
import { disableRaces } from "./relay.js";
import { serve, until, untilWaiting } from "./server.js";
import { useVirtualTime } from "./virtual.js";

const unavailable = { status: 503, error: "unavailable", message: "no leader" };
const busy = { status: 429, error: "limit", message: "busy", busy: true };

/** Returns `rejection` in the form of `response`, which is an HTTP response or a short WebSocket frame. */
function replaceResponse(response, rejection) {
  if (response.startsWith("HTTP")) {
    const body = JSON.stringify(rejection);
    return `HTTP/1.1 ${rejection.status} Error\r\ncontent-length: ${body.length}\r\n\r\n${body}`;
  }
  const body = JSON.stringify({ id: JSON.parse(response.slice(2)).id, ...rejection });
  return Buffer.from([0x81, body.length, ...Buffer.from(body)]);
}

/** Starts a TCP proxy. After a call of `reject`, the existing connections reject every check. */
async function balancer(t, url) {
  disableRaces(t);
  const connections = [];
  const proxy = createServer((client) => {
    const server = connect(new URL(url).port, "127.0.0.1");
    const connection = { client };
    connections.push(connection);
    client.on("error", () => {}).on("close", () => server.destroy()).pipe(server);
    server.on("error", () => {}).on("data", (data) => {
      const rejects = connection.rejection && data.includes('"locked":');
      client.write(rejects ? replaceResponse(data.toString("latin1"), connection.rejection) : data);
    });
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  t.after(() => {
    for (const { client } of connections) client.destroy();
    proxy.close();
  });
  const reject = (rejection) => connections.forEach((connection) => (connection.rejection = rejection));
  return { url: `http://127.0.0.1:${proxy.address().port}`, reject, connections, drain: () => proxy.close() };
}

for (const [name, options] of [["a stream", {}], ["plain HTTP", { headers: { "x-team": "billing" } }]]) {
  suite(`one address, over ${name}`, { timeout: 120_000 }, () => {
    /** Returns a client that does not retry. Over HTTP, it has several pooled connections. */
    async function connected(t) {
      const { url } = await serve(t);
      const proxy = await balancer(t, url);
      const holdfast = new Holdfast(proxy.url, { ...options, patience: 0 });
      const direct = new Holdfast(url);
      const grant = await direct.lock("x", { exp: 120_000 });
      const waiter = holdfast.lock("x", { wait: 120_000 });
      await untilWaiting(direct, "x", 1);
      await Promise.all(["a", "b", "c"].map((key) => holdfast.check(key)));
      await setImmediate(); // fetch reuses a connection only in the next turn of the event loop
      return { proxy, holdfast, handOver: () => Promise.all([waiter, direct.unlock(grant)]) };
    }

    test("a client leaves a node that cannot serve, without interrupting its waiter", async (t) => {
      const { proxy, holdfast, handOver } = await connected(t);
      proxy.reject(unavailable);
      await assert.rejects(holdfast.check("x"), { code: "unavailable" });
      assert.equal(await holdfast.check("x"), true);
      await handOver();
    });

    test("a client stays on a busy node", async (t) => {
      const { proxy, holdfast, handOver } = await connected(t);
      proxy.reject(busy);
      await assert.rejects(holdfast.check("x"), { code: "limit" });
      await assert.rejects(holdfast.check("x"), { code: "limit" });
      await handOver();
    });
  });
}

test("a replaced stream delivers a cancellation before it closes", async (t) => {
  const { url } = await serve(t);
  const proxy = await balancer(t, url);
  const [holdfast, direct] = [new Holdfast(proxy.url, { patience: 0 }), new Holdfast(url)];
  const grant = await direct.lock("x", { exp: 120_000 });
  const stop = new AbortController();
  const waiter = holdfast.lock("x", { wait: 120_000, signal: stop.signal });
  await untilWaiting(direct, "x", 1);
  proxy.reject(unavailable);
  await assert.rejects(holdfast.check("x"), { code: "unavailable" });
  stop.abort();
  await assert.rejects(waiter, { name: "AbortError" });
  await until(() => proxy.connections[0].client.destroyed, 30_000);
  await direct.unlock(grant);
  await direct.lock("x");
  assert.equal(proxy.connections.length, 1, "the client had to clean up over another connection");
});

test("an owner keeps its old stream until it has a new one", async (t) => {
  const { url } = await serve(t);
  const [draining, healthy] = [await balancer(t, url), await balancer(t, url)];
  const owners = [];
  for (const proxy of [draining, healthy]) {
    const holdfast = new Holdfast(proxy.url, { patience: 0 });
    owners.push({ holdfast, hold: await holdfast.hold(proxy.url, { exp: 120_000 }) });
    proxy.reject(unavailable);
    await assert.rejects(holdfast.check("x"), { code: "unavailable" });
    proxy.reject(undefined);
  }
  draining.drain();
  await owners[1].holdfast.check("x");
  await until(() => healthy.connections[0].client.destroyed, 30_000);
  assert.equal(await owners[0].holdfast.check(draining.url), true);
  for (const { hold } of owners) await hold.unlock();
});

test("reconnects become less frequent during an outage", async (t) => {
  const advance = useVirtualTime(t);
  const limit = new ReconnectLimit();
  const allowed = [];
  for (let second = 0; second < 64; second++) {
    const outage = second < 30 || second >= 60;
    if (outage && limit.allow({ monotonic: performance.now() })) allowed.push(second);
    await advance(1_000);
  }
  assert.deepEqual(allowed, [0, 1, 3, 7, 15, 23, 60, 61, 63]);
});
