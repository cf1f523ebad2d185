// Servers say which service they belong to: the header Holdfast-Service.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { suite, test } from "node:test";
import { Holdfast } from "holdfast-client";
import { until } from "./server.js";

/** Starts a server of a service. Its streams end at once after their upgrade, so that calls go over HTTP, too. */
async function serveAs(t, id) {
  const server = { id, asked: 0, away: false };
  const http = createServer((request, response) => {
    if (server.away) return request.socket.destroy();
    server.asked++;
    if (server.id) response.setHeader("Holdfast-Service", server.id);
    response.end(request.url === "/ping" ? "pong" : '{"locked":false}');
  });
  http.on("upgrade", (request, socket) => socket.end("HTTP/1.1 404 Not Found\r\nconnection: close\r\n\r\n"));
  http.listen(0, "127.0.0.1");
  await once(http, "listening");
  t.after(() => (http.closeAllConnections(), http.close()));
  return Object.assign(server, { url: `http://127.0.0.1:${http.address().port}` });
}

suite("service", { timeout: 120_000 }, () => {
  for (const [way, options] of Object.entries({ "in Node": {}, "with fetch": { fetch } })) {
    test(`a server of another service is refused, ${way}`, async (t) => {
      const [one, two, same] = [await serveAs(t, "a"), await serveAs(t, "b"), await serveAs(t, "a")];
      const holdfast = new Holdfast([one.url, two.url, same.url], { patience: 0, ...options });
      await holdfast.check("x");
      one.away = true;
      await holdfast.check("x"); // by the third
      same.away = true;
      const { host } = new URL(two.url);
      await assert.rejects(holdfast.check("x"), ({ code, message }) => {
        return code === "unavailable" && message.startsWith(`${host} belongs to a different service than 127.0.0.1:`) && /one cluster/.test(message);
      });
    });
  }

  test("a service that was replaced at its address is used, with one warning", async (t) => {
    const server = await serveAs(t, "a");
    const warnings = [];
    const note = ({ message }) => warnings.push(message);
    process.on("warning", note);
    t.after(() => process.off("warning", note));
    const holdfast = new Holdfast(server.url);
    for (const id of ["a", "b", "b", undefined]) {
      server.id = id;
      await holdfast.check("x");
    }
    await until(() => warnings.length > 0);
    assert.deepEqual([warnings.length, /was replaced/.test(warnings[0])], [1, true]);
  });
});
