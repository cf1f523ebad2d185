// Wrong settings of a client: the first call says what to change, and does not try again.
import assert from "node:assert/strict";
import { suite, test } from "node:test";
import { Holdfast } from "holdfast-client";
import { newCertificate, serve, until } from "./server.js";

suite("settings", { timeout: 120_000 }, () => {
  test("an unusable URL is reported when each server was asked once", async (t) => {
    const plain = (await serve(t)).url;
    const secure = (await serve(t, ...newCertificate(t))).url;
    for (const [url, message] of [
      [plain.replace("http:", "https:"), /^127\.0\.0\.1:\d+ does not use TLS: its URL must begin with http:/],
      [secure, /^127\.0\.0\.1:\d+ has a certificate from an unknown CA: start Node with NODE_EXTRA_CA_CERTS/],
      [secure.replace("https:", "http:"), /^this port speaks TLS: use https:\/\/$/],
      ["http://127.0.0.1:6000", /^127\.0\.0\.1:6000 uses a port that fetch blocks/],
    ]) {
      for (const call of [(holdfast) => holdfast.check("x"), (holdfast) => holdfast.hold("x")]) {
        const asked = [];
        const counting = (input, init) => (asked.push(String(input)), fetch(input, init));
        await assert.rejects(call(new Holdfast([url, `${url}/`, `${url}/other`], { fetch: counting })), { message });
        assert.ok(asked.filter((url) => /(check|lock)$/.test(url)).length <= 3, `${asked}`);
      }
    }
    assert.equal(await new Holdfast([secure, plain]).check("x"), false); // the others are asked
  });

  test("a name may end with a dot, which a TLS handshake must not have", async () => {
    const asked = [];
    const fetch = async ({ hostname }) => (asked.push(hostname), new Response('{"locked":false}'));
    for (const url of ["https://locks.svc.:3000", "http://locks.svc.:3000"]) await new Holdfast(url, { fetch }).check("x");
    assert.deepEqual(asked, ["locks.svc", "locks.svc."]);
  });

  test("a header that cannot be sent is refused, without its value", () => {
    for (const headers of [{ secret: "s3cret\nmore" }, { "no name": "s3cret" }]) {
      assert.throws(
        () => new Holdfast("http://server", { headers }),
        ({ name, message }) => name === "TypeError" && message.startsWith("headers: ") && !message.includes("s3cret"),
      );
    }
  });

  test("a secret in place of a server is rejected, without its value", () => {
    const secret = "s3cret";
    for (const server of [
      `-----BEGIN PRIVATE KEY-----\n${secret}\n-----END PRIVATE KEY-----`,
      `hf_A${secret.repeat(7)}`,
      `LS0t${secret.repeat(10)}`,
      `http://host?token=${secret}`,
      `http://me:${secret}/x@host`,
    ]) {
      assert.throws(() => new Holdfast(server), ({ name, message }) => name === "TypeError" && !message.includes(secret), server);
    }
  });

  test("fromEnv reads the servers and the token", async (t) => {
    const names = ["HOLDFAST_SERVER", "HOLDFAST_TOKEN", "HOLDFAST_CLIENT_CERT"];
    const before = names.map((name) => process.env[name]);
    t.after(() => names.forEach((name, i) => (before[i] === undefined ? delete process.env[name] : (process.env[name] = before[i]))));
    const asked = [];
    const fetch = async ({ origin }, { headers }) => {
      asked.push([origin, headers.authorization]);
      throw new TypeError("fetch failed");
    };
    for (const [values, options, expected] of [
      [["", " ", ""], {}, [["http://localhost:3000", undefined]]],
      [[' "https://a, b:3000" ', "secret\r\n", "'"], {}, [["https://a", "Bearer secret"], ["http://b:3000", "Bearer secret"]]],
      [["a", "secret", ""], { token: "other" }, [["http://a", "Bearer other"]]],
    ]) {
      names.forEach((name, i) => (process.env[name] = values[i]));
      await assert.rejects(Holdfast.fromEnv({ ...options, fetch, patience: 0 }).check("x"), { code: "unavailable" });
      assert.deepEqual(asked.splice(0), expected);
    }
    process.env.HOLDFAST_CLIENT_CERT = "cert.pem";
    assert.throws(() => Holdfast.fromEnv(), { name: "TypeError", message: /^HOLDFAST_CLIENT_CERT/ });
  });

  test("fromEnv reads the uid prefix, unless the option is set", async (t) => {
    const { url } = await serve(t);
    const { env } = process;
    t.after(() => (process.env = env));
    process.env = { HOLDFAST_SERVER: url, HOLDFAST_UID_PREFIX: '"report:"\r\n' };
    const prefixOf = async (holdfast) => /^(\w+:)?/.exec((await holdfast.lock("x", { mode: "shared" })).uid)[0];
    const clients = [Holdfast.fromEnv(), Holdfast.fromEnv({ uidPrefix: "own:" }), Holdfast.fromEnv({ uidPrefix: "" }), new Holdfast(url)];
    assert.deepEqual(await Promise.all(clients.map(prefixOf)), ["report:", "own:", "", ""]);
    process.env.HOLDFAST_UID_PREFIX = "x".repeat(81);
    assert.throws(() => Holdfast.fromEnv(), { name: "TypeError", message: /^HOLDFAST_UID_PREFIX: must be/ });
    Object.defineProperty(process.env, "HOLDFAST_UID_PREFIX", { get: () => assert.fail("Deno denies access") });
    assert.equal(await prefixOf(Holdfast.fromEnv()), "");
  });

  test("a running hold keeps trying", async () => {
    const expired = Object.assign(new Error("certificate has expired"), { code: "CERT_HAS_EXPIRED" });
    let extensions = 0;
    const holdfast = new Holdfast("http://server", {
      fetch: async ({ pathname }) => {
        if (pathname === "/extend" && ++extensions < 3) throw new TypeError("fetch failed", { cause: expired });
        return new Response(JSON.stringify({ tokens: [{ key: "x", version: 7 }], exp: 3000, unlocked: ["x"] }));
      },
    });
    const hold = await holdfast.hold("x", { exp: 3000, wait: 0 });
    await until(() => extensions === 3);
    assert.ok(hold.held());
    await hold.unlock();
  });
});
