// Elections, against a real server.
import assert from "node:assert/strict";
import { once } from "node:events";
import { suite, test } from "node:test";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { Holdfast } from "holdfast-client";
import { serve, until, untilWaiting } from "./server.js";

suite("elections", { timeout: 120_000 }, () => {
  test("a standby does not count as the longest wait, even if hold is overridden", async (t) => {
    class Prefixed extends Holdfast {
      hold(key, options) {
        return super.hold(`billing/${key}`, options);
      }
    }
    const { url } = await serve(t);
    const holdfast = new Prefixed(url);
    const longestWait = async () => Number(/^holdfast_oldest_waiter_seconds (.*)$/m.exec(await (await fetch(`${url}/metrics`)).text())[1]);
    const stop = new AbortController();
    t.after(() => stop.abort());
    await holdfast.lock("billing/leader", { exp: 600_000 });
    holdfast.election("leader").campaign(stop).catch(() => {});
    await until(async () => (await holdfast.get("billing/leader")).waiters[0]?.waited > 1_000);
    assert.equal(await longestWait(), 0);
    holdfast.hold("leader", { signal: stop.signal }).catch(() => {});
    await until(async () => (await longestWait()) > 0);
    stop.abort();
  });

  test("candidates lead one after the other", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    const one = holdfast.election("x", { note: "one" });
    const two = holdfast.election("x", { note: "two" });
    assert.equal(await one.leader(), undefined);
    const [first, same] = await Promise.all([one.campaign(), one.campaign()]);
    assert.equal(first, same);
    const campaign = two.campaign();
    await untilWaiting(holdfast, "x", 1);
    await two.resign(); // it does not lead, and its campaign continues
    assert.deepEqual(await two.leader(), { uid: first.uid, version: first.token("x").version, note: "one" });
    await one.resign();
    const second = await campaign;
    assert.equal(first.over.code, "unlocked");
    assert.ok(second.token("x").version > first.token("x").version);
    await two.resign();
    assert.equal(await one.leader(), undefined);
  });

  test("a candidate with wrong settings does not campaign again", async (t) => {
    const { url } = await serve(t);
    const lead = new Holdfast(url.replace("http:", "https:")).election("x").lead(() => {}, { signal: AbortSignal.timeout(30_000) });
    await assert.rejects(lead, { code: "unavailable", message: /must begin with http:/ });
  });

  test("a campaign ends with its signal", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    await holdfast.lock("x", { exp: 60_000 });
    const election = holdfast.election("x");
    const stop = new AbortController();
    const campaigns = [election.campaign({ signal: stop.signal }), election.campaign({ signal: stop.signal })];
    await untilWaiting(holdfast, "x", 1);
    stop.abort(new Error("canceled"));
    for (const campaign of campaigns) await assert.rejects(campaign, { message: "canceled" });
  });

  test("observe returns each leader at once, also after a lost connection", async (t) => {
    const { url } = await serve(t);
    const holdfast = new Holdfast(url);
    const stop = new AbortController();
    const connections = []; // of the observer, to /events
    const observing = new Holdfast(url, {
      fetch: async (input, init) => {
        if (!String(input).includes("/events")) return fetch(input, init);
        const connection = new AbortController();
        connections.push(connection);
        return fetch(input, { ...init, signal: AbortSignal.any([init.signal, connection.signal]) });
      },
    });
    const seen = [];
    const observer = (async () => {
      for await (const leader of observing.election("x").observe({ signal: stop.signal })) seen.push(leader?.note);
    })();
    await until(() => seen.length === 1);
    const one = holdfast.election("x", { note: "one" });
    await one.campaign();
    await until(() => seen.length === 2);
    connections[0].abort();
    await holdfast.lock("xy", { exp: 60_000 }); // another key with the same prefix
    await one.resign();
    await until(() => seen.length === 3);
    stop.abort(new Error("canceled"));
    await assert.rejects(observer, { message: "canceled" });
    assert.deepEqual(seen, [undefined, "one", undefined]);
    assert.ok(connections.length > 1);
  });

  test("observe reads keys, uids and notes with line separators", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    const text = "a\u2028data: b\u2029event: c";
    const note = `${text}\n\ndata: {\r\n\u0085`;
    const leaders = holdfast.election(text).observe();
    t.after(() => leaders.return());
    assert.equal((await leaders.next()).value, undefined);
    const { tokens } = await holdfast.lock(text, { uid: text, note, exp: 60_000 });
    assert.deepEqual((await leaders.next()).value, { uid: text, version: tokens[0].version, note });
  });

  test("observe keeps nothing of streams that have ended", async (t) => {
    setFlagsFromString("--expose-gc");
    const collect = runInNewContext("gc");
    const signals = []; // of the streams
    const holdfast = new Holdfast("http://server", {
      fetch: async ({ pathname }, { signal }) => {
        if (pathname !== "/events") return new Response('{"holders":[]}');
        signals.push(new WeakRef(signal));
        return new Response("event: granted\ndata: {}\n\n", { headers: { "content-type": "text/event-stream" } });
      },
    });
    const stop = new AbortController();
    t.after(() => stop.abort()); // also after a failure
    const observer = (async () => {
      for await (const leader of holdfast.election("x").observe({ signal: stop.signal })) assert.equal(leader, undefined);
    })();
    observer.catch(() => {});
    await until(() => signals.length >= 20);
    await until(() => {
      collect();
      return signals.slice(0, 20).filter((signal) => signal.deref()).length < 5;
    });
    stop.abort(new Error("canceled"));
    await assert.rejects(observer, { message: "canceled" });
  });

  test("lead campaigns again after a lost leadership and an outage", async (t) => {
    const { url } = await serve(t);
    const holdfast = new Holdfast(url);
    const stop = new AbortController();
    let reachable = true;
    const candidate = new Holdfast(url, {
      patience: 0,
      fetch: (input, init) => (reachable ? fetch(input, init) : Promise.reject(new TypeError("fetch failed"))),
    });
    const versions = [];
    const leading = candidate.election("x", { exp: 2000 }).lead(
      async (signal, token) => {
        versions.push(token.version);
        if (versions.length === 1) await holdfast.force("x");
        if (versions.length === 2) reachable = false;
        if (versions.length === 3) return; // resigns
        if (!signal.aborted) await once(signal, "abort");
        if (!reachable) setTimeout(() => (reachable = true), 100);
        signal.throwIfAborted();
      },
      { signal: stop.signal },
    );
    t.after(() => stop.abort()); // also after a failure
    await until(() => versions.length >= 4);
    stop.abort(new Error("canceled"));
    await assert.rejects(leading, { message: "canceled" });
    assert.deepEqual(versions, [...new Set(versions)].sort((a, b) => a - b));
    assert.equal(await holdfast.check("x"), false);
  });

  test("lead rejects with an error of work, and with a refusal", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    const failing = holdfast.election("x").lead(() => {
      throw new Error("broken");
    });
    await assert.rejects(failing, { message: "broken" });
    assert.equal(await holdfast.check("x"), false);
    await assert.rejects(holdfast.election("").lead(() => assert.fail("it was elected")), { code: "invalid" });
  });
});
