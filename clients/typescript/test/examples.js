// Runs an example of docs/typescript.md as a process whose work a test controls.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { directory, guide } from "./book.js";

/**
 * Starts the example that contains `marker`, with the server at `url`. The keys of `work` are the
 * example's placeholders for the reader's work, and each value is the code that replaces its key.
 * That code can `await proceed()`, which returns when the test calls `proceed` on the result.
 * The result's `status` is undefined until the process has ended.
 */
export function startExample(t, url, marker, work) {
  const { name } = guide.find(({ code }) => code.includes(marker));
  let code = readFileSync(join(directory, `${name}.js`), "utf8");
  for (const [placeholder, replacement] of Object.entries(work)) {
    assert.ok(code.includes(placeholder), `the example ${name} does not contain ${placeholder}`);
    code = code.replace(placeholder, replacement);
  }
  const proceed = 'const proceed = () => new Promise((resolve) => process.once("message", resolve));';
  const child = spawn(process.execPath, ["--input-type=module", "--eval", `${proceed}\n${code}`], {
    cwd: directory,
    env: { ...process.env, HOLDFAST_SERVER: url },
    stdio: ["ignore", "pipe", "pipe", "ipc"],
  });
  t.after(() => child.kill("SIGKILL"));
  const example = { stdout: "", stderr: "", status: undefined, kill: (signal) => child.kill(signal), proceed: () => child.send("proceed") };
  child.stdout.setEncoding("utf8").on("data", (text) => (example.stdout += text));
  child.stderr.setEncoding("utf8").on("data", (text) => (example.stderr += text));
  child.on("close", (status, signal) => (example.status = status ?? signal));
  return example;
}
