// The warnings of lead about an outage, in virtual time.
import assert from "node:assert/strict";
import { suite, test } from "node:test";
import { Holdfast } from "holdfast-client";
import { respond, useVirtualTime } from "./virtual.js";

const failWith = (code) => () => Promise.reject(new TypeError("fetch failed", { cause: Object.assign(new Error(code), { code }) }));

/** Each outage has the `fetch` that imitates it, and the error that the warning must name. */
const outages = {
  "a closed port": [failWith("ECONNREFUSED"), /ECONNREFUSED/],
  "an unresolvable name": [failWith("ENOTFOUND"), /ENOTFOUND/],
  "a server that never responds": [(url, init) => respond(init), /no response within/],
};

/** Runs a candidate for `duration` ms, and then stops it. Returns its warnings and their times. */
async function campaign(t, duration, clientOptions, electionOptions) {
  const advance = useVirtualTime(t);
  const warnings = [];
  t.mock.method(process, "emitWarning", (message, type) => {
    if (type === "HoldfastWarning") warnings.push({ message, time: Date.now() });
  });
  const stop = new AbortController();
  const election = new Holdfast("http://server", clientOptions).election("scheduler", electionOptions);
  const leading = election.lead(() => assert.fail("the candidate was elected"), { signal: stop.signal });
  const stopped = assert.rejects(leading, (error) => error === stop.signal.reason);
  await advance(duration);
  stop.abort();
  await advance(5_000);
  await stopped;
  return warnings;
}

suite("warnings of lead", { timeout: 120_000 }, () => {
  for (const [outage, [fetch, error]] of Object.entries(outages)) {
    for (const wait of [undefined, 1_000]) {
      test(`lead warns at most once a minute about ${outage}, with ${wait ? "a short" : "the default"} wait`, async (t) => {
        const warnings = await campaign(t, 130_000, { fetch }, { wait });
        assert.equal(warnings.length, 2, JSON.stringify(warnings));
        const interval = warnings[1].time - warnings[0].time;
        assert.ok(interval >= 60_000, `the warnings are only ${interval} ms apart`);
        assert.match(warnings[0].message, /key "scheduler"/);
        assert.match(warnings[0].message, error);
      });
    }
  }

  test("a standby whose wait times out does not warn", async (t) => {
    const locked = () => Response.json({ error: "locked", message: "the key is held", blockers: [] }, { status: 409 });
    const fetch = t.mock.fn((url, init) => respond(init, 1_000, locked));
    assert.deepEqual(await campaign(t, 20_000, { fetch }, { wait: 1_000 }), []);
    assert.ok(fetch.mock.callCount() > 1, "the candidate did not campaign again");
  });

  test("a candidate that is stopped during an outage does not warn", async (t) => {
    assert.deepEqual(await campaign(t, 5_000, { fetch: failWith("ECONNREFUSED") }), []);
  });
});
