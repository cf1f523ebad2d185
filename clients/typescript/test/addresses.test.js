// A name with several addresses stands for several servers.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import dns from "node:dns";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { suite, test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { Holdfast } from "holdfast-client";
import { newCertificate, newToken, serve, until } from "./server.js";

const execute = promisify(execFile);

const skip = !process.getBuiltinModule && "this version of Node has no getBuiltinModule";

/** Lets a name have these addresses, and returns how often it was looked up. */
function resolve(t, found) {
  const lookup = t.mock.method(dns, "lookup", (host, options, callback) => {
    const addresses = found.map((address) => ({ address, family: 4 }));
    setImmediate(() => (options.all ? callback(null, addresses) : callback(null, found[0], 4)));
  });
  return () => lookup.mock.callCount();
}

/** Serves one server at several addresses of this machine, with the same port. */
async function serveAt(t, addresses, ...args) {
  const { token, file } = newToken(t, "=lock,check,list"); // without one, a server on localhost answers to no other name
  const { port } = new URL((await serve(t, "--auth-file", file, ...args)).url);
  const at = {};
  let common = 0;
  for (const address of addresses) {
    const relay = { silent: false, requests: [], sockets: new Set() };
    relay.server = createServer((client) => {
      const server = connect(port, "127.0.0.1");
      relay.sockets.add(client).add(server);
      client.on("data", (data) => {
        relay.requests.push(data.toString("latin1"));
        if (!relay.silent) server.write(data);
      });
      server.on("data", (data) => relay.silent || client.write(data));
      for (const end of [client, server]) end.on("error", () => {}).on("close", () => (client.destroy(), server.destroy()));
    });
    relay.stop = () => {
      relay.server.close();
      for (const socket of relay.sockets) socket.destroy();
    };
    relay.server.listen(common, address);
    await once(relay.server, "listening");
    common = relay.server.address().port;
    t.after(relay.stop);
    at[address] = relay;
  }
  return { url: `http://locks.test:${common}`, at, token };
}

/** Makes an address ignore connection attempts, by filling the queue of a listener that never accepts. */
async function dropConnections(t, address, port) {
  const program = `require("net").createServer().listen({ host: "${address}", port: ${port}, backlog: 1 }, () => {
    require("fs").writeSync(1, "ready");
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 120_000);
    process.exit();
  })`;
  const listener = execFile(process.execPath, ["-e", program]);
  t.after(() => listener.kill("SIGKILL"));
  await once(listener.stdout, "data");
  for (let i = 0; i < 2; i++) {
    const socket = connect(port, address).on("error", () => {});
    t.after(() => socket.destroy());
    if (process.platform === "linux") await once(socket, "connect");
  }
}

const [one, two, three] = ["127.0.0.2", "127.0.0.3", "127.0.0.4"];

suite("addresses", { timeout: 120_000, skip }, () => {
  for (const [way, options] of Object.entries({ "over the stream": {}, "over HTTP": { headers: { own: "header" } } })) {
    test(`dead and silent addresses cost no patience, ${way}`, async (t) => {
      const { url, at, token } = await serveAt(t, [one, two]);
      resolve(t, [three, one, two]); // nothing listens at the first one
      at[one].silent = true;
      const holdfast = new Holdfast(url, { ...options, token, patience: 0 });
      assert.deepEqual(await holdfast.unlock(await holdfast.lock("x")), ["x"]);
      assert.equal(await holdfast.get("x").then(({ key }) => key), "x");
      const { host } = new URL(url);
      const requests = at[two].requests.filter((text) => /^(GET|POST) /.test(text));
      assert.ok(requests.length > 1);
      for (const request of requests) assert.match(request.toLowerCase(), new RegExp(`\r\nhost: ${host}\r\n`));
    });

    test(`a hold outlives the server at one address, ${way}`, async (t) => {
      const { url, at, token } = await serveAt(t, [one, two]);
      resolve(t, [one, two]);
      const hold = await new Holdfast(url, { ...options, token }).hold("x", { exp: 6_000 });
      const [used, other] = at[one].requests.some((text) => /^(GET \/stream|POST \/lock)/.test(text)) ? [one, two] : [two, one];
      at[used].silent = true;
      const before = at[other].requests.length;
      const began = performance.now();
      await until(() => performance.now() - began > 7_000 || !hold.held());
      assert.equal(hold.over, undefined);
      assert.ok(at[other].requests.length > before);
      await hold.unlock();
    });
  }

  test("a connection that works stays when the name changes", async (t) => {
    const { url, at, token } = await serveAt(t, [one, two]);
    const found = [one];
    const lookups = resolve(t, found);
    const holdfast = new Holdfast(url, { token, patience: 5_000 });
    await holdfast.check("x");
    const before = lookups();
    found.splice(0, 1, three, two);
    for (let i = 0; i < 5; i++) await holdfast.check("x");
    assert.deepEqual([lookups(), at[two].requests.length], [before, 0]);
    at[one].stop();
    assert.equal(await holdfast.check("x"), false);
    assert.ok(at[two].requests.length > 0);
  });

  test("a race finds a server that has returned with a new address", async (t) => {
    const { url, at, token } = await serveAt(t, [one, two, three]);
    const found = [one, two];
    resolve(t, found);
    at[two].silent = true;
    const holdfast = new Holdfast(url, { token, patience: 0 });
    await holdfast.check("x");
    found[1] = three;
    at[one].silent = true;
    assert.equal(await holdfast.check("x"), false);
    assert.match(at[three].requests[0], /^GET \/stream/); // a failover after a timeout would start with a ping
  });

  test("clients that are created for a single request share their HTTP connections", async (t) => {
    const { url, at, token } = await serveAt(t, [one]);
    resolve(t, [one]);
    let connections = 0;
    at[one].server.on("connection", () => connections++);
    for (let i = 0; i < 20; i++) await new Holdfast(url, { token, headers: { "request-id": String(i) } }).withLock("x", () => {});
    assert.ok(connections < 10, `20 clients opened ${connections} connections`);
  });

  test("a new client waits for a lookup that takes longer than a request may", async (t) => {
    const { url, token } = await serveAt(t, [one]);
    t.mock.method(dns, "lookup", (_, __, callback) => void setTimeout(callback, 5_500, null, [{ address: one, family: 4 }]).unref());
    const holdfast = new Holdfast(url, { token, patience: 0 });
    assert.deepEqual([await holdfast.check("x"), (await holdfast.list()).locks], [false, []]);
  });

  const failWith = (code) => (_, __, callback) => setImmediate(callback, Object.assign(new Error(code), { code }));
  for (const [trouble, lookup] of Object.entries({ hang: () => {}, fail: failWith("EAI_AGAIN") })) {
    test(`a running client fails over to a known address while lookups ${trouble}`, async (t) => {
      const { url, at, token } = await serveAt(t, [one, two]);
      const addresses = { "locks.test": one, "other.test": two };
      const { mock } = t.mock.method(dns, "lookup", (host, _, callback) => setImmediate(callback, null, [{ address: addresses[host], family: 4 }]));
      const holdfast = new Holdfast([url, url.replace("locks", "other")], { token, patience: 0 });
      const grant = await holdfast.lock("x", { exp: 60_000 });
      mock.mockImplementation(lookup);
      at[one].stop();
      assert.deepEqual([await holdfast.unlock(grant), (await holdfast.list()).locks], [["x"], []]);
    });
  }

  test("a slow lookup still finds a new address, and a deleted name loses its address", async (t) => {
    const { url, at, token } = await serveAt(t, [one, two]);
    let address = one;
    const { mock } = t.mock.method(dns, "lookup", (_, __, callback) => setTimeout(callback, 300, null, [{ address, family: 4 }]));
    const holdfast = new Holdfast(url, { token, patience: 0 });
    await holdfast.check("x");
    address = two;
    at[one].stop();
    await until(() => holdfast.check("x").then(() => true, () => false));
    mock.mockImplementation(failWith("ENOTFOUND"));
    at[two].stop(); // a connection that works would stay
    await until(() => holdfast.check("x").catch(({ message }) => message.includes("ENOTFOUND")));
  });

  for (const [way, names] of Object.entries({ "one name": ["all"], "a list of names": ["first", "second"] })) {
    test(`a failover uses the address that a slow lookup finds, with ${way}`, async (t) => {
      const { url, at, token } = await serveAt(t, [one, three]);
      await dropConnections(t, two, new URL(url).port);
      let other = two;
      t.mock.method(dns, "lookup", (host, _, callback) => {
        const found = { "all.test": [one, other], "first.test": [one], "second.test": [other] }[host];
        setTimeout(callback, 300, null, found.map((address) => ({ address, family: 4 })));
      });
      const holdfast = new Holdfast(names.map((name) => url.replace("locks", name)), { token, patience: 0 });
      await holdfast.check("x");
      other = three;
      at[one].stop();
      assert.equal(await holdfast.check("x"), false); // without patience, one attempt at the former address fails the call
    });
  }

  test("a failover passes a dead address while lookups hang", async (t) => {
    const { url, at, token } = await serveAt(t, [one, three]);
    await dropConnections(t, two, new URL(url).port);
    const addresses = { "first.test": one, "second.test": two, "third.test": three };
    const { mock } = t.mock.method(dns, "lookup", (host, _, callback) => setImmediate(callback, null, [{ address: addresses[host], family: 4 }]));
    const holdfast = new Holdfast(Object.keys(addresses).map((name) => url.replace("locks.test", name)), { token });
    await holdfast.check("x");
    mock.mockImplementation(() => {});
    at[one].stop();
    // An attempt at the dead address would take 5 s.
    assert.equal(await holdfast.check("x", { signal: AbortSignal.timeout(4_900) }), false);
  });

  test("a wrapper of the global fetch sees every call, and the client still leaves a silent address", async (t) => {
    const { url, at, token } = await serveAt(t, [one, two]);
    resolve(t, [one, two]);
    const wrapper = t.mock.method(globalThis, "fetch");
    const holdfast = new Holdfast(url, { token });
    const grant = await holdfast.lock("x", { exp: 60_000 });
    at[one].silent = true;
    assert.deepEqual(await holdfast.unlock(grant), ["x"]);
    const paths = wrapper.mock.calls.map((call) => call.arguments[0].pathname);
    assert.deepEqual(paths.filter((path) => path !== "/ping"), ["/lock", "/unlock", "/unlock"]);
  });

  test("a mock of the global fetch gets no pings and causes no lookup, even if it fails", async (t) => {
    const lookups = resolve(t, [one, two]);
    const { mock } = t.mock.method(globalThis, "fetch", async () => Response.json({ locked: true }));
    mock.mockImplementationOnce(() => Promise.reject(new TypeError("fetch failed")));
    assert.equal(await new Holdfast("http://locks.test").check("x"), true);
    assert.deepEqual([mock.callCount(), lookups()], [2, 0]);
  });

  test("a mock that is installed after the lookup is not bypassed", async (t) => {
    const { url, token } = await serveAt(t, [one, two]);
    resolve(t, [one, two]);
    const holdfast = new Holdfast(url, { token });
    assert.equal(await holdfast.check("x"), false);
    t.mock.method(globalThis, "fetch", async () => Response.json({ locked: true }));
    assert.equal(await holdfast.check("x"), true);
  });

  test("a program with its own fetch looks up names itself", async (t) => {
    const lookups = resolve(t, [one, two]);
    const fetch = async () => new Response('{"locked":false}');
    assert.equal(await new Holdfast("http://locks.test", { fetch }).check("x"), false);
    assert.equal(lookups(), 0);
  });

  test("the certificate is that of the name", async (t) => {
    const flags = newCertificate(t); // for "server"
    const { url, token } = await serveAt(t, [one, two], ...flags);
    const authority = join(flags[1], "../ca.pem");
    const here = fileURLToPath(new URL(".", import.meta.url));
    for (const [name, expected] of [["server", "false"], ["other.test", "unavailable"]]) {
      const at = url.replace("http://locks.test", `https://${name}`);
      const env = { ...process.env, NODE_EXTRA_CA_CERTS: authority, HOLDFAST_TOKEN: token };
      const { stdout, stderr } = await execute(process.execPath, [join(here, "named.js"), at, one, two], { env });
      assert.equal(stdout.trim(), expected, stderr);
    }
  });
});
