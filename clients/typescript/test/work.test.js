// What runs within a block, and how the block ends.
import assert from "node:assert/strict";
import { suite, test } from "node:test";
import { Holdfast } from "holdfast-client";
import { serve, until } from "./server.js";

/** Returns a client whose server can be away, or have lost the hold, and notes what it is asked. */
function connect(options) {
  const server = { away: false, has: true, asked: [] };
  const fetch = async ({ pathname }, { body }) => {
    if (pathname === "/ping") return new Response("pong");
    if (server.away) throw new TypeError("fetch failed");
    const { keys, tokens = [{ key: keys, version: 7 }], exp, within } = JSON.parse(body);
    server.within = within;
    server.asked.push(pathname === "/lock" ? `/lock ${keys}` : pathname);
    const left = server.has ? tokens : [];
    return new Response(JSON.stringify({ tokens: left, lost: [], unlocked: left.map(({ key }) => key), exp, locked: false }));
  };
  return { server, holdfast: new Holdfast("http://server", { fetch, patience: 0, ...options }) };
}

/** Returns the messages of the client's warnings from here on. */
function warnings(t) {
  const messages = [];
  const note = ({ name, message }) => name === "HoldfastWarning" && messages.push(message);
  process.on("warning", note);
  t.after(() => process.off("warning", note));
  return messages;
}

const exp = 300;
const extensions = ({ asked }) => asked.filter((path) => path === "/extend").length;

/** Waits until the hold was lost without a server, and then was extended by one again. */
async function outlive(server) {
  server.away = true;
  await new Promise((resolve) => setTimeout(resolve, 2 * exp));
  server.away = false;
  const before = extensions(server);
  await until(() => extensions(server) > before + 1);
}

suite("work", { timeout: 120_000 }, () => {
  test("a lost hold is extended until its work has ended", async () => {
    const { server, holdfast } = connect();
    const work = async (signal) => {
      await outlive(server);
      assert.equal(signal.reason.code, "lost");
      await holdfast.lock("y", { exp });
      assert.equal(server.within.length, 1); // a wait for the lost hold would have no end
      return "done";
    };
    await assert.rejects(holdfast.withLock("x", { exp }, work), { code: "lost", workBegan: true });
    await assert.rejects(holdfast.once("x", { exp, done: 1_000 }, work), { code: "lost" });
    assert.ok(!server.asked.includes("/lock x/done"));
    const stop = new AbortController();
    const lead = async (signal) => {
      await work(signal);
      stop.abort(new Error("stop"));
    };
    await assert.rejects(holdfast.election("x", { exp }).lead(lead, stop), { message: "stop" });
    const ended = extensions(server);
    await new Promise((resolve) => setTimeout(resolve, exp));
    assert.equal(extensions(server), ended);
  });

  test("a hold that a server has kept was never lost for work that was not told", async () => {
    const { server, holdfast } = connect();
    const work = async () => {
      await outlive(server);
      return "done";
    };
    assert.equal(await holdfast.withLock("x", { exp }, work), "done");
    assert.equal(await holdfast.once("x", { exp, done: 1_000 }, work), "done");
    assert.ok(server.asked.includes("/lock x/done"));
    const robbed = async () => {
      await work();
      server.has = false;
    };
    await assert.rejects(holdfast.withLock("x", { exp }, robbed), { code: "lost" });
  });

  test("the end of a block waits for a server only after a success, and until the call is aborted", async () => {
    const stop = new AbortController();
    for (const [end, cause] of [[() => Promise.reject(new Error("broken")), "broken"], [() => void setTimeout(() => stop.abort(), 100), undefined]]) {
      const { server, holdfast } = connect({ patience: 3_600_000 });
      const work = async () => {
        server.away = true;
        await new Promise((resolve) => setTimeout(resolve, 2 * exp));
        return end();
      };
      const ended = holdfast.withLock("x", { exp, signal: stop.signal }, work);
      await assert.rejects(ended, (error) => error.code === "lost" && (!cause || error.cause.message === cause));
    }
  });

  test("work is told with its signal, whatever its parameters are", async () => {
    const { server, holdfast } = connect();
    const work = async (...[signal]) => {
      let told = false;
      signal.addEventListener("abort", () => (told = true));
      await outlive(server);
      return told;
    };
    await assert.rejects(holdfast.withLock("x", { exp }, work), { code: "lost" });
  });

  test("an error says whether the work had begun", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    await holdfast.lock("taken", { exp: 60_000 });
    const refused = (workBegan) => ({ code: "locked", workBegan });
    const ask = () => holdfast.withLock("taken", { wait: 0 }, assert.fail);
    await assert.rejects(ask(), refused(false));
    await assert.rejects(holdfast.withLock("free", ask), refused(true));
    await assert.rejects(holdfast.once("taken", { done: 1_000, wait: 0 }, assert.fail), refused(false));
    await assert.rejects(holdfast.once("free", { done: 1_000 }, ask), refused(true));
  });

  test("a generator is refused, since it would work after the unlock", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    for (const work of [async function* () {}, function* () {}]) {
      await assert.rejects(holdfast.withLock("x", work), { code: "invalid", message: /generator/ });
      await assert.rejects(holdfast.once("x", { done: 60_000 }, work), { code: "invalid" });
    }
    assert.equal(await holdfast.check(["x", "x/done"]), false);
    assert.deepEqual([...(await holdfast.withLock("x", () => new Map([[1, 2]]).keys()))], [1]);
  });

  test("an Observable that the work returns is reported once", async (t) => {
    const { holdfast } = connect();
    const messages = warnings(t);
    await holdfast.withLock("x", () => ({ subscribe() {} })); // such as a Redis client
    await new Promise(setImmediate);
    assert.deepEqual(messages, []);
    const observable = { subscribe() {}, "@@observable": () => observable };
    for (let i = 0; i < 2; i++) assert.equal(await holdfast.withLock("x", () => observable), observable);
    await new Promise(setImmediate);
    assert.equal(messages.length, 1);
    assert.match(messages[0], /returned an Observable/);
  });

  test("options that follow the function of withLock are ignored, and reported once", async (t) => {
    const { holdfast } = connect();
    const messages = warnings(t);
    await holdfast.withLock("x", () => {}, undefined);
    await holdfast.withLock("x", { wait: 0 }, () => {});
    await new Promise(setImmediate);
    assert.deepEqual(messages, []);
    for (let i = 0; i < 2; i++) assert.equal(await holdfast.withLock("x", () => "ran", { exp: "invalid" }), "ran");
    await new Promise(setImmediate);
    assert.deepEqual(messages, ["withLock ignores options that follow the function: call it as withLock(keys, options, work)"]);
  });

  test("the work of lead is reported once if it keeps returning immediately", async (t) => {
    const { holdfast } = connect();
    const messages = warnings(t);
    const stop = new AbortController();
    let terms = 0;
    const work = () => {
      if (++terms === 2) assert.deepEqual(messages, []);
      if (terms === 6) stop.abort(new Error("enough"));
    };
    await assert.rejects(holdfast.election("x").lead(work, { signal: stop.signal }), { message: "enough" });
    assert.equal(messages.length, 1);
    assert.match(messages[0], /returns immediately/);
  });

  test("keys of a wrong type are rejected by name before anything is locked", async () => {
    const holdfast = new Holdfast("http://server", { fetch: assert.fail, patience: 0 });
    class UserId {
      toJSON = () => "user/7";
    }
    for (const [keys, message] of [
      [new Set(["x"]), /^keys: must be a string or an array, not an instance of Set/],
      [new UserId(), /^keys: must be a string or an array, not an instance of UserId/],
      [{ key: "x" }, /^keys: must be a string or an array, not an object/],
      [{ keys: ["x"], note: "n" }, /^keys: must be a string or an array, not an object/],
      [null, /^keys: must be a string or an array, not null/],
      [7n, /^keys: must be a string or an array, not a bigint/],
      [["x", undefined], /^keys\[1\]: must be a string or an object, not undefined/],
    ]) {
      for (const call of ["lock", "hold", "withLock"]) {
        await assert.rejects(holdfast[call](keys, {}, () => assert.fail("the work ran")), { code: "invalid", message }, call);
      }
    }
    for (const key of [new Set(["x"]), new UserId(), null, undefined]) {
      for (const call of ["get", "force"]) {
        await assert.rejects(holdfast[call](key), { code: "invalid", message: /^key: must be a string, not / }, call);
      }
    }
  });

  test("options may be left out, and arguments of a wrong kind are refused before anything is locked", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    assert.equal(await holdfast.withLock("x", () => "done"), "done");
    assert.equal(await holdfast.withLock("x", undefined, () => "done"), "done");
    const nothing = new Holdfast("http://server", { fetch: assert.fail });
    for (const [call, ...args] of [
      ["withLock", "x", 5000, () => {}],
      ["withLock", "x", {}],
      ["withLock", "x", {}, "work"],
      ["once", "x", 5000, () => {}],
      ["once", "x", { done: 1 }],
      ["hold", "x", 5000],
      ["lock", "x", 5000],
      ["slot", "x", 1, 5000],
    ]) {
      await assert.rejects(nothing[call](...args), { code: "invalid", message: /^(options|work): / }, `${call} ${args}`);
    }
  });

  test("a job has an exp and a patience that outlast a reboot of the server", async (t) => {
    let [failures, exps] = [0, []];
    t.mock.timers.enable({ apis: ["setTimeout", "Date"] });
    const fetch = async ({ pathname }, { body }) => {
      if (pathname === "/ping") return new Response("pong");
      if (Date.now() < 500_000 && ++failures) throw new TypeError("fetch failed");
      if (pathname === "/lock") exps.push(JSON.parse(body).exp);
      const { keys = "x" } = JSON.parse(body ?? "{}");
      return Response.json({ tokens: [{ key: keys, version: 7 }], exp: 300_000, unlocked: ["x"], locked: false });
    };
    const job = new Holdfast("http://server", { fetch }).once("x", { done: 1_000 }, () => "done");
    const given = assert.rejects(new Holdfast("http://server", { fetch, patience: 1_000 }).once("y", { done: 1_000 }, assert.fail), {
      code: "unavailable",
    });
    const warned = warnings(t);
    let result;
    void job.then((done) => (result = done));
    while (!result) {
      await new Promise(setImmediate);
      t.mock.timers.tick(1_000);
    }
    await given;
    assert.equal(result, "done");
    assert.deepEqual(exps, [300_000, 1_000]);
    assert.ok(failures > 10);
    assert.equal(warned.length, 1);
    assert.match(warned[0], /^job "x" is waiting for the lock service: .*server does not answer/);
  });

  test("a job is recorded when the servers are back, even if its hold was lost", async (t) => {
    t.mock.timers.enable({ apis: ["setTimeout", "Date"] });
    const asked = [];
    let away = 0; // until then
    const fetch = async ({ pathname }, { body }) => {
      if (Date.now() < away) throw new TypeError("fetch failed");
      const { keys = "x" } = JSON.parse(body ?? "{}");
      asked.push(`${pathname} ${keys}`);
      return new Response(JSON.stringify({ tokens: [{ key: keys, version: 7 }], exp: 10_000, unlocked: [keys], locked: false }));
    };
    let result;
    const work = () => ((away = Date.now() + 90_000), "done");
    const job = new Holdfast("http://server", { fetch }).once("x", { exp: 10_000, done: 1_000 }, work);
    void job.then((done) => (result = done));
    while (!result) {
      await new Promise(setImmediate);
      t.mock.timers.tick(500);
    }
    assert.equal(result, "done");
    assert.ok(asked.includes("/lock x/done"), `${asked}`);
  });

  test("a job says for whom it waits, and escapes control characters", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    const hold = await holdfast.hold("x", { uid: "me\u202e", note: "by hand\n\x1b[2J été", exp: 86_400_000 });
    const warned = warnings(t);
    t.mock.timers.enable({ apis: ["setTimeout"] });
    const job = holdfast.once("x", { done: 1_000 }, () => "done");
    t.mock.timers.tick(10_000);
    t.mock.timers.reset();
    await until(() => warned.length > 0);
    assert.equal(warned[0], 'job "x" is waiting for the lock, which is held by me\\u202e (by hand\\n\\u001b[2J été)');
    await hold.unlock();
    assert.equal(await job, "done");
  });

  test("a request that waits for the work that makes it is reported", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    const stop = new AbortController();
    await holdfast.withLock("x", { exp: 86_400_000 }, async () => {
      t.mock.timers.enable({ apis: ["setTimeout"] });
      const warned = warnings(t);
      const waiting = holdfast.withLock("x", { signal: stop.signal }, assert.fail);
      t.mock.timers.tick(10_000);
      t.mock.timers.reset();
      await until(() => warned.length > 0);
      assert.match(warned[0], /is waiting for key "x", which its caller already holds/);
      stop.abort(new Error("enough"));
      await assert.rejects(waiting, { message: "enough" });
    });
  });
});
