// The client on the platforms that it promises to support, with their real programs. `make test-all` installs those that the
// machine does not have.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { createSecureServer } from "node:http2";
import { connect, createServer } from "node:net";
import { hostname, tmpdir } from "node:os";
import { delimiter, join, relative } from "node:path";
import { after, before, suite, test } from "node:test";
import { fileURLToPath } from "node:url";
import { packages } from "./platforms/install.js";
import { newCertificate, newTLSOptions, newToken, serve, serveHTTP, until } from "./server.js";

const installed = process.env.HOLDFAST_TEST_PLATFORMS;
const client = fileURLToPath(new URL("..", import.meta.url));

/** For how many ms all tests together wait for what is being installed. */
const patience = 240_000;

/** Returns the variables that make Bun use this proxy for all hosts, or no proxy for "". */
function bunProxy(url) {
  const variables = Object.entries({ HTTP_PROXY: url, HTTPS_PROXY: url, ALL_PROXY: url, NO_PROXY: "" });
  return Object.fromEntries(variables.flatMap(([name, value]) => [[name, value], [name.toLowerCase(), value]]));
}

suite("platforms", { timeout: 2 * patience }, () => {
  const began = performance.now();
  let program; // a directory with the programs of ./platforms

  before(() => {
    program = mkdtempSync(join(tmpdir(), "holdfast-"));
    cpSync(join(client, "test/platforms"), program, { recursive: true });
    writeFileSync(join(program, "package.json"), "{}");
    mkdirSync(join(program, "node_modules"));
    symlinkSync(client, join(program, "node_modules/holdfast-client"), "junction");
  });
  after(() => rmSync(program, { recursive: true, force: true }));

  /** Runs a command in the directory of the programs, and returns what it prints. */
  async function run(command, args, env = {}, timeout = 60_000) {
    const child = spawn(command, args, { cwd: program, env: { ...process.env, ...env }, stdio: ["ignore", "pipe", "pipe"] });
    const output = { stdout: "", stderr: "" };
    for (const name of ["stdout", "stderr"]) child[name].setEncoding("utf8").on("data", (text) => (output[name] += text));
    const timer = setTimeout(() => child.kill("SIGKILL"), timeout);
    const [status] = await once(child, "close");
    clearTimeout(timer);
    assert.equal(status, 0, `${command} ${args.join(" ")}: ${output.stdout}${output.stderr}`);
    return output.stdout;
  }

  /** Tests with a program that `make test-all` installs. `use` gets the path of its modules. */
  function withInstalled(name, title, use) {
    test(title, { skip: !installed && `make test-all installs ${packages[name]}` }, async (t) => {
      const directory = join(installed, name);
      await until(() => existsSync(directory) || performance.now() - began > patience, 2 * patience);
      if (!existsSync(directory) || readdirSync(directory).length === 0) return t.skip(`${packages[name]} cannot be had`);
      await use(t, join(directory, "node_modules"));
    });
  }

  const expected = "false 1\nAbortError true\njob undefined\n";
  for (const [name, path, ...args] of [
    ["Node 20.0", `${packages["Node 20.0"].replace(/@.*/, "")}/bin/node`],
    ["Node 26", `${packages["Node 26"].replace(/@.*/, "")}/bin/node`],
    ["Bun", `${packages.Bun.replace(/@[^@]*$/, "")}/bin/bun`],
    ["Deno", `${packages.Deno.replace(/@[^@]*$/, "")}/deno`, "run", "--allow-all"],
  ]) {
    withInstalled(name, `${name}, with import and require`, async (t, modules) => {
      const { url } = await serve(t);
      assert.equal(await run(join(modules, path), [...args, "program.mjs", url]), expected);
      assert.equal(await run(join(modules, path), [...args, "program.cjs", url]), "false\n");
    });
  }

  const nodeIn = (modules) => join(modules, packages["Node 26"].replace(/@.*/, ""), "bin/node");

  for (const [name, undici, SET_AGENT] of [["Node 22", 8, ""], ["Node 24", 8, ""], ["Node 26", 6, "1"]]) {
    withInstalled(name, `${name}, beside undici ${undici}`, async (t, modules) => {
      // The client passes its own agent to fetch if the URL has a host name or uses TLS.
      const { token, file } = newToken(t, "=list"); // without one, a server on localhost rejects other host names
      const url = (await serve(t, "--auth-file", file)).url.replace("127.0.0.1", "locks.test");
      const secure = newCertificate(t);
      const env = { SET_AGENT, HOLDFAST_TOKEN: token, NODE_EXTRA_CA_CERTS: join(secure[1], "../ca.pem") };
      for (const server of [url, (await serve(t, "--auth-file", file, ...secure)).url]) {
        assert.equal(await run(nodeIn(modules), ["undici.mjs", server, join(modules, "undici")], env), "report\n");
      }
    });
  }

  withInstalled("Node 26", "Node 26 leaves a dead connection to a proxy that offers HTTP/2", async (t, modules) => {
    const tls = newTLSOptions(t);
    const sockets = [];
    let dead = [];
    const proxy = createSecureServer({ ...tls, allowHTTP1: true }, (request, response) => {
      const key = request.url.replace("/locks/", "");
      if (key === "before") dead = [...sockets];
      response.end(JSON.stringify({ key, holders: [], waiters: [] }));
    });
    const router = createServer((client) => {
      const server = connect(proxy.address().port, "127.0.0.1").on("error", () => {});
      sockets.push(client, server);
      client.on("error", () => {}).on("data", (data) => dead.includes(client) || server.write(data));
      server.pipe(client);
    });
    for (const listener of [proxy, router]) await once(listener.listen(0, "127.0.0.1"), "listening");
    t.after(() => (proxy.close(), router.close(), sockets.forEach((socket) => socket.destroy())));
    // With a single URL, a timeout would make the client replace its agent.
    const url = `https://127.0.0.1:${router.address().port}`;
    assert.equal(await run(nodeIn(modules), ["dead-connection.mjs", url, url], { NODE_EXTRA_CA_CERTS: tls.caFile }), "before\nafter\n");
  });

  withInstalled("Deno", "Deno needs only the permission for the network", async (t, modules) => {
    const deno = join(modules, packages.Deno.replace(/@[^@]*$/, ""), "deno");
    const { url } = await serve(t);
    for (const [flags, host] of [[[], "node"], [["--deny-sys"], "node"], [["--allow-sys=hostname"], hostname()]]) {
      assert.equal(await run(deno, ["run", "--allow-net", ...flags, "host.mjs", url]), `${host}\n`);
    }
  });

  for (const name of ["npm 10", "npm 12"]) {
    withInstalled(name, `the documented installation from a fresh clone, with ${name}`, async (t, modules) => {
      const node = join(installed, "Node 26/node_modules", packages["Node 26"].replace(/@.*/, ""), "bin");
      if (!existsSync(node)) return t.skip(`${packages["Node 26"]} is not available`);
      const [clone, app] = [join(program, name, "clone"), join(program, name, "app")];
      // jest and vitest would run the tests of a clone that a failure left behind.
      t.after(() => rmSync(join(program, name), { recursive: true, force: true }));
      const isSource = (file) => !["LICENSE", "dist", "node_modules"].includes(relative(client, file));
      cpSync(client, join(clone, "clients/typescript"), { recursive: true, filter: isSource });
      cpSync(join(client, "../../LICENSE"), join(clone, "LICENSE"));
      mkdirSync(app);
      writeFileSync(join(app, "package.json"), "{}");
      cpSync(join(program, "program.cjs"), join(app, "program.cjs"));

      const guide = readFileSync(join(client, "../../docs/typescript.md"), "utf8");
      const steps = [...guide.matchAll(/^\d\. `(npm .*)`$/gm)].map((match) => match[1]);
      assert.notEqual(steps.length, 0, "docs/typescript.md has no numbered list of npm commands");
      const commands = steps.join("\n").replaceAll("/path/to/clone", "../clone").replace("VERSION", "*");
      // A production build omits development dependencies, such as the compiler, by default.
      const env = { NODE_ENV: "production", PATH: [node, join(modules, ".bin"), process.env.PATH].join(delimiter) };
      await run("sh", ["-ec", `cd "$0"\n${commands}`, app], env, patience); // it downloads and compiles
      rmSync(clone, { recursive: true });
      assert.ok(existsSync(join(app, "node_modules/holdfast-client")), "the package is not installed in the project");
      assert.equal(await run(process.execPath, [join(app, "program.cjs"), (await serve(t)).url]), "false\n");
    });
  }

  for (const way of ["threads", "processes"]) {
    test(`${way} of one program exclude each other, and end`, async (t) => {
      const { url } = await serve(t);
      const file = join(program, way);
      writeFileSync(file, "0");
      await run(process.execPath, ["crowd.mjs", way, url, file]);
      assert.equal(readFileSync(file, "utf8"), "40");
    });
  }

  for (const [name, ...args] of [
    ["jest", "jest/bin/jest.js"],
    ["vitest", "vitest/vitest.mjs", "run", "--globals"],
  ]) {
    withInstalled(name, `fake timers of ${name}`, async (t, modules) => {
      const { url } = await serve(t);
      await run(process.execPath, [join(modules, args[0]), ...args.slice(1), "--testTimeout=60000", "timers"], { HOLDFAST_SERVER: url });
    });
  }

  withInstalled("vitest", "happy-dom", async (t, modules) => {
    const args = ["run", "--globals", "--environment=happy-dom", "--testTimeout=60000", "dom.test"];
    await run(process.execPath, [join(modules, "vitest/vitest.mjs"), ...args], { HOLDFAST_SERVER: (await serve(t)).url });
  });

  withInstalled("Bun", "Bun, with many waiting calls, mocks and a proxy", async (t, modules) => {
    const bun = join(modules, packages.Bun.replace(/@[^@]*$/, ""), "bin/bun");
    const { url } = await serve(t);
    await run(bun, ["test", "--timeout=60000", "./bun.test.mjs"], { HOLDFAST_SERVER: url, ...bunProxy("") });
    const proxy = await serveHTTP(t, (_, response) => response.end('{"locked":true}'));
    const check = `console.log(await new (require("holdfast-client").Holdfast)("${url}").check("free"))`;
    assert.equal(await run(bun, ["-e", check], bunProxy(proxy)), "true\n");
  });

  withInstalled("TypeScript 4.9", "TypeScript 4.9 without skipLibCheck", async (t, modules) => {
    const options = { noEmit: true, strict: true, skipDefaultLibCheck: true, target: "es2022", lib: ["es2022", "dom"], types: [] };
    writeFileSync(join(program, "program.ts"), 'import { Holdfast } from "holdfast-client";\nexport const holdfast: Holdfast = new Holdfast();\n');
    for (const resolution of [{ module: "commonjs", moduleResolution: "node" }, { module: "node16" }]) {
      const config = { compilerOptions: { ...options, ...resolution }, files: ["program.ts"] };
      writeFileSync(join(program, "tsconfig.json"), JSON.stringify(config));
      await run(process.execPath, [join(modules, "typescript/bin/tsc")]);
    }
  });
});
