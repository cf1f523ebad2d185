// A lock attempt times out on a stream and is retried with the same uid. The cleanup of that attempt
// must keep a lock that the program has received, and release a lock that it has not.
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { suite, test } from "node:test";
import { Holdfast } from "holdfast-client";
import { Endings } from "../dist/commonjs/endings.js";
import { disableRaces, startRelay } from "./relay.js";
import { serve, until } from "./server.js";

const exp = 600_000;

/**
 * Returns a client whose stream has stopped delivering either "requests" or "responses", and a
 * `direct` client that bypasses the relay and holds the key busy.
 *
 * `timeOut` waits until the request for x or its grant is held up, and makes that attempt time out.
 * `cleanedUp` waits for the releases that the client has started by itself.
 */
async function startOutage(t, stalled) {
  const { url } = await serve(t);
  const relay = await startRelay(t, url);
  disableRaces(t);
  t.mock.timers.enable({ apis: ["setInterval"] });
  const releases = ["release", "releaseAll"].map((name) => t.mock.method(Endings.prototype, name).mock);
  const direct = new Holdfast(url, { direct: false });
  await direct.lock("busy", { exp });
  const holdfast = new Holdfast(relay.url);
  await holdfast.check("x");
  const [stream] = relay.streams();
  if (stalled === "requests") stream.stall();
  else stream.client.cork();
  const before = stream.sent.length;
  const timeOut = async () => {
    await until(() => (stalled === "requests" ? stream.sent.length > before : direct.check("x")));
    t.mock.timers.tick(7_000); // an attempt times out after 7 s, and a silent stream after 8 s
  };
  const cleanedUp = () => Promise.all(releases.flatMap(({ calls }) => calls.map(({ result }) => result)));
  return { url, relay, stream, direct, holdfast, timeOut, cleanedUp };
}

/** Waits until the client has sent a lock request over HTTP, and returns its request ID and body. */
async function httpRetry(relay) {
  const find = () => relay.connections.map(({ sent }) => String(Buffer.concat(sent))).find((text) => /^POST \/lock.*\}$/s.test(text));
  await until(find);
  const [head, body] = find().split("\r\n\r\n");
  return { id: /holdfast-request: (\S+)/i.exec(head)[1], body };
}

suite("a lock attempt that times out on a stream", { timeout: 240_000 }, () => {
  const calls = {
    lock: (holdfast) => holdfast.lock("x", { exp }),
    hold: (holdfast) => holdfast.hold("x", { exp, wait: 0 }),
  };
  for (const [name, call] of Object.entries(calls)) {
    test(`does not release the lock that the retry of ${name}() returns`, async (t) => {
      const { direct, holdfast, timeOut, cleanedUp } = await startOutage(t, "requests");
      const [grant] = await Promise.all([call(holdfast), timeOut()]);
      await cleanedUp();
      const held = await direct.check("x");
      await grant.unlock?.();
      assert.equal(held, true, "the client released the lock that it returned");
    });
  }

  test("does not release the lock of a retry over HTTP", async (t) => {
    const { relay, direct, holdfast, timeOut, cleanedUp } = await startOutage(t, "requests");
    relay.next.push("rejects"); // the handshake of the next stream
    await Promise.all([holdfast.lock("x", { exp }), timeOut()]);
    await cleanedUp();
    assert.equal(await direct.check("x"), true, "the client released the lock that it returned");
    await httpRetry(relay);
  });

  test("does not release the lock of the retry when its own grant arrives late", async (t) => {
    const { stream, direct, holdfast, timeOut, cleanedUp } = await startOutage(t, "responses");
    // This request keeps the stream open. Its response follows the late grant.
    const waiting = holdfast.lock("busy", { exp, wait: exp });
    await Promise.all([holdfast.lock("x", { exp }), timeOut()]);
    stream.client.uncork();
    await direct.force("busy");
    await waiting;
    await cleanedUp();
    assert.equal(await direct.check("x"), true, "the client released the lock that it returned");
  });

  test("is released when the retry is aborted during an outage that also delays the cleanup", async (t) => {
    const { relay, direct, holdfast, timeOut } = await startOutage(t, "responses");
    relay.fate = "rejects";
    const stop = new AbortController();
    const rejected = assert.rejects(holdfast.lock("x", { exp, signal: stop.signal }), { name: "AbortError" });
    await timeOut();
    await httpRetry(relay);
    stop.abort();
    await rejected;
    await until(() => relay.connections.some(({ sent }) => sent[0]?.includes("POST /withdraw")));
    relay.fate = "works";
    await until(async () => !(await direct.check("x")));
  });

  test("is released even if the server confirms the withdrawal of the retry", async (t) => {
    const { url, relay, direct, holdfast, timeOut } = await startOutage(t, "responses");
    relay.next.push("rejects", "hangs"); // the handshake of the next stream, and the retry over HTTP
    const stop = new AbortController();
    const rejected = assert.rejects(holdfast.lock("x", { exp, signal: stop.signal }), { name: "AbortError" });
    await timeOut();
    // Deliver the retry, so that the server knows its ID and can confirm the withdrawal.
    const { id, body } = await httpRetry(relay);
    const response = await fetch(`${url}/lock`, { method: "POST", headers: { "content-type": "application/json", "holdfast-request": id }, body });
    assert.equal(response.status, 200);
    stop.abort();
    await rejected;
    await until(async () => !(await direct.check("x")));
  });
});
