// Compiles the examples of the documentation, builds the server into a temporary directory, and runs the tests against it.
import { spawn, spawnSync } from "node:child_process";
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { book, directory as examples, readme } from "./book.js";

const here = fileURLToPath(new URL(".", import.meta.url));
const client = join(here, "..");
const repository = join(client, "../..");
const directory = mkdtempSync(join(tmpdir(), "holdfast-"));

function run(command, args, cwd, env = {}) {
  const { status, error } = spawnSync(command, args, { cwd, env: { ...process.env, ...env }, stdio: "inherit" });
  if (error) console.error(`${command}: ${error.message}`);
  return status === 0;
}

function examplesCompile() {
  rmSync(examples, { recursive: true, force: true });
  mkdirSync(examples);
  const files = [...readme, ...book].map(({ name, code }) => {
    const file = join(examples, `${name}.ts`);
    writeFileSync(file, `${code}\nexport {};\n`);
    return file;
  });
  files.push(join(examples, "strict.ts"));
  copyFileSync(join(here, "strict.ts"), files.at(-1));
  const flags = "--ignoreConfig --skipDefaultLibCheck --strict --exactOptionalPropertyTypes --noUncheckedIndexedAccess".split(" ");
  flags.push(..."--target es2022 --module nodenext --lib es2022,dom,esnext.disposable".split(" "));
  return run(process.execPath, ["node_modules/typescript/bin/tsc", ...flags, ...files], client);
}

/** Begins to install what platforms.test.js runs, which takes longer than other tests. Returns a function that ends that. */
function installPlatforms(to) {
  const installing = spawn(process.execPath, [join(here, "platforms/install.js"), to], { detached: true, stdio: "ignore" });
  return () => {
    try {
      process.kill(-installing.pid, "SIGKILL"); // with the npm that it runs
    } catch {
      // It has ended.
    }
  };
}

/** Runs test files, four at a time, since most tests wait for servers. */
function test(files, env) {
  return run(process.execPath, ["--test", "--test-reporter=spec", "--test-concurrency=4", ...files], here, env);
}

let passed;
const platforms = process.env.HOLDFAST_TEST_ALL && !process.env.HOLDFAST_TEST_QUICK && join(directory, "platforms");
const endInstallation = platforms ? installPlatforms(platforms) : () => {};
try {
  const server = join(directory, process.platform === "win32" ? "holdfast.exe" : "holdfast");
  const env = { HOLDFAST_TEST_SERVER: server, ...(platforms && { HOLDFAST_TEST_PLATFORMS: platforms }) };
  // This file needs the CPU to itself. If other suites are running, script/test-phases.sh runs it later.
  const alone = "many-locks.test.js";
  const together = readdirSync(here).filter((name) => name.endsWith(".test.js") && name !== alone);
  const groups = process.env.HOLDFAST_TEST_BUSY ? [together] : [together, [alone]];
  passed =
    examplesCompile() &&
    run("go", ["build", "-o", server, "./cmd/holdfast"], repository, { CGO_ENABLED: "0" }) &&
    groups.map((files) => test(files, env)).every(Boolean);
} finally {
  endInstallation();
  rmSync(directory, { recursive: true, force: true });
}
process.exit(passed ? 0 : 1);
