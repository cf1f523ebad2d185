// A process with 1,000 locks and the default TTL keeps them through a short restart, although the
// server is not ready for its first connections.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Holdfast } from "holdfast-client";
import { newCertificate, serve, timeout, until, unusedURL } from "./server.js";

const outage = 1000;

// The owner is a separate process, because Node.js reads NODE_EXTRA_CA_CERTS only when it starts.
// After a line of input, it waits until each lock is renewed or lost, and prints the number of losses.
const owner = `
  import { once } from "node:events";
  import { setTimeout as sleep } from "node:timers/promises";
  import { Holdfast } from "holdfast-client";

  const holdfast = new Holdfast(process.argv.slice(1));
  const holds = await Promise.all(Array.from({ length: 1000 }, (_, i) => holdfast.hold("part/" + i)));
  console.log("holding");
  await once(process.stdin, "data");
  const usableUntil = (hold) => performance.now() + hold.left();
  const before = holds.map(usableUntil);
  console.log("watching");
  const isPending = (hold, i) => hold.held() && usableUntil(hold) < before[i] + ${outage / 2};
  while (holds.some(isPending)) await sleep(20);
  console.log(holds.filter((hold) => !hold.held()).length + " lost");
`;

/** Starts a process that is killed after the test. */
function start(t, command, args, options) {
  const child = spawn(command, args, options);
  const ended = once(child, "exit");
  const kill = () => (child.kill("SIGKILL"), ended);
  t.after(kill);
  return { child, kill };
}

async function nextLine(lines) {
  const [line] = await once(lines, "line", { signal: AbortSignal.timeout(timeout) });
  return line;
}

/** Starts a server in the directory `cwd`, and returns the URL in its first log entry that has one. */
async function startServer(t, cwd, args) {
  const options = { cwd, env: {}, stdio: ["ignore", "ignore", "pipe"] };
  const { child, kill } = start(t, process.env.HOLDFAST_TEST_SERVER, ["serve", ...args], options);
  for await (const line of createInterface({ input: child.stderr })) {
    const { url } = JSON.parse(line);
    if (url) {
      child.stderr.resume();
      return { port: new URL(url).port, kill };
    }
  }
  throw new Error("the server has exited");
}

/** Starts a node that never finishes starting, because it cannot reach its cluster. Returns its port. */
async function startUnreadyServer(t, cwd, tls) {
  const [own, peer, cluster] = await Promise.all([unusedURL(), unusedURL(), unusedURL()]);
  const { port } = new URL(own);
  const flags = ["--node-id", "a", "--peer-addr", new URL(peer).host, "--join", cluster.replace("http:", "https:")];
  await startServer(t, cwd, ["-p", port, "--data-dir", "unready", ...flags, ...tls]);
  return port;
}

/**
 * Starts a TCP proxy that sends its next connections to the ports in `detours`, and all later ones to
 * `port`. Without a port, it closes new connections. It accepts one connection per 10 ms, like a server that is
 * busy with TLS handshakes.
 */
async function startRoute(t, port) {
  const route = { port, detours: [] };
  let turn = Promise.resolve();
  const listener = createServer({ noDelay: true }, async (client) => {
    client.on("error", () => {});
    const target = route.detours.pop() ?? route.port;
    if (!target) return void client.destroy();
    turn = turn.then(() => sleep(10));
    await turn;
    const server = connect({ port: target, host: "127.0.0.1", noDelay: true }).on("error", () => client.destroy());
    client.on("close", () => server.destroy());
    client.pipe(server).pipe(client);
  });
  await once(listener.listen(0, "127.0.0.1"), "listening");
  t.after(() => listener.close());
  route.url = `https://127.0.0.1:${listener.address().port}`;
  return route;
}

for (const [urls, rejections] of [
  [1, 1],
  [2, 1],
  [2, 2],
]) {
  test(`1,000 locks survive a restart (URLs: ${urls}, rejected connections to each: ${rejections})`, async (t) => {
    const cwd = mkdtempSync(join(tmpdir(), "holdfast-"));
    try {
      const tls = newCertificate(t);
      const flags = ["-p", "0", "--data-dir", "data", ...tls];
      const [server, unreadyPort] = await Promise.all([startServer(t, cwd, flags), startUnreadyServer(t, cwd, tls)]);
      const routes = await Promise.all(Array.from({ length: urls }, () => startRoute(t, server.port)));
      const { child } = start(t, process.execPath, ["--input-type=module", "--eval", owner, ...routes.map(({ url }) => url)], {
        cwd: import.meta.dirname,
        env: { NODE_EXTRA_CA_CERTS: join(dirname(tls[1]), "ca.pem") },
        stdio: ["pipe", "pipe", "inherit"],
      });
      const lines = createInterface({ input: child.stdout });
      assert.equal(await nextLine(lines), "holding");

      for (const route of routes) route.port = undefined;
      await server.kill();
      child.stdin.write("\n");
      assert.equal(await nextLine(lines), "watching");
      const [restarted] = await Promise.all([startServer(t, cwd, flags), sleep(outage)]);
      for (const route of routes) {
        route.detours = Array(rejections).fill(unreadyPort);
        route.port = restarted.port;
      }
      assert.equal(await nextLine(lines), "0 lost");
    } finally {
      // Hooks run in order, so this one runs after the servers have exited.
      t.after(() => rmSync(cwd, { recursive: true }));
    }
  });
}

test("renewals use HTTP without a limit at a server that serves them but rejects streams", { timeout }, async (t) => {
  const { url } = await serve(t);
  const proxy = { rejectsStreams: false, sockets: [], inFlight: 0, maxInFlight: 0 };
  const listener = createServer((client) => {
    const server = connect(new URL(url).port, "127.0.0.1").on("error", () => {});
    proxy.sockets.push(client, server);
    client.on("error", () => {});
    client.on("data", async (data) => {
      if (proxy.rejectsStreams && data.includes("GET /stream")) return void client.destroy();
      server.write(data);
      if (!data.includes("POST /extend")) return;
      proxy.maxInFlight = Math.max(proxy.maxInFlight, ++proxy.inFlight);
      client.cork(); // delays the response
      await sleep(300);
      proxy.inFlight--;
      client.uncork();
    });
    server.pipe(client);
  });
  await once(listener.listen(0, "127.0.0.1"), "listening");
  const cut = () => proxy.sockets.splice(0).forEach((socket) => socket.destroy());
  t.after(() => (listener.close(), cut()));
  const holdfast = new Holdfast(`http://127.0.0.1:${listener.address().port}`, { patience: timeout });
  const grants = await Promise.all(Array.from({ length: 64 }, (_, i) => holdfast.lock(`part/${i}`, { exp: 600_000 })));

  proxy.rejectsStreams = true;
  cut();
  while (proxy.maxInFlight <= 16) {
    await Promise.all(grants.map((grant) => holdfast.extend(grant, { exp: 600_000 })));
    t.signal.throwIfAborted();
  }
});

test("renewals use HTTP without a limit behind a proxy that has begun to ignore handshakes", { timeout }, async (t) => {
  const { url } = await serve(t);
  const proxy = { ignoresStreams: false, sockets: [], withheld: undefined };
  const listener = createServer((client) => {
    const server = connect(new URL(url).port, "127.0.0.1").on("error", () => {});
    proxy.sockets.push(client, server);
    client.on("error", () => {});
    client.on("close", () => proxy.withheld?.delete(client));
    client.on("data", (data) => {
      if (proxy.ignoresStreams && data.includes("GET /stream")) return;
      if (proxy.withheld && data.includes("POST /extend")) proxy.withheld.add(client);
      if (!proxy.withheld?.has(client)) server.write(data);
    });
    server.pipe(client);
  });
  await once(listener.listen(0, "127.0.0.1"), "listening");
  const cut = () => proxy.sockets.splice(0).forEach((socket) => socket.destroy());
  t.after(() => (listener.close(), cut()));
  const holdfast = new Holdfast(`http://127.0.0.1:${listener.address().port}`, { patience: timeout });
  const grants = await Promise.all(Array.from({ length: 64 }, (_, i) => holdfast.lock(`part/${i}`, { exp: 600_000 })));

  proxy.ignoresStreams = true;
  cut();
  await holdfast.extend(grants[0], { exp: 600_000 });
  proxy.withheld = new Set();
  const ending = new AbortController();
  t.after(() => ending.abort());
  for (const grant of grants) holdfast.extend(grant, { exp: 600_000, signal: ending.signal }).catch(() => {});
  await until(() => proxy.withheld.size > 32);
});
