// Runs the upgrade and the leader of docs/typescript.md as printed, under the faults that they must survive.
import assert from "node:assert/strict";
import { suite, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Holdfast } from "holdfast-client";
import { startExample } from "./examples.js";
import { serve, timeout, until, untilWaiting } from "./server.js";

const longTTL = 600_000;

/** Like `until`, but uses little CPU time during a wait of several seconds. */
const eventually = (condition) => until(async () => (await condition()) || sleep(100, false));

// The tests mostly wait for the default TTL or its renewals, so they run concurrently.
suite("the guide's examples under faults", { timeout: 4 * timeout, concurrency: true }, () => {
  test("an upgrade succeeds with work that outlasts a renewal", async (t) => {
    const { url } = await serve(t);
    const holdfast = new Holdfast(url);
    const example = startExample(t, url, "reader.held()", {
      'console.log("writing");': `
        console.log("writing");
        if (reader.held()) await new Promise((resolve) => reader.signal.addEventListener("abort", resolve));
        await proceed();
        writer.signal.throwIfAborted();`,
    });
    await until(() => example.stdout.includes("writing") || example.status !== undefined);
    // The work lasts until the client has renewed the exclusive lock, and has noticed that the shared lock is gone.
    await eventually(async () => {
      const [holder] = (await holdfast.get("prices.csv")).holders;
      assert.equal(holder?.mode, "exclusive", example.stderr);
      return holder.held + holder.exp > 13_000;
    });
    example.proceed();
    await until(() => example.status !== undefined);
    assert.deepEqual([example.status, example.stdout, example.stderr], [0, "reading\nwriting\n", ""]);
    assert.equal(await holdfast.check("prices.csv"), false);
  });

  test("an upgrade writes nothing after a pause that lets another writer in", async (t) => {
    const { url } = await serve(t);
    const holdfast = new Holdfast(url);
    const otherReader = await holdfast.lock("prices.csv", { mode: "shared", exp: longTTL });
    const example = startExample(t, url, "reader.held()", { 'console.log("reading");': 'console.log("reading"); await proceed();' });
    await until(() => example.stdout === "reading\n");
    const otherWriter = holdfast.lock("prices.csv", { wait: longTTL, exp: longTTL });
    await untilWaiting(holdfast, "prices.csv", 1);
    example.proceed();
    await untilWaiting(holdfast, "prices.csv", 2);

    example.kill("SIGSTOP");
    await eventually(async () => (await holdfast.get("prices.csv")).holders.length === 1);
    await holdfast.unlock(otherReader);
    await holdfast.unlock(await otherWriter);
    example.kill("SIGCONT");

    await until(() => example.status !== undefined);
    assert.deepEqual([example.status, example.stdout], [1, "reading\n"]);
    assert.match(example.stderr, /^Error: another writer may have changed/m);
    assert.equal(await holdfast.check("prices.csv"), false);
  });

  /** Starts the leader, and waits until it runs a task. When its signal is aborted, the task ends only after `proceed`. */
  async function startLeader(t, url) {
    const example = startExample(t, url, ".lead(", {
      "// Await the tasks that are due, and pass them the signal.": `
        console.log("task started");
        if (!signal.aborted) await new Promise((resolve) => signal.addEventListener("abort", resolve));
        console.log("task aborted");
        await proceed();
        console.log("task ended");`,
    });
    await until(() => example.stdout.includes("task started"));
    return example;
  }

  const term = "leading with fencing token\ntask started\ntask aborted\ntask ended\n";
  const withoutTokens = (text) => text.replaceAll(/ \d+$/gm, "");

  test("on SIGTERM, a leader keeps the key until its task has ended", async (t) => {
    const { url } = await serve(t);
    const holdfast = new Holdfast(url);
    const example = await startLeader(t, url);
    example.kill("SIGTERM");
    await until(() => example.stdout.includes("task aborted"));
    await assert.rejects(holdfast.lock("scheduler", { wait: 500 }), { code: "locked" });
    example.proceed();
    await until(() => example.status !== undefined);
    assert.deepEqual([example.status, withoutTokens(example.stdout), example.stderr], [0, term, ""]);
    assert.equal(await holdfast.check("scheduler"), false);
  });

  test("a leader that loses its lock stops its tasks and campaigns again", async (t) => {
    const { url } = await serve(t);
    const holdfast = new Holdfast(url);
    const example = await startLeader(t, url);
    const nextLeader = holdfast.lock("scheduler", { wait: longTTL, exp: longTTL });
    await holdfast.force("scheduler");
    await nextLeader;
    await eventually(() => example.stdout.includes("task aborted"));
    example.proceed();
    await untilWaiting(holdfast, "scheduler", 1);
    example.kill("SIGTERM");
    await until(() => example.status !== undefined);
    assert.deepEqual([example.status, withoutTokens(example.stdout), example.stderr], [0, term, ""]);
  });
});
