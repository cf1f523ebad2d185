// Runs the files of docs/testing.md with Vitest, in a project whose settings name the developer's own server.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import { test } from "node:test";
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

test("the examples of docs/testing.md pass with parallel workers", { timeout: 10 * timeout }, async (t) => {
  const project = mkdtempSync(join(tmpdir(), "holdfast-"));
  t.after(() => rmSync(project, { recursive: true, force: true }));
  // Vitest is not a dependency of the client, because users would download it whenever they run `npm pack`.
  cpSync(join(client, "test/application"), project, { recursive: true });
  await run("npm", ["ci", "--silent", "--ignore-scripts", "--prefer-offline"], { cwd: project });
  // Vite would treat a linked package as source code, so the client is copied.
  for (const name of ["package.json", "dist"]) cpSync(join(client, name), join(project, "node_modules/holdfast-client", name), { recursive: true });

  const requests = [];
  const ownServer = await serveHTTP(t, (request, response) => {
    requests.push(request.url);
    response.writeHead(400).end();
  });
  // The server does not start with either of the first two settings.
  const settings = { MAX_WAIT: "30", NODE_ID: "1", HOLDFAST_SERVER: ownServer, HOLDFAST_TOKEN: "the-token-of-the-developer" };
  const files = {
    ...printed,
    ".env": Object.entries(settings).map(([name, value]) => `${name}=${value}\n`).join(""),
    "vitest.config.js": 'export default { test: { setupFiles: ["./lock-server.ts"] } };\n',
    "same-keys.test.ts": printed["billing.test.ts"],
    "reset.test.ts": resetTest,
    "skipped.test.ts": skippedTest,
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(project, name), text);

  const temporary = join(project, "tmp");
  mkdirSync(temporary);
  const env = { ...settings, PATH: dirname(process.env.HOLDFAST_TEST_SERVER) + delimiter + process.env.PATH, TMPDIR: temporary, NO_COLOR: "1" };
  const vitest = ["node_modules/vitest/vitest.mjs", "run", "--maxWorkers=2", `--testTimeout=${timeout}`, `--hookTimeout=${timeout}`];
  const { stdout } = await run(process.execPath, vitest, { cwd: project, env });

  assert.match(stdout, /Tests +8 passed \| 1 skipped/);
  assert.deepEqual(requests, [], "the developer's server received requests");
  // The script removes its directory after it has signaled its server.
  await until(() => !readdirSync(temporary).some((name) => name.startsWith("tmp.")));
});
