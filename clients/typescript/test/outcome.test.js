// How a failed job records its outcome and unlocks while the servers have trouble, in virtual time.
import assert from "node:assert/strict";
import { suite, test } from "node:test";
import { Holdfast } from "holdfast-client";
import { respond, useVirtualTime } from "./virtual.js";

const refused = () => Promise.reject(new TypeError("fetch failed", { cause: { code: "ECONNREFUSED" } }));

/**
 * Runs a job that fails. From then on, `trouble` may return a response in the servers' place.
 * Returns the paths that the servers received after the failure, and how many ms later the job ended.
 */
async function failJob(t, trouble, { exp, patience } = {}) {
  const advance = useVirtualTime(t);
  t.mock.method(AbortSignal, "timeout", (ms) => {
    const timeout = new AbortController();
    setTimeout(() => timeout.abort(), ms);
    return timeout.signal;
  });
  const received = [];
  let failedAt;
  const fetch = async ({ host, pathname }, init) => {
    if (failedAt) {
      const response = trouble({ host, pathname, init, after: Date.now() - failedAt });
      if (response) return response;
      received.push(pathname);
    }
    return Response.json({ tokens: [{ key: "x", version: 7 }], unlocked: ["x"], locked: false });
  };
  const job = new Holdfast(["http://one", "http://two"], { fetch, patience }).once("x", { done: 60_000, exp }, () => {
    failedAt = Date.now();
    throw new RangeError();
  });
  const [took] = await Promise.all([assert.rejects(job, RangeError).then(() => Date.now() - failedAt), advance(20_000)]);
  return { received: received.filter((path) => path !== "/extend"), took };
}

suite("a failed job", { timeout: 120_000 }, () => {
  const [both, unlock] = [["/lock", "/unlock"], ["/unlock"]];
  const forbidden = () => Response.json({ error: "forbidden", message: "no" }, { status: 403 });
  for (const [name, trouble, expected, limit, options] of [
    ["records its failure and unlocks immediately", () => undefined, both, 100],
    ["records its failure after a restart", ({ after }) => after < 3_500 && refused(), both, 4_000],
    ["records its failure at the next server", ({ host, init }) => host === "one" && respond(init), both, 3_000],
    ["still unlocks after a longer restart", ({ after }) => after < 4_200 && refused(), unlock, 5_000],
    ["unlocks if only its note gets no response", ({ pathname, init }) => pathname === "/lock" && respond(init), unlock, 5_000],
    ["unlocks immediately if its note is rejected", ({ pathname }) => pathname === "/lock" && forbidden(), unlock, 100],
    ["ends within the time for an unlock if no server responds", ({ init }) => respond(init), [], 5_100],
    ["ends with its own error within a short TTL", refused, [], 2_100, { exp: 2_000 }],
    ["does not retry without patience", refused, [], 100, { patience: 0 }],
  ]) {
    test(name, async (t) => {
      const { received, took } = await failJob(t, trouble, options);
      assert.deepEqual(received, expected);
      assert.ok(took <= limit, `the job ended after ${took} ms; expected at most ${limit}`);
    });
  }
});
