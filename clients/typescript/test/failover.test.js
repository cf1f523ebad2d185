// When the client leaves a server that has fallen silent, and when it stays.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import net from "node:net";
import { join } from "node:path";
import { ReadableStream } from "node:stream/web";
import { suite, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Holdfast } from "holdfast-client";
import { PongTimeout } from "../dist/commonjs/silence.js";
import { disableRaces } from "./relay.js";
import { newCertificate, serve, serveHTTP, until, untilWaiting } from "./server.js";
import { respond, useVirtualTime } from "./virtual.js";

const skip = !process.getBuiltinModule && "this version of Node has no getBuiltinModule";

const textFrame = 0x81; // the first byte of a WebSocket message

/** Starts a TCP relay in front of a server. It drops all data while `silent` is set, and counts messages and resets. */
async function serveRelay(t, url) {
  const { protocol, port } = new URL(url);
  const relay = { silent: false, messages: 0, resets: 0, open: new Set() };
  const listener = net.createServer((client) => {
    const server = net.connect(port, "127.0.0.1").on("error", () => {});
    relay.open.add(client);
    client.on("data", (data) => relay.silent || server.write(data));
    server.on("data", (data) => relay.silent || client.write(data));
    client.on("data", (data) => data[0] === textFrame && relay.messages++);
    client.on("error", ({ code }) => code === "ECONNRESET" && relay.resets++);
    client.on("close", () => {
      relay.open.delete(client);
      server.destroy();
    });
  });
  await once(listener.listen(0, "127.0.0.1"), "listening");
  t.after(() => {
    listener.close();
    for (const client of relay.open) client.destroy();
  });
  return Object.assign(relay, { url: `${protocol}//127.0.0.1:${listener.address().port}` });
}

suite("a new client", { timeout: 120_000, skip }, () => {
  const serveCheck = (t, locked, delay) => serveHTTP(t, (_, response) => setTimeout(() => response.end(JSON.stringify({ locked })), delay));

  test("sends no request to a first server that accepts no connection", async (t) => {
    const [first, second] = [await serveCheck(t, false, 0), await serveCheck(t, true, 0)];
    const { connect } = net.Socket.prototype;
    const attempts = [];
    // A socket whose lookup never ends behaves like one whose packets are dropped.
    t.mock.method(net.Socket.prototype, "connect", function (...args) {
      const { port } = args.flat()[0];
      if (String(port) !== new URL(first).port) return connect.apply(this, args);
      attempts.push(this);
      return connect.call(this, { port, host: "dead.test", lookup: () => {} });
    });
    assert.equal(await new Holdfast([first, second]).check("x"), true);
    assert.deepEqual(attempts.map(({ bytesWritten, destroyed }) => [bytesWritten, destroyed]), [[0, true]]);
  });

  test("uses a first server that is slow to respond", async (t) => {
    assert.equal(await new Holdfast([await serveCheck(t, true, 1_000), await serveCheck(t, false, 0)]).check("x"), true);
  });
});

suite("a silent WebSocket", { timeout: 120_000, skip }, () => {
  test("is left if another server responds, and the request keeps its queue position", async (t) => {
    const { url } = await serve(t);
    const [relay, next, direct] = [await serveRelay(t, url), await serveRelay(t, url), new Holdfast(url, { fetch })];
    const owner = await direct.lock("x", { exp: 600_000 });
    t.mock.timers.enable({ apis: ["setInterval"] }); // without heartbeats, only a race can end the silence
    const first = new Holdfast([relay.url, next.url], { patience: 0 }).lock("x", { wait: 60_000, exp: 60_000 });
    await untilWaiting(direct, "x", 1);
    const second = direct.lock("x", { wait: 60_000, exp: 60_000 });
    await untilWaiting(direct, "x", 2);
    relay.silent = true;
    await until(() => relay.resets > 0 && next.messages > 0);
    await untilWaiting(direct, "x", 2);
    await direct.unlock(owner);
    await direct.unlock(await first);
    await second;
  });

  for (const paused of [true, false]) {
    test(`is left for a server that responds over HTTP ${paused ? "while races are paused" : "but rejects streams"}`, async (t) => {
      if (paused) disableRaces(t);
      const relay = await serveRelay(t, (await serve(t)).url);
      const next = await serveHTTP(t, (_, response) => response.end(JSON.stringify({ locked: true })));
      t.mock.timers.enable({ apis: ["setInterval"] });
      const holdfast = new Holdfast([relay.url, next]);
      await holdfast.check("x");
      const silences = t.mock.method(PongTimeout.prototype, "noteSilence");
      relay.silent = true;
      const checking = holdfast.check("x", { signal: AbortSignal.timeout(30_000) });
      await until(() => silences.mock.callCount() > 0);
      // Five beats are too few for the call or the stream to time out.
      for (let beats = 0; beats < 5 && relay.resets === 0; beats++) {
        await sleep(1_000);
        t.mock.timers.tick(1_000);
      }
      assert.equal(await checking, true);
    });
  }

  for (const secure of [false, true]) {
    test(`is reset, unlike one that the program closes, ${secure ? "with" : "without"} TLS`, async (t) => {
      const flags = secure ? newCertificate(t) : [];
      const relay = await serveRelay(t, (await serve(t, ...flags)).url);
      const program = `
        import { once } from "node:events";
        import { Holdfast } from "holdfast-client";
        const holdfast = new Holdfast("${relay.url}", { patience: 0 });
        await holdfast.check("x");
        holdfast.close();
        console.log(await holdfast.check("x"));
        await once(process.stdin.resume(), "end");
        await holdfast.lock("x", { uid: "me" }).catch(() => {});`;
      const env = { ...process.env, ...(secure && { NODE_EXTRA_CA_CERTS: join(flags[1], "../ca.pem") }) };
      const child = spawn(process.execPath, ["--input-type=module", "-e", program], { cwd: import.meta.dirname, env, stdio: ["pipe", "pipe", 2] });
      t.after(() => child.kill());
      await once(child.stdout, "data");
      await until(() => relay.open.size === 1);
      assert.equal(relay.resets, 0);
      relay.silent = true;
      child.stdin.end();
      assert.deepEqual(await once(child, "exit"), [0, null]);
      await until(() => relay.open.size === 0);
      assert.equal(relay.resets, 1);
    });
  }
});

const pong = () => new Response("pong");
const dead = (init) => respond(init);
const busy = (init) => respond(init, 1_500, () => new Response("busy", { status: 429 }));

/**
 * Calls `start` in virtual time. From a second later on, each host responds to pings with its
 * function in `pings`. Returns the hosts that have received a request for `path` after `ms` more.
 */
async function hostsUsed(t, pings, ms, path, start) {
  const advance = useVirtualTime(t);
  const used = [];
  let healthy = true;
  const fetch = async ({ host, pathname }, init) => {
    if (pathname === path) used.push(host);
    if (pathname === "/ping") return healthy ? pong() : pings[host](init);
    if (pathname === "/lock") return respond(init);
    if (pathname === "/events") return new Response(new ReadableStream(), { headers: { "content-type": "text/event-stream" } });
    return Response.json({ holders: [], withdrawn: true });
  };
  const stop = new AbortController();
  const ended = assert.rejects(start(new Holdfast(Object.keys(pings), { fetch }), stop.signal), { name: "AbortError" });
  await advance(1_000);
  healthy = false;
  await advance(ms);
  stop.abort();
  await Promise.all([ended, advance(1_000)]);
  return used;
}

const wait = (holdfast, signal) => holdfast.lock("x", { wait: 60_000, signal });

async function observe(holdfast, signal) {
  for await (const leader of holdfast.election("x").observe({ signal })) assert.equal(leader, undefined);
}

for (const [name, path, start, soon, late] of [
  ["a waiting HTTP request", "/lock", wait, 4_000, 6_500],
  ["an observer", "/events", observe, 10_000, 40_000],
]) {
  suite(name, { timeout: 120_000 }, () => {
    for (const [behavior, pings, ms, expected] of [
      ["moves from a dead server to one that responds", { a: dead, b: dead, c: pong }, soon, ["a", "c"]],
      ["stays at a quiet server", { a: pong, b: pong }, 25_000, ["a"]],
      ["stays at a busy server", { a: busy, b: pong }, 25_000, ["a"]],
      ["stays until its timeout if no server responds", { a: dead, b: dead }, late, ["a"]],
      ["stays until its timeout at the only server", { a: dead }, late, ["a"]],
    ]) {
      test(behavior, async (t) => assert.deepEqual(await hostsUsed(t, pings, ms, path, start), expected));
    }
  });
}
