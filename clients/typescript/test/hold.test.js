// Holds that are extended in the background: the signal is aborted before the hold can have expired.
import assert from "node:assert/strict";
import { once } from "node:events";
import { mock, suite, test } from "node:test";
import { Holdfast } from "holdfast-client";
import { serve, until, untilWaiting } from "./server.js";

/** Returns a fetch that records when the last successful request was sent. */
function recording() {
  const note = { sent: undefined };
  note.fetch = async (input, init) => {
    const sent = performance.now();
    const response = await fetch(input, init);
    if (response.ok) note.sent = sent;
    return response;
  };
  return note;
}

/** Blocks this thread for so many ms. */
function block(ms) {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

suite("holds", { timeout: 120_000 }, () => {
  test("withLock excludes other owners", async (t) => {
    const { url } = await serve(t);
    let [count, inside, most] = [0, 0, 0];
    const increment = async () => {
      most = Math.max(most, ++inside);
      const seen = count;
      await new Promise(setImmediate);
      count = seen + 1;
      inside--;
      return count;
    };
    const all = await Promise.all(
      Array.from({ length: 20 }, (_, i) => new Holdfast(url).withLock("x", { note: `no. ${i}` }, increment)),
    );
    assert.deepEqual([count, inside, most], [20, 0, 1]);
    assert.equal(new Set(all).size, 20);
  });

  test("numbers that JSON does not have are refused, except for a wait without end", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    for (const options of [{ exp: NaN }, { exp: Infinity }, { wait: NaN }, { mode: "shared", limit: NaN }]) {
      const [field] = Object.keys(options).slice(-1);
      for (const acquire of [holdfast.hold, holdfast.lock]) {
        await assert.rejects(acquire.call(holdfast, "x", options), { code: "invalid", message: new RegExp(`^${field}: `) });
      }
    }
    await assert.rejects(holdfast.hold([{ key: "x", mode: "shared", limit: NaN }]), { code: "invalid" });
    await assert.rejects(holdfast.extend({ uid: "u" }, { exp: NaN }), { code: "invalid" });
    assert.throws(() => new Holdfast("http://server", { patience: NaN }), /patience/);
    const first = await holdfast.hold("x");
    const waiting = [holdfast.hold("x", { wait: Infinity }), holdfast.lock("x", { wait: Infinity })];
    await untilWaiting(holdfast, "x", 2);
    await first.unlock();
    await (await waiting[0]).unlock();
    await waiting[1];
  });

  test("an aborted hold does not unlock the next one of the same owner", async () => {
    const stop = new AbortController();
    let [version, last] = [0, 0]; // what is held; the last one granted
    const holdfast = new Holdfast("http://server", {
      fetch: async (url, init) => {
        if (url.pathname === "/ping") return new Response("pong");
        const body = JSON.parse(init.body);
        const answer = (body) => ({ status: 200, headers: new Headers(), text: async () => (stop.abort(), JSON.stringify(body)) });
        if (url.pathname === "/lock") {
          version ||= ++last; // asking again gives the same hold
          return answer({ tokens: [{ key: "x", version }], exp: 10_000 });
        }
        await new Promise((resolve) => setTimeout(resolve, 20)); // a lock is faster
        if (url.pathname === "/unlock" && body.tokens[0].version === version) version = 0;
        return answer({ unlocked: ["x"], tokens: body.tokens, lost: [], exp: 10_000 });
      },
    });
    await assert.rejects(holdfast.hold("x", { uid: "u", signal: stop.signal }), { name: "AbortError" });
    const hold = await holdfast.hold("x", { uid: "u" });
    await new Promise((resolve) => setTimeout(resolve, 100));
    assert.equal(hold.token("x").version, version);
    await hold.unlock();
  });

  test("withLock keeps all keys if work empties its array of tokens", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    await holdfast.withLock(["x", "y"], { exp: 600_000 }, (_, tokens) => void tokens.splice(0));
    assert.equal(await holdfast.check(["x", "y"]), false, "the keys were not unlocked");
    await holdfast.withLock(["x", "y"], { exp: 15_000 }, async (_, tokens) => {
      const { key } = tokens.shift();
      // The time from the grant to the expiry changes only when the lock is renewed.
      await until(async () => (await holdfast.get(key)).holders.some(({ held, exp }) => held + exp > 17_000));
    });
  });

  test("withLock passes the tokens, and unlocks also when work fails", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    let inner;
    const result = await holdfast.withLock(["x", "y"], {}, async (signal, tokens) => {
      inner = signal;
      const { locks } = await holdfast.list();
      assert.deepEqual(tokens, locks.map(({ key, holders }) => ({ key, version: holders[0].version })));
      return "done";
    });
    assert.equal(result, "done");
    assert.equal(inner.reason.code, "unlocked");
    assert.equal(await holdfast.check(["x", "y"]), false);
    const broken = () => {
      throw new Error("broken");
    };
    await assert.rejects(holdfast.withLock("x", {}, broken), { message: "broken" });
    assert.equal(await holdfast.check("x"), false);
  });

  test("a hold is extended beyond its exp", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    const hold = await holdfast.hold("x", { exp: 3000 });
    await until(async () => (await holdfast.get("x")).holders[0].held > 3000);
    assert.ok(hold.held() && !hold.signal.aborted);
    assert.equal((await holdfast.get("x")).holders[0].version, hold.token("x").version);
    assert.equal(hold.token("other"), undefined);
    await Promise.all([hold.unlock(), hold.unlock()]);
    assert.deepEqual([hold.held(), hold.over.code], [false, "unlocked"]);
    assert.equal(await holdfast.check("x"), false);
    await hold.unlock();
  });

  test("a request that waited for longer than exp gets a valid hold", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    const first = await holdfast.hold("x", { exp: 60_000 });
    const waiting = holdfast.hold("x", { exp: 1500 });
    await untilWaiting(holdfast, "x", 1);
    await until(async () => (await holdfast.get("x")).waiters[0].waited > 1500);
    await first.unlock();
    const second = await waiting;
    assert.ok(second.held());
    await second.unlock();
  });

  test("the signal is aborted before the hold can have expired on a stopped server", async (t) => {
    const { url, process } = await serve(t);
    const note = recording();
    const exp = 3000;
    const holdfast = new Holdfast(url, { fetch: note.fetch });
    let inTime; // whether the signal was aborted before the TTL of the last successful request ran out
    const lost = await holdfast
      .withLock("x", { exp }, async (signal) => {
        process.kill("SIGSTOP");
        // Timers fire in order even if this process stalls, so compare with a timer instead of the clock.
        let expired = false;
        const expiry = setTimeout(() => (expired = true), note.sent + exp - performance.now());
        signal.addEventListener("abort", () => (inTime = !expired));
        await once(signal, "abort");
        clearTimeout(expiry);
        process.kill("SIGCONT");
        signal.throwIfAborted();
      })
      .catch((error) => error);
    assert.equal(lost.code, "lost");
    assert.ok(inTime, "the signal was aborted after the lock could have expired");
    assert.equal(await holdfast.check("x"), false);
  });

  test("the signal reads the clock when timers are late", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    const looks = {
      aborted: (hold) => hold.signal.aborted,
      reason: (hold) => hold.signal.reason?.code === "lost",
      throwIfAborted: (hold) => assert.throws(() => hold.signal.throwIfAborted(), { code: "lost" }) ?? true,
      held: (hold) => !hold.held(),
      over: (hold) => hold.over?.code === "lost",
    };
    const holds = await Promise.all(Object.keys(looks).map((key) => holdfast.hold(key, { exp: 2000 })));
    const heard = holds.map((hold) => once(hold.signal, "abort"));
    for (const hold of holds) assert.ok(hold.held() && !hold.signal.aborted);
    block(2000);
    for (const [i, look] of Object.values(looks).entries()) assert.ok(look(holds[i]), holds[i].tokens[0].key);
    await Promise.all(heard);
  });

  test("without a wait a request waits for longer than a day", async () => {
    let days = 3; // a server lets nobody wait for longer than one at once
    const waits = [];
    const server = async ({ pathname }, { body }) => {
      if (pathname === "/ping") return new Response("pong");
      const { wait, tokens } = JSON.parse(body);
      if (pathname !== "/lock") return new Response(JSON.stringify({ tokens, lost: [], unlocked: ["x"], exp: 10_000 }));
      waits.push(wait);
      if (--days > 0) return new Response('{"error":"locked","message":"x","blockers":[]}', { status: 409 });
      return new Response('{"tokens":[{"key":"x","version":1}],"exp":10000}');
    };
    const holdfast = new Holdfast("http://server", { fetch: server });
    const hold = await holdfast.hold("x");
    await hold.unlock();
    assert.equal(waits.length, 3);
    assert.ok(waits.every((wait) => wait > 86_000_000));
    days = 3;
    await assert.rejects(holdfast.hold("x", { wait: 86_400_000 }), { code: "locked" });
    assert.equal(days, 2);
  });

  test("a hold that expires each time before its answer arrives is refused", async () => {
    const exp = 300;
    const token = { key: "x", version: 1 };
    const unlocked = [];
    let asked = 0;
    const slow = async ({ pathname }, { body }) => {
      if (pathname === "/unlock") unlocked.push(...JSON.parse(body).tokens);
      if (pathname === "/lock") asked++;
      await new Promise((resolve) => setTimeout(resolve, pathname === "/lock" ? exp : 0));
      return new Response(JSON.stringify({ tokens: [token], unlocked: ["x"], exp }));
    };
    const holdfast = new Holdfast("http://server", { fetch: slow });
    let worked = false;
    const refused = { code: "lost", message: /a TTL \(exp\) of 300 ms is too short/ };
    await assert.rejects(holdfast.withLock("x", { exp }, () => (worked = true)), refused);
    assert.deepEqual([worked, asked], [false, 4]);
    await until(() => unlocked.length > 0);
    assert.deepEqual(unlocked, [token]);
  });

  test("a program that stood still while it waited asks again", async (t) => {
    const { url } = await serve(t);
    const direct = new Holdfast(url);
    for (const options of [{}, { uid: "me" }]) {
      const first = await direct.lock("x", { exp: 60_000 });
      let standstill = true;
      const holdfast = new Holdfast(url, {
        fetch: async (input, init) => {
          const response = await fetch(input, init);
          if (standstill && String(input).endsWith("/lock")) {
            standstill = false;
            await until(async () => !(await direct.check("x"))); // the grant expires before the program reads it
          }
          return response;
        },
      });
      const waiting = holdfast.hold("x", { exp: 2_000, ...options });
      await untilWaiting(direct, "x", 1);
      await direct.unlock(first);
      const hold = await waiting;
      assert.ok(hold.held());
      assert.equal((await direct.get("x")).holders[0].version, hold.tokens[0].version);
      await hold.unlock();
    }
  });

  test("withLock rejects when work did not notice the loss", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    await assert.rejects(holdfast.withLock("x", { exp: 500 }, () => block(2000)), { code: "lost" });
    const broken = () => {
      block(2000);
      throw new Error("broken");
    };
    await assert.rejects(holdfast.withLock("x", { exp: 500 }, broken), ({ code, cause }) => {
      return code === "lost" && cause.message === "broken";
    });
  });

  test("the unlock shows that a key was released by force", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    const robbed = () => holdfast.force("y");
    await assert.rejects(holdfast.withLock(["x", "y"], { exp: 60_000 }, robbed), ({ code, message }) => {
      return code === "lost" && message.includes('"y"');
    });
    const broken = async () => {
      await robbed();
      throw new Error("broken");
    };
    await assert.rejects(holdfast.withLock("y", { exp: 60_000 }, broken), ({ code, cause }) => {
      return code === "lost" && cause.message === "broken";
    });
    const hold = await holdfast.hold("y", { exp: 60_000 });
    await robbed();
    assert.ok(hold.held()); // until the next extension
    await hold.unlock();
    assert.equal(hold.over.code, "lost");
  });

  test("a lost answer to unlock does not count as a lost hold", async (t) => {
    let lost = 0;
    const losing = async (input, init) => {
      const response = await fetch(input, init);
      if (!String(input).endsWith("/unlock") || lost++ > 0) return response;
      throw new TypeError("fetch failed");
    };
    const holdfast = new Holdfast((await serve(t)).url, { fetch: losing });
    assert.equal(await holdfast.withLock("x", { exp: 60_000 }, () => "done"), "done");
    assert.equal(lost, 2);

    // Neither does a second unlock after one that failed.
    lost = 0;
    const impatient = new Holdfast((await serve(t)).url, { patience: 0, fetch: losing });
    const hold = await impatient.hold("x", { exp: 60_000 });
    await assert.rejects(hold.unlock(), { code: "unavailable" });
    await hold.unlock();
    assert.equal(hold.over.code, "unlocked");
  });

  test("keys that the owner released before do not count as lost", async () => {
    const token = { key: "x", version: 7 };
    for (const [answer, code] of [
      [{ unlocked: [], returned: [token] }, "unlocked"],
      [{ unlocked: [] }, "lost"],
    ]) {
      const holdfast = new Holdfast("http://server", {
        fetch: async ({ pathname }) =>
          new Response(JSON.stringify(pathname === "/unlock" ? answer : { tokens: [token], exp: 60_000 })),
      });
      const hold = await holdfast.hold("x", { exp: 60_000, wait: 0 });
      await hold.unlock();
      assert.equal(hold.over.code, code);
    }
  });

  test("an unlock that a proxy repeats does not count as a lost hold", async (t) => {
    const twice = async (input, init) => {
      if (String(input).endsWith("/unlock")) await (await fetch(input, init)).text();
      return fetch(input, init);
    };
    const holdfast = new Holdfast((await serve(t)).url, { fetch: twice });
    assert.equal(await holdfast.withLock(["x", "y"], { exp: 60_000 }, () => "done"), "done");
    const robbed = holdfast.withLock(["x", "y"], { exp: 60_000 }, () => holdfast.force("y"));
    await assert.rejects(robbed, { code: "lost" });
  });

  test("a hold is released at the end of a block with await using", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    const hold = await holdfast.hold("x", { exp: 60_000 });
    await hold[Symbol.asyncDispose]();
    assert.equal(await holdfast.check("x"), false);
    const lost = await holdfast.hold("x", { exp: 60_000 });
    await holdfast.force("x");
    await assert.rejects(lost[Symbol.asyncDispose](), { code: "lost" });
  });

  test("a hold ends while the machine is suspended", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    const hold = await holdfast.hold("x", { exp: 60_000 });
    assert.ok(hold.held());
    const left = hold.left();
    assert.ok(left > 0 && left <= 54_000, `${left}`);
    const real = Date.now;
    const asleep = mock.method(Date, "now", () => real() + 60_000);
    assert.equal(hold.left(), 0);
    asleep.mock.restore();
    assert.deepEqual([hold.left(), hold.held()], [0, false]);
    await hold.unlock();
  });

  test("a test that moves the clock keeps a hold with a longer exp, and loses others", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    await holdfast.check("x");
    mock.timers.enable({ apis: ["setTimeout", "setInterval", "Date"], now: Date.now() });
    t.after(() => mock.timers.reset());
    const work = async () => {
      mock.timers.tick(3_600_000);
      return "done";
    };
    assert.equal(await holdfast.withLock("x", { exp: 86_400_000 }, work), "done");
    const told = (signal) => (work(), signal.aborted);
    await assert.rejects(holdfast.withLock("x", told), { code: "lost" });
    assert.equal(await holdfast.withLock("x", work), "done"); // the server still has the hold
  });

  test("the signal is aborted after a release by force", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    const hold = await holdfast.hold(["x", "y"], { exp: 3000 });
    await holdfast.force("y");
    if (!hold.signal.aborted) await once(hold.signal, "abort");
    assert.equal(hold.over.code, "lost");
    assert.match(hold.over.message, /"y"/);
    await hold.unlock();
    assert.equal(await holdfast.check("x"), false);
  });

  test("the caller's signal aborts that of the hold, which is then unlocked", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    const controller = new AbortController();
    const working = holdfast.withLock("x", { signal: controller.signal }, async (signal) => {
      controller.abort(new Error("canceled"));
      assert.ok(await holdfast.check("x"));
      signal.throwIfAborted();
    });
    await assert.rejects(working, { message: "canceled" });
    assert.equal(await holdfast.check("x"), false);
  });

  test("an unlock that failed can be called again", async (t) => {
    let broken = false;
    const failing = (input, init) => (broken ? Promise.reject(new TypeError("fetch failed")) : fetch(input, init));
    const holdfast = new Holdfast((await serve(t)).url, { patience: 0, fetch: failing });
    const hold = await holdfast.hold("x", { exp: 60_000 });
    broken = true;
    await assert.rejects(hold.unlock(), { code: "unavailable" });
    assert.ok(!hold.held());
    broken = false;
    assert.ok(await holdfast.check("x"));
    await hold.unlock();
    assert.equal(await holdfast.check("x"), false);
  });

  test("withLock rejects as soon as a lost hold has ended", async (t) => {
    const { url, process } = await serve(t);
    const note = recording();
    const exp = 2000;
    await assert.rejects(
      new Holdfast(url, { fetch: note.fetch }).withLock("x", { exp }, async (signal) => {
        process.kill("SIGSTOP");
        await once(signal, "abort");
      }),
      { code: "lost" },
    );
    const after = performance.now() - note.sent;
    process.kill("SIGCONT");
    assert.ok(after < exp + 1500, `it rejected ${after} ms after the last good request`);
  });

  test("withLock within withLock on the same key and signal is refused", async (t) => {
    const { url } = await serve(t);
    const holdfast = new Holdfast(url);
    const nested = (outer, inner, options) =>
      holdfast.withLock("x", outer, (signal) =>
        holdfast.withLock("between", { signal }, (signal) => holdfast.withLock(inner, { signal, ...options }, () => "done")),
      );
    await assert.rejects(nested({}, ["y", "x"]), { code: "deadlock", message: /the caller already holds key "x"/ });
    await assert.rejects(nested({ mode: "shared" }, "x"), { code: "deadlock" });
    await assert.rejects(nested({}, "x", { wait: 0 }), { code: "locked" });
    assert.equal(await nested({}, "y"), "done");
    assert.equal(await nested({ mode: "shared" }, "x", { mode: "shared" }), "done");
  });

  test("a waiting request is renewed before a proxy cuts it off", async (t) => {
    mock.timers.enable({ apis: ["setTimeout"] });
    t.after(() => mock.timers.reset());
    let open = 0;
    let sent = 0;
    const holdfast = new Holdfast("http://server", {
      fetch: async ({ pathname }, { signal }) => {
        if (pathname === "/ping") return new Response("pong");
        sent++;
        open++;
        await once(signal, "abort");
        open--;
        throw signal.reason;
      },
    });
    const stop = new AbortController();
    const waiting = holdfast.lock("x", { wait: 3_600_000, signal: stop.signal });
    const settle = () => new Promise((resolve) => setImmediate(() => setImmediate(resolve)));
    await settle();
    for (let second = 0; second < 50; second++) {
      mock.timers.tick(1000);
      await settle();
    }
    assert.deepEqual([sent, open], [2, 1]);
    stop.abort();
    await assert.rejects(waiting, { name: "AbortError" });
  });

  test("a request that waits at a server which falls silent goes to the next one within 10 s", async (t) => {
    mock.timers.enable({ apis: ["setTimeout"] });
    t.after(() => mock.timers.reset());
    const asked = [];
    let silent = false;
    const holdfast = new Holdfast(["http://one", "http://two"], {
      fetch: async ({ host, pathname }, { signal }) => {
        if (pathname === "/lock") asked.push(host);
        if (host === "two" || (pathname === "/ping" && !silent)) {
          return new Response(JSON.stringify({ tokens: [{ key: "x", version: 7 }], exp: 60_000, unlocked: ["x"] }));
        }
        return new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)));
      },
    });
    const waiting = holdfast.lock("x", { wait: 3_600_000 });
    const pass = async (seconds) => {
      for (let second = 0; second < seconds; second++) {
        for (let i = 0; i < 3; i++) await new Promise(setImmediate);
        mock.timers.tick(1000);
      }
    };
    await pass(15);
    assert.deepEqual(asked, ["one"]);
    silent = true;
    await pass(10);
    assert.deepEqual(asked, ["one", "two"]);
    await waiting;
  });
});
