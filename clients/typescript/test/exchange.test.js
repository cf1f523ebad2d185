// How requests are sent: with fetch, and all that the program has set for it.
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { execFile } from "node:child_process";
import { suite, test } from "node:test";
import { promisify } from "node:util";
import { Holdfast } from "holdfast-client";
import { newCertificate, serve, serveHTTP, timeout, unusedURL } from "./server.js";

void Headers; // makes Node create its agent

/** Where the fetch of this version of Node looks for its agent. */
const dispatcherKey = Symbol.for(`undici.globalDispatcher.${parseInt(process.versions.undici) >= 8 ? 2 : 1}`);

suite("exchange", { timeout: 120_000 }, () => {
  test("a global fetch that the program has replaced sends the requests", async (t) => {
    const { fetch } = globalThis;
    t.after(() => (globalThis.fetch = fetch));
    const holdfast = new Holdfast("http://server", { patience: 0 });
    globalThis.fetch = async () => new Response('{"locked":true}');
    assert.equal(await holdfast.check("x"), true);
    globalThis.fetch = fetch;
    await assert.rejects(new Holdfast(await unusedURL(), { patience: 0 }).check("x"), { code: "unavailable" });
  });

  test("one that was replaced before the import sends what no stream can", async () => {
    const program = `
      globalThis.fetch = async () => new Response('{"locked":true}');
      const { Holdfast } = await import("holdfast-client");
      console.log(await new Holdfast(${JSON.stringify(await unusedURL())}).check("x"));`;
    const options = { cwd: import.meta.dirname, timeout };
    const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], options);
    assert.equal(stdout, "true\n");
  });

  const reject = `() => { asked++; throw new Error("the network is off"); }`;
  for (const [name, setup] of Object.entries({
    "a fetch": `globalThis.fetch = async () => { asked++; throw new TypeError("undici is mocked"); };`,
    "a mock agent": `globalThis[key] = { dispatch: ${reject} };`,
    "an agent with options": `globalThis[key] = new agent.constructor({ connect: (_, done) => { asked++; done(new Error("off")); } });`,
    "an agent with a factory": `globalThis[key] = new agent.constructor({ factory: () => { asked++; throw new Error("off"); } });`,
    "an interceptor": `globalThis[key] = new Proxy(agent, { get: (_, name) => (name === "dispatch" ? ${reject} : agent[name]) });`,
  })) {
    test(`${name} that was set before the import is not bypassed`, async (t) => {
      const { url } = await serve(t);
      const program = `
        void Headers; // makes Node create its agent
        const key = Symbol.for("${dispatcherKey.description}");
        const agent = globalThis[key];
        let asked = 0;
        ${setup}
        const { Holdfast } = await import("holdfast-client");
        const call = new Holdfast(${JSON.stringify(url)}, { patience: 0 }).lock("x");
        console.log(await call.then(() => "granted", (error) => error.code), asked > 0);`;
      const options = { cwd: import.meta.dirname, timeout };
      const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], options);
      assert.equal(stdout, "unavailable true\n");
      assert.equal(await new Holdfast(url).check("x"), false);
    });
  }

  test("an error with which a framework interrupts rendering is passed on unchanged, without a retry", async () => {
    for (const interruption of [
      Object.assign(new Error("Dynamic server usage"), { digest: "DYNAMIC_SERVER_USAGE" }),
      Object.assign(new Error("the page must be static"), { code: "NEXT_STATIC_GEN_BAILOUT" }),
      Object.assign(new Error("postponed"), { $$typeof: Symbol.for("react.postpone") }),
    ]) {
      for (const call of [
        (holdfast) => holdfast.withLock("x", () => assert.fail("the work ran")),
        (holdfast) => holdfast.once("x", { done: 1000 }, () => assert.fail("the work ran")),
        (holdfast) => holdfast.lock("x"),
        (holdfast) => holdfast.get("x"),
      ]) {
        let requests = 0;
        const fetch = () => {
          requests++;
          return Promise.reject(interruption);
        };
        await assert.rejects(call(new Holdfast("http://server", { fetch, patience: 500 })), (error) => error === interruption);
        assert.equal(requests, 1);
      }
    }
  });

  test("an interruption of one page does not reach another one that shares its ping", async () => {
    const interruption = Object.assign(new Error("Dynamic server usage"), { digest: "DYNAMIC_SERVER_USAGE" });
    let requests = 0;
    const fetch = async () => {
      if (++requests === 1) throw interruption;
      return Response.json({ tokens: [{ key: "x", version: 7 }], exp: 60_000 });
    };
    const holdfast = new Holdfast("http://server", { fetch });
    const [first, second] = await Promise.allSettled([1, 2].map(() => holdfast.lock("x", { wait: 60_000 })));
    assert.deepEqual([first.reason, second.status], [interruption, "fulfilled"]);
  });

  test("a dispatcher that the program has set sends them", async (t) => {
    const dispatcher = globalThis[dispatcherKey];
    t.after(() => (globalThis[dispatcherKey] = dispatcher));
    const url = await serveHTTP(t, ({ url }, response) => {
      response.end(JSON.stringify({ locked: url === "/lock-service/check" }));
    });
    const sent = [];
    globalThis[dispatcherKey] = {
      dispatch(request, handler) {
        sent.push(request.path);
        return dispatcher.dispatch({ ...request, origin: url }, handler);
      },
    };
    assert.equal(await new Holdfast("http://elsewhere/lock-service").check("x"), true);
    assert.deepEqual(sent, ["/lock-service/check"]);
  });

  test("an answer may come in parts that cut a character", async (t) => {
    const page = { locks: [{ key: "schlüssel/🔑", holders: [], waiters: [] }] };
    const url = await serveHTTP(t, async (_, response) => {
      for (const byte of Buffer.from(JSON.stringify(page))) {
        response.write(Buffer.of(byte));
        await new Promise(setImmediate);
      }
      response.end();
    });
    assert.equal((await new Holdfast(url).list()).locks[0].key, "schlüssel/🔑");
  });

  test("headers are read from answers that refuse", async (t) => {
    const url = await serveHTTP(t, (_, response) => {
      response.writeHead(503, { "Retry-After": "7" }).end('{"error":"unavailable","message":"no leader"}');
    });
    await assert.rejects(new Holdfast(url, { patience: 0 }).check("x"), { message: /no leader/, retryAfter: 7000 });
  });

  test("a request that is aborted while it waits for a connection is never sent", async (t) => {
    let received = 0;
    const url = await serveHTTP(t, (_, response) => {
      received++;
      response.end('{"locked":false}');
    });
    const controller = new AbortController();
    const call = new Holdfast(url).check("x", { signal: controller.signal });
    controller.abort(new Error("enough"));
    await assert.rejects(call, { message: "enough" });
    await new Holdfast(url).check("y");
    assert.equal(received, 1);
  });

  test("wrong settings have the messages that they have with fetch", async (t) => {
    const plain = (await serve(t)).url;
    const secure = (await serve(t, ...newCertificate(t))).url;
    for (const url of [plain.replace("http:", "https:"), secure, secure.replace("https:", "http:"), await unusedURL()]) {
      const messages = [];
      for (const options of [{}, { fetch }]) {
        await new Holdfast(url, { patience: 0, ...options }).check("x").catch(({ message }) => messages.push(message));
      }
      assert.equal(messages.length, 2);
      assert.equal(messages[0], messages[1]);
    }
  });
});
