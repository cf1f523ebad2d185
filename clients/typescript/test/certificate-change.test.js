// A restarting proxy, such as Traefik, briefly presents a default certificate.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { connect } from "node:net";
import { test } from "node:test";
import { createServer } from "node:tls";
import { promisify } from "node:util";
import { Holdfast } from "holdfast-client";
import { newTLSOptions, serve, timeout, until, untilWaiting } from "./server.js";

for (const [transport, direct] of [["a WebSocket", true], ["HTTP", false]]) {
  test(`a standby on ${transport} survives a wrong certificate before its first response`, { timeout: 3 * timeout }, async (t) => {
    const { url } = await serve(t);
    const [trusted, wrong] = [newTLSOptions(t), newTLSOptions(t)];
    const sockets = [];
    const proxy = createServer(trusted, (client) => {
      const server = connect(new URL(url).port, "127.0.0.1").on("error", () => {});
      client.on("error", () => {}).pipe(server).pipe(client);
    });
    proxy.on("connection", (socket) => sockets.push(socket));
    const disconnect = () => sockets.splice(0).forEach((socket) => socket.destroy());
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    t.after(() => (proxy.close(), disconnect()));

    const leader = new Holdfast(url);
    const grant = await leader.lock("leader", { exp: 600_000 });
    const program = `
      const { Holdfast } = await import("holdfast-client");
      const holdfast = new Holdfast("https://127.0.0.1:${proxy.address().port}", { direct: ${direct} });
      await holdfast.election("leader").lead(() => { console.log("elected"); process.exit(); });`;
    const options = { cwd: import.meta.dirname, timeout: 2 * timeout, env: { ...process.env, NODE_EXTRA_CA_CERTS: trusted.caFile } };
    let result;
    const standby = promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], options);
    standby.then(({ stdout }) => (result = stdout), ({ message }) => (result = message));
    t.after(() => standby.child.kill());
    await untilWaiting(leader, "leader", 1);

    proxy.setSecureContext(wrong);
    disconnect();
    await until(() => sockets.length >= 6 || result !== undefined);
    proxy.setSecureContext(trusted);
    await leader.unlock(grant);
    await until(() => result !== undefined);
    assert.equal(result, "elected\n");
  });
}
