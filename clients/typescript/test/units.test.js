// Warnings about durations that were probably meant as seconds. Each case needs a process of its own.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { suite, test } from "node:test";
import { promisify } from "node:util";
import { serve } from "./server.js";

/** Runs `code` with a client `holdfast`, and returns its output and its warnings. */
async function run(t, code) {
  const { url } = await serve(t);
  const program = `import { Holdfast } from "holdfast-client"; const holdfast = new Holdfast("${url}"); ${code}`;
  const { stdout, stderr } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], { cwd: new URL(".", import.meta.url) });
  return { output: stdout, warnings: stderr.match(/(?<=HoldfastWarning: ).*/g) ?? [] };
}

const runJobs = (t, values) => run(t, `for (const done of [${values}]) await holdfast.once("invoice/" + done, { done }, () => console.log(done));`);

suite("a duration in seconds", { timeout: 120_000 }, () => {
  test("in done causes one warning, and the jobs still run", async (t) => {
    assert.deepEqual(await runJobs(t, [3_600, 86_400]), {
      output: "3600\n86400\n",
      warnings: ["done: 3600 means 3600 milliseconds, not seconds: the job can run again after 3.6 s. For 3600 seconds, pass 3600000"],
    });
  });

  test("is recognized in minutes, and in hours that look like whole seconds", async (t) => {
    for (const done of [600, 20 * 3_600]) assert.equal((await runJobs(t, [done])).warnings.length, 1, `done: ${done}`);
  });

  test("is not assumed for ordinary values", async (t) => {
    assert.deepEqual((await runJobs(t, [100, 1_500, 3_000, 5_000, 30_000, 60_000, 90_000, 3_600_000, 86_400_000])).warnings, []);
  });

  test("in the TTL of a renewed lock causes one warning", async (t) => {
    const { warnings } = await run(t, `for (const exp of [500, 30, 60]) await holdfast.withLock("report", { exp }, () => {}).catch(() => {});`);
    assert.deepEqual(warnings, ["exp: 30 means 30 milliseconds, not seconds: the lock will probably be lost. For 30 seconds, pass 30000"]);
  });
});
