// Servers and proxies that fail.
import assert from "node:assert/strict";
import { text } from "node:stream/consumers";
import { suite, test } from "node:test";
import { Holdfast } from "holdfast-client";
import { serve, serveHTTP, until, untilWaiting, unusedURL } from "./server.js";

const answer = (response, status, body, headers = {}) => response.writeHead(status, headers).end(JSON.stringify(body));

suite("servers", { timeout: 120_000 }, () => {
  test("a call goes to the next server", async (t) => {
    const { url } = await serve(t);
    const holdfast = new Holdfast([await unusedURL(), url], { patience: 0 });
    const grant = await holdfast.lock("x", { exp: 60_000 });
    assert.deepEqual(await holdfast.unlock(grant), ["x"]);
  });

  test("a hold is released at another server if the first one falls silent", async () => {
    const asked = [];
    const silent = new Set();
    const fetch = async ({ host, pathname }, { signal }) => {
      asked.push(host + pathname);
      if (silent.has(host)) await new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)));
      return new Response(JSON.stringify({ tokens: [{ key: "x", version: 7 }], exp: 60_000, unlocked: ["x"] }));
    };
    const holdfast = new Holdfast(["http://one", "http://two"], { fetch });
    await holdfast.withLock("x", { exp: 60_000, wait: 0 }, () => silent.add("one"));
    assert.deepEqual(asked, ["one/lock", "one/unlock", "two/unlock"]);
  });

  test("a slot and a lead that are given up do not wait for a silent server", async () => {
    const stop = new AbortController();
    const fetch = async ({ pathname }, { signal }) => {
      if (pathname === "/unlock") await new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)));
      if (pathname === "/lock" && ++locks === 2) {
        stop.abort(new Error("stop"));
        signal.throwIfAborted();
      }
      return new Response(JSON.stringify({ tokens: [{ key: "x", version: 7 }], exp: 60_000 }));
    };
    let locks = 0;
    const holdfast = new Holdfast("http://server", { fetch, patience: 3_600_000 });
    await assert.rejects(holdfast.slot("x", 1, { exp: 60_000, wait: 0, signal: stop.signal }), { message: "stop" });
    const leading = new AbortController();
    const lead = holdfast.election("x", { exp: 60_000, wait: 0 }).lead(() => leading.abort(new Error("stop")), leading);
    await assert.rejects(lead, { message: "stop" });
  });

  test("the server that answered last is asked first", async (t) => {
    const asked = [];
    const away = await serveHTTP(t, (_, response) => {
      asked.push("away");
      answer(response, 503, { error: "unavailable", message: "m" });
    });
    const there = await serveHTTP(t, (_, response) => {
      asked.push("there");
      answer(response, 200, { locked: true });
    });
    const holdfast = new Holdfast([away, there]);
    await holdfast.check("x");
    await holdfast.check("x");
    assert.deepEqual(asked, ["away", "there", "there"]);
  });

  test("a call is repeated when its answer was lost", async (t) => {
    let count = 0;
    const url = await serveHTTP(t, (request, response) => {
      if (++count < 3) return request.socket.destroy();
      answer(response, 200, { locked: true });
    });
    assert.equal(await new Holdfast(url).check("x"), true);
    assert.equal(count, 3);
  });

  test("unlock is repeated when a server is at its limit", async (t) => {
    let count = 0;
    const url = await serveHTTP(t, (_, response) => {
      if (++count < 3) answer(response, 429, { error: "limit", message: "too many" });
      else answer(response, 200, { unlocked: ["x"] });
    });
    const grant = { uid: "u", tokens: [{ key: "x", version: 7 }] };
    assert.deepEqual(await new Holdfast(url).unlock(grant), ["x"]);
    assert.equal(count, 3);
  });

  test("force is not repeated when it may have happened", async (t) => {
    let count = 0;
    const url = await serveHTTP(t, (request) => (count++, request.socket.destroy()));
    const releasing = new Holdfast([url, url]).force("x", { maxVersion: 7 });
    await assert.rejects(releasing, { code: "unavailable", outcomeUnknown: true });
    assert.equal(count, 1);
  });

  test("force names the newest version that is held, as far as it may list the key", async (t) => {
    const asked = [];
    let state;
    const url = await serveHTTP(t, (request, response) => {
      asked.push(request.url);
      if (request.method === "GET") return answer(response, ...state);
      answer(response, 200, { released: [] });
    });
    const holdfast = new Holdfast(url);
    for (const [given, query] of [
      [[200, { holders: [{ version: 7 }, { version: 9 }, { version: 8 }] }], "?max_version=9"],
      [[200, { holders: [] }], "?max_version=1"],
      [[403, { error: "forbidden", message: "no" }], ""],
    ]) {
      state = given;
      await holdfast.force("x");
      assert.deepEqual(asked.splice(0), ["/locks/x", `/locks/x${query}`]);
    }
  });

  test("Retry-After is honoured", async (t) => {
    const times = [];
    const url = await serveHTTP(t, (_, response) => {
      if (times.push(performance.now()) > 1) return answer(response, 200, { locked: false });
      answer(response, 503, { error: "unavailable", message: "m" }, { "retry-after": "1" });
    });
    for (const servers of [[url], [url, await unusedURL()], [await unusedURL(), url]]) {
      times.length = 0;
      assert.equal(await new Holdfast(servers).check("x"), false);
      assert.ok(times[1] - times[0] >= 995, `asked again after ${times[1] - times[0]} ms`);
    }
  });

  test("retries end after the patience, and the error says whether the outcome is known", async (t) => {
    const url = await serveHTTP(t, (_, response) => {
      answer(response, 503, { error: "unavailable", message: "m", outcome: "unknown" }, { "retry-after": "3" });
    });
    const refused = { code: "unavailable", message: "m", retryAfter: 3000, outcomeUnknown: true };
    await assert.rejects(new Holdfast(url, { patience: 100 }).check("x"), refused);
    await assert.rejects(new Holdfast([url, await unusedURL()], { patience: 0 }).check("x"), { outcomeUnknown: true });
    const alone = new Holdfast(await unusedURL(), { patience: 0 });
    await assert.rejects(alone.check("x"), { code: "unavailable", outcomeUnknown: false });
  });

  test("retries end at a server that hangs, also with a short patience", async (t) => {
    let count = 0;
    const url = await serveHTTP(t, () => count++);
    await assert.rejects(new Holdfast(url, { patience: 1000 }).check("x"), { code: "unavailable", outcomeUnknown: true });
    assert.equal(count, 1);
  });

  test("no request waits at a server that hangs", async (t) => {
    const asked = [];
    const hanging = await serveHTTP(t, ({ url }) => asked.push(url));
    const { url } = await serve(t);
    const holdfast = new Holdfast([hanging, url]);
    const [lock, hold] = await Promise.all([holdfast.lock("x", { wait: 60_000 }), holdfast.hold("y")]);
    await holdfast.unlock(lock);
    await hold.unlock();
    const refused = { code: "unavailable", outcomeUnknown: false };
    await assert.rejects(new Holdfast(hanging, { patience: 0 }).hold("z"), refused);
    assert.deepEqual(new Set(asked), new Set(["/ping"]));
  });

  test("an abort ends the pause between attempts", async () => {
    const signal = AbortSignal.timeout(100);
    await assert.rejects(new Holdfast(await unusedURL()).check("x", { signal }), { name: "TimeoutError" });
  });

  test("one server's refusal is not that of all: the next one may know the token, or speak no TLS yet", async (t) => {
    const refusals = [[401, { error: "unauthenticated", message: "not a valid token" }], [400, { error: "invalid", message: "this port speaks TLS: ask https://" }]];
    for (const refusal of refusals) {
      let asked = 0;
      const refusing = await serveHTTP(t, (_, response) => (asked++, answer(response, ...refusal)));
      const there = await serveHTTP(t, (_, response) => answer(response, 200, { locked: true }));
      assert.equal(await new Holdfast([refusing, there], { patience: 0 }).check("x"), true);
      asked = 0;
      const code = refusal[1].error;
      await assert.rejects(new Holdfast([refusing, await unusedURL()], { patience: 3_600_000 }).check("x"), { code });
      await assert.rejects(new Holdfast([await unusedURL(), refusing], { patience: 3_600_000 }).check("x"), { code });
      assert.equal(asked, 2);
    }
  });

  test("a fault that can pass is tried again, and one that cannot is reported at once", async () => {
    for (const [error, attempts] of [
      [new TypeError("fetch failed", { cause: { code: "CERT_HAS_EXPIRED" } }), 2],
      [new TypeError("fetch failed", { cause: { code: "CERT_NOT_YET_VALID" } }), 2],
      [new TypeError('Expected signal ("AbortSignal {}") to be an instance of AbortSignal.'), 1],
      [new Error('Cross-Origin Request Blocked: The Same Origin Policy dissallows reading the remote resource at "http://a".'), 1],
    ]) {
      let asked = 0;
      const fetch = async () => {
        if (++asked === 1) throw error;
        return new Response('{"locked":true}');
      };
      const call = new Holdfast("http://server", { fetch }).check("x");
      if (attempts === 1) await assert.rejects(call, { code: "unavailable", message: /direct: true.*vitest-environment node/ });
      else assert.equal(await call, true);
      assert.equal(asked, attempts);
    }
  });

  test("a refusal is not retried", async (t) => {
    let count = 0;
    const url = await serveHTTP(t, (_, response) => {
      count++;
      answer(response, 429, { error: "limit", message: "too many" }, { "retry-after": "2" });
    });
    await assert.rejects(new Holdfast([url, url]).lock("x"), { code: "limit", retryAfter: 2000 });
    assert.equal(count, 1);
  });

  test("a grant without an answer is unlocked when the next attempt is refused", async (t) => {
    const { url } = await serve(t);
    let locks = 0;
    const between = await serveHTTP(t, async (request, response) => {
      if (request.url === "/lock" && ++locks > 1) return answer(response, 429, { error: "limit", message: "too many" });
      const body = request.method === "GET" ? undefined : await text(request);
      const passed = await fetch(url + request.url, { method: request.method, body });
      if (request.url === "/lock") return request.socket.destroy(); // the answer is lost
      response.writeHead(passed.status).end(await passed.text());
    });
    const holdfast = new Holdfast(between);
    await assert.rejects(holdfast.lock("x", { exp: 86_400_000 }), { code: "limit", outcomeUnknown: true });
    await until(async () => !(await holdfast.check("x")));
  });

  test("other services are recognized", async (t) => {
    const url = await serveHTTP(t, (_, response) => response.writeHead(404).end("<p>no such page"));
    const refused = { code: "unavailable", message: /not from a lock service/ };
    await assert.rejects(new Holdfast(url, { patience: 0 }).check("x"), refused);
  });

  test("the JSON of another service is no answer", async (t) => {
    for (const body of [{}, [], null, { status: "ok" }, { error: "locked", message: "m" }]) {
      const url = await serveHTTP(t, (_, response) => answer(response, 200, body));
      const holdfast = new Holdfast(url, { patience: 0 });
      for (const call of [
        () => holdfast.withLock("x", {}, () => assert.fail("the work ran")),
        () => holdfast.lock("x"),
        () => holdfast.check("x"),
        () => holdfast.unlock({ uid: "u", tokens: [{ key: "x", version: 7 }] }),
        () => holdfast.extend({ uid: "u" }),
        () => holdfast.list(),
        () => holdfast.get("x"),
        () => holdfast.get("."),
        () => holdfast.force("x"),
      ]) {
        const refused = { code: "unavailable", outcomeUnknown: true, message: /not from a lock service/ };
        await assert.rejects(call(), refused);
      }
    }
  });

  // traefik answers all paths with 404 for two seconds at each deployment.
  test("a call goes on after the answer of another service", async (t) => {
    for (const [status, body, headers] of [
      [404, "404 page not found"],
      [404, '{"status":404,"error":"Not Found"}'],
      [500, "<h1>Internal Server Error"],
      [503, "no available server"],
      [401, "Unauthorized"],
      [200, "<title>Log in"],
      [302, "", { location: "http://127.0.0.1:1/login?state=secret" }],
    ]) {
      let count = 0;
      const url = await serveHTTP(t, (_, response) => {
        if (++count > 2) return answer(response, 200, { tokens: [{ key: "x", version: 7 }], exp: 1000 });
        response.writeHead(status, headers).end(body);
      });
      const { tokens } = await new Holdfast([url, url]).lock("x");
      assert.deepEqual(tokens, [{ key: "x", version: 7 }]);
      count = 0;
      const refused = { code: "unavailable", outcomeUnknown: true };
      await assert.rejects(new Holdfast([url, url]).force("x", { maxVersion: 7 }), (error) => {
        return error.code === refused.code && error.outcomeUnknown && !error.message.includes("secret");
      });
      assert.equal(count, 1, "a release by force is not repeated");
    }
  });

  test("an error asks whether a server runs that refuses connections", async () => {
    const cause = new Error("connect ECONNREFUSED 127.0.0.1:3000");
    const fetch = () => Promise.reject(new TypeError("fetch failed", { cause }));
    const refused = { code: "unavailable", message: /127\.0\.0\.1:3000; is it running there \(holdfast serve\)\?$/ };
    await assert.rejects(new Holdfast("http://localhost:3000", { fetch, patience: 0 }).check("x"), refused);
  });

  test("an error names the new address of a server", async (t) => {
    let count = 0;
    const url = await serveHTTP(t, ({ url }, response) => {
      count++;
      response.writeHead(301, { location: `http://127.0.0.1:1/locks${url}?secret=1` }).end();
    });
    await assert.rejects(new Holdfast(url).check("x"), { code: "unavailable", message: /its URL to http:\/\/127.0.0.1:1\/locks\/$/ });
    assert.equal(count, 1);
  });

  test("the calls of the Node service are not taken for those of a lock service", async (t) => {
    const { url } = await serve(t);
    const refused = { code: "unavailable", outcomeUnknown: false, message: /remove \/api/ };
    await assert.rejects(new Holdfast(`${url}/api`).lock("x", { exp: 86_400_000 }), refused);
    assert.equal(await new Holdfast(url).check("x"), false);
    const proxy = await serveHTTP(t, async ({ method, url: path }, response) => {
      response.end(await (await fetch(url + path.slice("/api".length), { method, body: method === "POST" ? '{"keys":"x"}' : undefined })).text());
    });
    assert.equal(await new Holdfast(`${proxy}/api`).check("x"), false);
  });

  test("the error is that of a server that answers", async (t) => {
    const busy = await serveHTTP(t, (_, response) => answer(response, 503, { error: "unavailable", message: "no leader" }));
    for (const servers of [[busy, await unusedURL()], [await unusedURL(), busy]]) {
      await assert.rejects(new Holdfast(servers, { patience: 0 }).check("x"), { code: "unavailable", message: "no leader" });
    }
  });

  test("an error of a proxy in JSON counts as an unreachable server", async (t) => {
    let count = 0;
    const url = await serveHTTP(t, (_, response) => {
      if (++count % 2 === 0) return answer(response, 200, { locked: true, holders: [] });
      answer(response, 504, { status: 504, error: "Gateway Timeout", path: "/check" });
    });
    assert.equal(await new Holdfast(url).check("x"), true);
    await assert.rejects(new Holdfast([url, url]).force("x", { maxVersion: 7 }), {
      code: "unavailable",
      outcomeUnknown: true,
    });
    assert.equal(count, 3);
  });

  test("every request has the path and the headers of the client", async (t) => {
    const url = await serveHTTP(t, ({ url, headers }, response) => {
      answer(response, 200, { path: url, secret: headers.secret, holders: [] });
    });
    const holdfast = new Holdfast(`${url.slice("http://".length)}/locks-of/us`, { headers: { secret: "s" } });
    assert.deepEqual(await holdfast.get("a/b"), { path: "/locks-of/us/locks/a%2Fb", secret: "s", holders: [] });
  });

  test("an invalid url is refused, without its password", () => {
    for (const url of ["ftp://host", "http://host/?a=b", "http://me:secret@host", "http://", "a b"]) {
      assert.throws(() => new Holdfast(url), { name: "TypeError", message: /^server "/ });
    }
    for (const url of ["https://u:secret@h", "redis://:secret@h", "u:secret@h:port", "https://u:secret/more@h"]) {
      assert.throws(() => new Holdfast(url), ({ message, cause }) => message.includes("…@h") && !message.includes("secret") && !cause);
    }
    assert.throws(() => new Holdfast([]), TypeError);
  });

  test("a grant after the abort is unlocked when a proxy notices the abort late", async (t) => {
    const { url } = await serve(t);
    const direct = new Holdfast(url);
    const looks = [];
    const proxy = await serveHTTP(t, async (request, response) => {
      const body = request.method === "GET" ? undefined : await text(request);
      const passed = await fetch(url + request.url, { method: request.method, body }); // also after an abort
      const answer = await passed.text();
      if (request.url !== "/lock" && request.url !== "/ping") looks.push(request.url);
      response.writeHead(passed.status).end(answer);
    });
    const first = await direct.lock("x", { exp: 60_000 });
    const stop = new AbortController();
    const waiting = new Holdfast(proxy).lock("x", { exp: 86_400_000, wait: 60_000, signal: stop.signal });
    await untilWaiting(direct, "x", 1);
    stop.abort();
    await assert.rejects(waiting, { name: "AbortError" });
    await until(() => looks.length > 0); // nothing was granted by then
    await direct.unlock(first);
    await until(async () => (await direct.get("x")).waiters.length === 0 && !(await direct.check("x")));
  });

  for (const name of ["lock", "hold"]) {
    test(`a lost grant of a named owner is undone before an aborted ${name} rejects`, async (t) => {
      const { url } = await serve(t);
      const direct = new Holdfast(url);
      const stop = new AbortController();
      const losing = async (input, init) => {
        const response = await fetch(input, { ...init, signal: null });
        if (!stop.signal.aborted) stop.abort();
        init.signal.throwIfAborted();
        return response;
      };
      await direct.lock("y", { uid: "u", exp: 60_000 });
      const call = new Holdfast(url, { fetch: losing })[name](["x", "y"], { uid: "u", exp: 60_000, signal: stop.signal });
      await assert.rejects(call, { name: "AbortError" });
      assert.deepEqual([await direct.check("x"), await direct.check("y")], [false, true]); // y was held before
    });
  }

  test("a wait continues when the server ends it early", async (t) => {
    let count = 0;
    const url = await serveHTTP(t, async (request, response) => {
      if (request.url === "/ping") return response.end("pong");
      if (++count > 2) return answer(response, 200, { tokens: [{ key: "x", version: 7 }], exp: 1000 });
      await new Promise((resolve) => setTimeout(resolve, 1200));
      answer(response, 409, { error: "locked", message: "m", blockers: [] });
    });
    assert.equal((await new Holdfast(url).lock("x", { wait: 60_000 })).tokens[0].version, 7);
  });

  test("a proxy with a short timeout does not count as an outage", async (t) => {
    const { url } = await serve(t);
    const direct = new Holdfast(url);
    let cut = 0;
    const proxy = await serveHTTP(t, async (request, response) => {
      const body = request.method === "GET" ? undefined : await text(request);
      const signal = AbortSignal.timeout(1500);
      try {
        const passed = await fetch(url + request.url, { method: request.method, body, signal });
        response.writeHead(passed.status).end(await passed.text());
      } catch {
        cut++;
        response.writeHead(504).end("<html>Gateway Time-out</html>");
      }
    });
    const first = await direct.hold("x");
    const waiting = new Holdfast(proxy, { patience: 1000 }).hold("x");
    await until(() => cut === 2);
    await first.unlock();
    await (await waiting).unlock();
  });

  test("a proxy that takes long to say that the server is away does not outlast the patience", async (t) => {
    const proxy = await serveHTTP(t, (_, response) => {
      setTimeout(() => response.writeHead(503).end("<html>Service Unavailable</html>"), 1_100);
    });
    for (const wait of [3_000, 60_000]) {
      const signal = AbortSignal.timeout(30_000);
      await assert.rejects(new Holdfast(proxy, { patience: 1_000 }).lock("x", { wait, signal }), { code: "unavailable" });
    }
  });
});
