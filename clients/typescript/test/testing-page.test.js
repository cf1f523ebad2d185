// Runs the files of docs/testing.md with Vitest, in a project whose settings name the developer's own server.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, readlinkSync, realpathSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import { text as readAll } from "node:stream/consumers";
import { after, afterEach, before, beforeEach, suite, test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { serveHTTP, timeout, until } from "./server.js";

const run = promisify(execFile);
const client = fileURLToPath(new URL("..", import.meta.url));
const page = readFileSync(join(client, "../../docs/testing.md"), "utf8");
const printed = Object.fromEntries([...page.matchAll(/^<!-- file: (\S+) -->\n```\w+\n(.*?)^```$/gms)].map(([, name, text]) => [name, text]));

// Each case leaves a done marker and more than one page of locks behind.
const resetTest = `
import { Holdfast } from "holdfast-client";
import { expect, test } from "vitest";

process.loadEnvFile();
const locks = Holdfast.fromEnv();

test.each([1, 2])("starts without locks %i", async () => {
  expect((await locks.list()).locks).toEqual([]);
  await locks.lock(Array.from({ length: 101 }, (_, i) => "leftover/" + i), { exp: 600_000 });
  await locks.once("zone/1", { done: 600_000 }, () => {});
  expect(await locks.check("zone/1/done")).toBe(true);
  expect((await locks.list()).next).toBeDefined();
});
`;

// Vitest runs no hooks for such a file, but its server must stop nonetheless.
const skippedTest = `
import { test } from "vitest";
test.skip("is skipped", () => {});
`;

// The mock is still in place when the setup's hook runs.
const mockTest = `
import { expect, test, vi } from "vitest";

test("mocks fetch", async () => {
  vi.stubGlobal("fetch", vi.fn(async () => Response.json({ paid: true })));
  expect(await (await fetch("http://payments.invalid")).json()).toEqual({ paid: true });
});
`;

const slowTest = `
import { writeFileSync } from "node:fs";
import { test } from "vitest";

test("is slow", { timeout: 600_000 }, () => new Promise(() => writeFileSync("started", "")));
`;

suite("the setup of docs/testing.md", { timeout: 20 * timeout }, () => {
  let project;
  let temporary;

  before(async () => {
    project = realpathSync(mkdtempSync(join(tmpdir(), "holdfast-")));
    temporary = join(project, "tmp");
    // Vitest is not a dependency of the client, because users would download it whenever they run `npm pack`.
    cpSync(join(client, "test/application"), project, { recursive: true });
    await run("npm", ["ci", "--silent", "--ignore-scripts", "--prefer-offline"], { cwd: project });
    // Vite would treat a linked package as source code, so the client is copied.
    for (const name of ["package.json", "dist"]) cpSync(join(client, name), join(project, "node_modules/holdfast-client", name), { recursive: true });
    write({
      ...printed,
      "vitest.config.js": 'export default { test: { setupFiles: ["./lock-server.ts"] } };\n',
      "same-keys.test.ts": printed["billing.test.ts"],
      "reset.test.ts": resetTest,
      "skipped.test.ts": skippedTest,
      "mock.test.ts": mockTest,
      "slow.test.ts": slowTest,
    });
  });
  beforeEach(() => mkdirSync(temporary));
  afterEach(() => {
    for (const pid of servers()) kill(pid);
    for (const name of [temporary, join(project, "started")]) rmSync(name, { recursive: true, force: true });
  });
  after(() => rmSync(project, { recursive: true, force: true }));

  function write(files) {
    for (const [name, text] of Object.entries(files)) writeFileSync(join(project, name), text);
  }

  /** Returns the process IDs of the scripts and their servers. It finds them by their working directory, and only on Linux. */
  function servers() {
    if (process.platform !== "linux") return [];
    return readdirSync("/proc").map(Number).filter((pid) => {
      try {
        return dirname(readlinkSync(`/proc/${pid}/cwd`)) === temporary;
      } catch {
        return false;
      }
    });
  }

  /**
   * Starts Vitest in its own process group, as a shell does. `finish` waits for it, and returns its exit status and output. It checks
   * that the developer's server was not contacted, and that the test servers are cleaned up.
   */
  async function start(t, args, PATH = dirname(process.env.HOLDFAST_TEST_SERVER) + delimiter + process.env.PATH) {
    const requests = [];
    const ownServer = await serveHTTP(t, (request, response) => {
      requests.push(request.url);
      response.writeHead(400).end();
    });
    // The server does not start with either of the first two settings.
    const settings = { MAX_WAIT: "30", NODE_ID: "1", HOLDFAST_SERVER: ownServer, HOLDFAST_TOKEN: "the-token-of-the-developer" };
    write({ ".env": Object.entries(settings).map(([name, value]) => `${name}=${value}\n`).join("") });

    const env = { ...settings, PATH, TMPDIR: temporary, NO_COLOR: "1" };
    const command = ["node_modules/vitest/vitest.mjs", "run", "--maxWorkers=2", `--testTimeout=${timeout}`, `--hookTimeout=${timeout}`];
    const vitest = spawn(process.execPath, [...command, ...args], { cwd: project, env, detached: true });
    const ended = Promise.all([once(vitest, "exit"), readAll(vitest.stdout), readAll(vitest.stderr)]);
    let finished = false;
    t.after(() => finished || kill(-vitest.pid));
    const finish = async () => {
      const [[status], stdout, stderr] = await ended;
      finished = true;
      assert.deepEqual(requests, [], "the developer's server received requests");
      await until(() => servers().length === 0);
      // The script removes its directory after it has signaled its server.
      await until(() => !readdirSync(temporary).some((name) => name.startsWith("tmp.")));
      return { status, output: stdout + stderr };
    };
    return { group: -vitest.pid, finish };
  }

  test("the examples pass with parallel workers", async (t) => {
    const { finish } = await start(t, ["billing", "same-keys", "reset", "skipped"]);
    const { status, output } = await finish();
    assert.equal(status, 0, output);
    assert.match(output, /Tests +8 passed \| 1 skipped/);
  });

  test("a test that mocks fetch passes", async (t) => {
    const { finish } = await start(t, ["mock"]);
    const { status, output } = await finish();
    assert.equal(status, 0, output);
    assert.match(output, /Tests +1 passed/);
  });

  test("the error says that holdfast is not installed", async (t) => {
    const tools = join(project, "bin");
    mkdirSync(tools);
    for (const name of ["sh", "env", "mktemp", "rmdir"]) {
      symlinkSync(process.env.PATH.split(delimiter).map((directory) => join(directory, name)).find(existsSync), join(tools, name));
    }
    const { finish } = await start(t, ["billing"], tools);
    assert.match((await finish()).output, /holdfast did not start: .*No such file/);
  });

  for (const [event, signal] of [["the terminal closes", "SIGHUP"], ["the user presses Ctrl-C", "SIGINT"], ["Vitest is killed", "SIGKILL"]]) {
    test(`the server stops if ${event}`, async (t) => {
      const { group, finish } = await start(t, ["slow"]);
      await until(() => existsSync(join(project, "started")), 2 * timeout);
      if (process.platform === "linux") assert.equal(servers().length, 2);
      process.kill(group, signal);
      await finish();
    });
  }
});

function kill(pid) {
  try {
    process.kill(pid, "SIGKILL");
  } catch {
    // It has ended.
  }
}
