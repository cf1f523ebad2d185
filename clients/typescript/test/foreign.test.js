// Responses of gateways and other services that resemble those of a lock server. clients/scenarios has the cases that all clients share.
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:net";
import { text } from "node:stream/consumers";
import { suite, test } from "node:test";
import { inspect } from "node:util";
import { Holdfast } from "holdfast-client";
import { serve, serveHTTP, until } from "./server.js";

const token = `hf_${"k3Jx9".repeat(8)}abc`;
const foreign = { code: "unavailable", message: /not from a lock service/ };

/** Starts a gateway without WebSockets. `intercept` may return its own response to a request, as [status, body, headers]. */
async function serveGateway(t, intercept) {
  const { url } = await serve(t);
  const gateway = await serveHTTP(t, async (request, response) => {
    const body = request.method === "GET" ? undefined : await text(request);
    const own = intercept(request.url, JSON.parse(body ?? "{}"));
    if (own) return response.writeHead(own[0], own[2]).end(JSON.stringify(own[1]));
    try {
      const passed = await fetch(url + request.url, { method: request.method, body });
      response.writeHead(passed.status).end(await passed.text());
    } catch {
      response.writeHead(502).end(); // a withdrawal may outlast the test's server
    }
  });
  return { gateway, direct: new Holdfast(url) };
}

/** Starts a TCP server that calls `respond` with each socket and its first data. */
async function serveTCP(t, respond) {
  const sockets = [];
  const server = createServer((socket) => {
    sockets.push(socket);
    socket.on("error", () => {}).once("data", (data) => respond(socket, String(data)));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return `http://127.0.0.1:${server.address().port}`;
}

/** Starts another service's WebSocket, which calls `respond` with the socket whenever it receives a message. */
function serveWebSocket(t, respond) {
  return serveTCP(t, (socket, head) => {
    const key = /sec-websocket-key: (\S+)/i.exec(head)?.[1];
    const accept = createHash("sha1").update(`${key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`).digest("base64");
    socket.write(`HTTP/1.1 101 Switching Protocols\r\nupgrade: websocket\r\nconnection: upgrade\r\nsec-websocket-accept: ${accept}\r\n\r\n`);
    socket.on("data", (data) => {
      if (data[0] === 0x81) respond(socket);
      if (data[0] === 0x89) socket.write(frame("", 0xa)); // a pong
    });
  });
}

function frame(payload, opcode = 0x1) {
  const data = Buffer.from(payload);
  return Buffer.from([0x80 | opcode, ...(data.length < 126 ? [data.length] : [126, data.length >> 8, data.length & 0xff]), ...data]);
}

suite("a foreign response", { timeout: 240_000 }, () => {
  const [stock, order] = [{ key: "stock", version: 7 }, { key: "order", version: 8 }];

  test("is no grant unless it has a valid token for each key", async (t) => {
    let tokens;
    const url = await serveHTTP(t, ({ url }, response) => response.end(JSON.stringify(url === "/lock" ? { tokens, exp: 60_000 } : { withdrawn: true })));
    const holdfast = new Holdfast(url, { patience: 0 });
    const malformed = [{ key: "stock" }, { ...stock, version: "7" }, { ...stock, version: 0 }, "stock", null];
    for (tokens of [true, [], [order], [stock, stock], ...malformed.map((token) => [token])]) {
      for (const keys of ["stock", ["stock"], ["stock", { key: "order" }]]) {
        await assert.rejects(holdfast.lock(keys), foreign, `${JSON.stringify(tokens)} for ${JSON.stringify(keys)}`);
      }
    }
  });

  test("is told from a server's response for repeated keys and keys with toJSON", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url, { patience: 0 });
    const id = { toJSON: () => "order" };
    const { uid, tokens } = await holdfast.lock(["stock", { key: "stock" }, id, { key: id }], { exp: 60_000 });
    const ended = { key: "stock", version: 0 };
    const extension = await holdfast.extend({ uid, tokens: [...tokens, { ...tokens[1], key: id }, ended, ended] }, { exp: 60_000 });
    assert.deepEqual([extension.tokens.slice(0, 2), extension.lost[0]], [tokens, ended]);
  });

  test("is no renewal unless it accounts for the tokens of the request", async (t) => {
    let body;
    const holdfast = new Holdfast(await serveHTTP(t, (_, response) => response.end(JSON.stringify(body))), { patience: 0 });
    for (body of [{ tokens: [] }, { tokens: [{}] }, { tokens: [order] }, { tokens: [{ ...stock, version: 6 }] }, { tokens: [stock], lost: 1 }]) {
      await assert.rejects(holdfast.extend({ uid: "worker", tokens: [stock] }), foreign, JSON.stringify(body));
    }
  });

  test("on a WebSocket is no renewal after its timeout either", async (t) => {
    let [messages, late] = [0, undefined];
    const url = await serveWebSocket(t, (socket) => {
      if (++messages === 1) return socket.write(frame(JSON.stringify({ id: 1, status: 200, tokens: [stock], exp: 6_000 })));
      // The first renewal has timed out when the second one arrives.
      if (messages === 2) late = socket;
      if (messages === 3) late.write(frame('{"id":1,"status":200,"tokens":["x"]}'));
    });
    const hold = await new Holdfast(url).hold("stock", { exp: 6_000 });
    let left = hold.left();
    await until(() => {
      const before = left;
      left = hold.left();
      assert.ok(left <= before + 500, `the remaining TTL has grown from ${before} ms to ${left} ms`);
      return left === 0;
    });
  });

  for (const isAborted of [false, true]) {
    test(`with the ID of an earlier ${isAborted ? "aborted" : "completed"} call is no response to the next one`, async (t) => {
      const reply = (id, locked) => frame(JSON.stringify({ id, status: 200, locked }));
      let stream;
      const url = await serveWebSocket(t, (socket) => {
        stream ??= socket;
        if (socket !== stream) socket.write(reply(1, true)); // a retry on a new stream
      });
      const holdfast = new Holdfast(url, { patience: 60_000 });
      const stop = new AbortController();
      const earlier = Promise.allSettled([holdfast.check("stock", { signal: stop.signal })]);
      await until(() => stream);
      if (isAborted) stop.abort();
      const next = holdfast.check("order");
      if (!isAborted) stream.write(reply(1, false));
      stream.write(Buffer.concat([reply(1, false), reply(2, true)]));
      assert.equal(await next, true);
      await earlier;
    });
  }

  for (const own of [[200, { tokens: [] }], [200, { tokens: [stock] }], [423, { error: "locked", message: "maintenance" }], [409, { error: "locked" }]]) {
    test(`does not record a job's success: ${JSON.stringify(own)}`, async (t) => {
      let intercepted = 0;
      const { gateway, direct } = await serveGateway(t, (path, { keys }) => path === "/lock" && keys === "report/done" && ++intercepted < 3 && own);
      await new Holdfast(gateway).once("report", { done: 600_000 }, () => {});
      assert.equal(await direct.check("report/done"), true);
    });
  }

  test("with malformed fields causes no TypeError", async (t) => {
    const body = { unlocked: true, locked: [], holders: [null], released: false };
    const holdfast = new Holdfast(await serveHTTP(t, (_, response) => response.end(JSON.stringify(body))), { patience: 0 });
    await assert.rejects(holdfast.unlock({ uid: "worker", tokens: [stock] }), foreign);
    await assert.rejects(holdfast.check("stock"), foreign);
    await assert.rejects(holdfast.force("stock"), foreign);
    await assert.rejects(holdfast.force("stock", { maxVersion: 7 }), foreign);
  });

  for (const own of [[429, { error: "rate_limited", message: "slow down" }], [429, { error: "limit" }], [503, {}, { "retry-after": "3600" }]]) {
    test(`ends no waiting call: ${JSON.stringify(own)}`, async (t) => {
      let intercepted = 0;
      const { gateway } = await serveGateway(t, (path) => path === "/lock" && ++intercepted < 3 && own);
      assert.equal(await new Holdfast(gateway, { patience: 60_000 }).withLock("stock", { exp: 60_000 }, () => "ran"), "ran");
    });
  }

  test("with an error code but no message is reported with its status", async (t) => {
    const url = await serveHTTP(t, (_, response) => response.writeHead(401).end('{"error":"invalid_token"}'));
    await assert.rejects(new Holdfast(url, { patience: 0 }).check("stock"), { message: /status 401/ });
  });

  test("on a WebSocket fails the call, and not the process", async (t) => {
    let reply;
    const url = await serveWebSocket(t, (socket) => socket.write(reply));
    const messages = ["null", "[null]", "[]", "7", "hello", '{"type":"connected"}', '{"id":1}', '{"id":"length","status":200}'];
    for (reply of [...messages.map((message) => frame(message)), frame("{}", 0x2)]) {
      await assert.rejects(new Holdfast(url, { patience: 0 }).check("stock"), foreign, String(reply));
    }
  });

  test("with status 101 does not hang an HTTP request", async (t) => {
    t.mock.method(globalThis, "fetch"); // so that the client uses its own connections
    const url = await serveWebSocket(t, () => {});
    await assert.rejects(new Holdfast(url, { patience: 0, direct: true }).get("stock", { signal: AbortSignal.timeout(60_000) }), foreign);
  });

  test("with status 503 to the upgrade leaves no socket whose reset ends the process", async (t) => {
    let upgrading;
    const url = await serveTCP(t, (socket, head) => {
      if (head.startsWith("GET /stream")) {
        upgrading = socket;
        return socket.write("HTTP/1.1 503 Service Unavailable\r\nconnection: keep-alive\r\ncontent-length: 4\r\n\r\ndown");
      }
      if (upgrading?.writable) upgrading.resetAndDestroy(); // the client has read the 503, and has fallen back to HTTP
      socket.end('HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{"locked":true}');
    });
    const holdfast = new Holdfast(url);
    assert.deepEqual([await holdfast.check("stock"), await holdfast.check("stock")], [true, true]);
  });

  test("in an event stream does not end observe", async (t) => {
    let version = 0;
    const url = await serveHTTP(t, ({ url }, response) => {
      if (url.startsWith("/events")) response.writeHead(200, { "content-type": "text/event-stream" }).end("event: welcome\ndata: hello\n\n");
      else response.end(JSON.stringify({ holders: [{ uid: "worker", version: ++version }] }));
    });
    for await (const leader of new Holdfast(url).election("leader").observe()) if (leader.version === 2) break;
    assert.equal(version, 2);
  });

  test("that quotes the access token leaves it out of the error", async (t) => {
    const quote = `rejected: Bearer ${token}`;
    const page = (status, body, more = "") => `HTTP/1.1 ${status} Error\r\n${more}connection: close\r\ncontent-length: ${body.length}\r\n\r\n${body}`;
    const pages = [
      page(401, JSON.stringify({ error: "invalid_token", message: quote })),
      page(503, JSON.stringify({ error: "unavailable", message: quote })),
      page(302, "", `location: /login/${token}\r\n`),
      page(308, "", `location: /login/${token}\r\n`),
      quote, // which is not HTTP
    ];
    const frames = [
      frame(JSON.stringify({ id: 1, status: 403, error: "forbidden", message: quote })),
      frame(JSON.stringify({ id: 0, status: 400, message: quote })),
      frame(JSON.stringify({ quote })),
      frame(Buffer.from([3, 240, ...Buffer.from(quote)]), 0x8),
    ];
    const urls = await Promise.all([
      ...pages.map((page) => serveTCP(t, (socket) => socket.end(page))),
      ...frames.map((frame) => serveWebSocket(t, (socket) => socket.write(frame))),
    ]);
    for (const url of urls) {
      for (const options of [{ token }, { headers: { Authorization: `Bearer ${token}` } }]) {
        const error = await new Holdfast(url, { patience: 0, ...options }).check("stock").then(assert.fail, (error) => error);
        assert.ok(!inspect(error, { depth: null }).includes(token), inspect(error));
      }
    }
  });
});
