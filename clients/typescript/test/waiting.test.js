// Lock requests that wait as HTTP requests, in virtual time.
import assert from "node:assert/strict";
import { suite, test } from "node:test";
import { Holdfast } from "holdfast-client";
import { respond, useVirtualTime } from "./virtual.js";

/** Starts lock requests that wait for an hour. Returns their errors so far, and aborts them after the test. */
function startWaiters(t, holdfast, count) {
  const stop = new AbortController();
  const errors = [];
  const wait = () => holdfast.lock("x", { wait: 3_600_000, signal: stop.signal }).catch((error) => errors.push(error));
  const calls = Array.from({ length: count }, wait);
  t.after(async () => {
    stop.abort();
    await Promise.all(calls);
  });
  return errors;
}

const withdrawn = () => new Response('{"withdrawn":true}');

suite("waiting HTTP requests", { timeout: 120_000 }, () => {
  test("share their pings", async (t) => {
    const advance = useVirtualTime(t);
    let pings = 0;
    const fetch = async ({ pathname }, init) => {
      if (pathname === "/withdraw") return withdrawn();
      if (pathname !== "/ping") return respond(init);
      pings++;
      return respond(init, 50, () => new Response("pong"));
    };
    const errors = startWaiters(t, new Holdfast("http://server", { fetch }), 200);
    await advance(10_000);
    assert.deepEqual(errors, []);
    assert.equal(pings, 3, "one ping before the requests, and one every 4 s");
  });

  test("all leave a server that stops responding", async (t) => {
    const advance = useVirtualTime(t);
    let stalled = false;
    let moved = 0;
    const fetch = async ({ host, pathname }, init) => {
      if (pathname === "/withdraw") return withdrawn();
      if (pathname === "/ping" && !(stalled && host === "one")) return new Response("pong");
      if (host === "two" && pathname === "/lock") moved++;
      return respond(init);
    };
    const errors = startWaiters(t, new Holdfast(["http://one", "http://two"], { fetch }), 20);
    await advance(5_000);
    stalled = true;
    await advance(10_000);
    assert.deepEqual([errors, moved], [[], 20]);
  });

  test("are renewed before the timeout of a proxy that has cut one off", async (t) => {
    const advance = useVirtualTime(t);
    let cutOff = 0;
    const fetch = async ({ pathname }, init) => {
      if (pathname === "/withdraw") return withdrawn();
      if (pathname === "/ping") return new Response("pong");
      return respond(init, 12_000, () => {
        cutOff++;
        return new Response("Gateway Time-out", { status: 504 });
      });
    };
    const errors = startWaiters(t, new Holdfast(["http://one", "http://two"], { fetch }), 1);
    await advance(120_000);
    assert.deepEqual([errors, cutOff], [[], 1]);
  });

  test("confirm a late grant at a server that rejects further waiters", async (t) => {
    const advance = useVirtualTime(t);
    const granted = () => Response.json({ tokens: [{ key: "x", version: 7 }], unlocked: ["x"] });
    let waiters = 0;
    const fetch = async ({ pathname }, init) => {
      if (pathname === "/withdraw") return withdrawn();
      if (pathname !== "/lock" || !JSON.parse(init.body).wait) return granted();
      if (++waiters === 1) return respond(init, 20_000, granted);
      return Response.json({ error: "limit", message: "too many are in flight", busy: true }, { status: 429 });
    };
    const [hold] = await Promise.all([new Holdfast("http://server", { fetch }).hold("x"), advance(40_000)]);
    assert.equal(hold.over, undefined);
    await hold.unlock();
  });

  test("leave a connection to a lock holder when they have used up the file limit", async (t) => {
    const advance = useVirtualTime(t);
    const limit = 10;
    const tokens = [{ key: "x", version: 7 }];
    let open = 0;
    const fetch = async ({ pathname }, init) => {
      if (pathname === "/withdraw") return withdrawn();
      if (open === limit) {
        const cause = Object.assign(new Error("connect EMFILE"), { code: "EMFILE", syscall: "connect" });
        throw new TypeError("fetch failed", { cause });
      }
      if (pathname !== "/lock" || JSON.parse(init.body).uid === "owner") return Response.json({ tokens, unlocked: ["x"] });
      open++;
      return respond(init).finally(() => open--);
    };
    const holdfast = new Holdfast("http://server", { fetch, patience: 3_600_000 });
    const hold = await holdfast.hold("x", { uid: "owner" });
    const errors = startWaiters(t, holdfast, 3 * limit);
    await advance(60_000);
    assert.deepEqual([hold.over, errors], [undefined, []]);
    await Promise.all([hold.unlock(), advance(5_000)]);
  });
});

test("a hold survives a minority of servers that stop responding", async (t) => {
  const advance = useVirtualTime(t);
  for (const count of [3, 5, 7, 9]) {
    const hosts = Array.from({ length: count }, (_, i) => `server${i}`);
    let stalled = 0;
    const fetch = async ({ host }, init) => {
      if (hosts.indexOf(host) < stalled) return respond(init);
      return Response.json({ tokens: [{ key: "x", version: 7 }], unlocked: ["x"] });
    };
    const hold = await new Holdfast(hosts, { fetch }).hold("x");
    stalled = (count - 1) / 2;
    await advance(20_000);
    assert.equal(hold.over, undefined, `${count} servers`);
    await hold.unlock();
  }
});
