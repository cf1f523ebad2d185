// Patience measures one continuous outage. These tests run in virtual time.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Holdfast } from "holdfast-client";
import { respond, useVirtualTime } from "./virtual.js";

const unavailable = () => Response.json({ error: "unavailable", message: "try again" }, { status: 503 });
const busy = () => Response.json({ error: "limit", message: "busy", busy: true }, { status: 429 });
const ready = () => Response.json({ status: "ready" });

// The server rejects each waiting request after a while, until it recovers.
for (const [name, after, rejection, readyz, recovers, want] of [
  ["outlast a rolling restart", 3_000, unavailable, ready, 20_000, "granted"],
  ["outlast a restart after a long first attempt", 9_000, unavailable, unavailable, 9_000, "granted"],
  ["give up without a quorum", 3_000, unavailable, unavailable, 9_000, "unavailable"],
  ["give up on a ready server that cannot write", 400, unavailable, ready, 6_000, "unavailable"],
  ["give up on an overloaded server", 3_000, busy, ready, 9_000, "limit"],
]) {
  test(`waiters ${name}`, async (t) => {
    const advance = useVirtualTime(t);
    const began = Date.now();
    const checks = [];
    const fetch = async ({ pathname }, init) => {
      if (pathname === "/ping") return new Response("pong");
      if (pathname === "/readyz") {
        checks.push(Date.now() - began);
        return readyz();
      }
      if (Date.now() - began < recovers) return respond(init, after, rejection);
      return Response.json({ tokens: [{ key: "x", version: 1 }], exp: 1000 });
    };
    const holdfast = new Holdfast("http://server", { fetch, patience: 5_000 });
    const wait = () => holdfast.lock("x", { wait: 3_600_000 }).then(() => "granted", ({ code }) => code);
    const waiters = Array.from({ length: 8 }, wait);
    await advance(30_000);
    assert.deepEqual(await Promise.all(waiters), Array(8).fill(want));
    const spaced = checks.every((at, i) => at >= (checks[i - 1] ?? after) + 1_000);
    assert.ok(spaced, `checks at ${checks} ms; want none during the first attempt, and then at most one per second`);
  });
}
