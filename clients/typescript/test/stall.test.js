// Renewals during a stall of the whole service, after which only the open connections work.
import assert from "node:assert/strict";
import { suite, test } from "node:test";
import { Holdfast } from "holdfast-client";
import { Caller } from "../dist/caller.js";
import { startRelay } from "./relay.js";
import { serve, until } from "./server.js";

const skip = !process.getBuiltinModule && "this version of Node has no getBuiltinModule";

/** Connects an owner to the first of `count` relays, and stalls them all. `renew` makes one round of attempts, as a hold does. */
async function stalledOwner(t, count) {
  const { url } = await serve(t);
  const relays = await Promise.all(Array.from({ length: count }, () => startRelay(t, url)));
  const { uid, tokens } = await new Holdfast(url).lock("x", { exp: 600_000 });
  const caller = new Caller(relays.map((relay) => new URL(relay.url)), { headers: {}, streams: true, direct: () => true, timeout: 0 });
  t.after(caller.connections.onBroken(() => {})); // marks the client as an owner
  const call = { method: "POST", path: "extend", field: "tokens", streams: true, body: () => ({ uid, tokens, exp: 600_000 }) };
  const renew = (answerTimeout) => caller.call({ ...call, answerTimeout });
  t.mock.timers.enable({ apis: ["setInterval"] });
  // Heartbeats run only on request, so stop the clock by which a stream detects a paused process.
  const began = { monotonic: performance.now(), wall: Date.now() };
  t.mock.method(performance, "now", () => began.monotonic);
  t.mock.method(Date, "now", () => began.wall);
  await renew(60_000);
  const [stream] = relays.flatMap((relay) => relay.streams());
  stream.stall();
  for (const relay of relays) relay.fate = "hangs";
  t.mock.timers.tick(1_000);
  return { relays, stream, renew };
}

suite("a renewal in a stall", { timeout: 120_000, skip }, () => {
  for (const [name, count] of [["one address", 1], ["a list", 3]]) {
    test(`uses the old stream while new connections hang, with ${name}`, async (t) => {
      const { stream, renew } = await stalledOwner(t, count);
      await assert.rejects(renew(50), { code: "unavailable" });
      const renewing = renew(5_000);
      stream.resume();
      assert.equal((await renewing).body.tokens.length, 1);
    });
  }

  test("uses the stream to the previous server while the next one hangs", async (t) => {
    const { relays, stream, renew } = await stalledOwner(t, 2);
    const renewing = renew(2_000);
    await until(() => relays.every((relay) => relay.streams().length > 0));
    stream.resume();
    assert.equal((await renewing).body.tokens.length, 1);
  });

  test("uses a new stream if the old one stays silent", async (t) => {
    const { relays, renew } = await stalledOwner(t, 1);
    await assert.rejects(renew(50), { code: "unavailable" });
    relays[0].fate = "works";
    assert.equal((await renew(5_000)).body.tokens.length, 1);
  });
});
