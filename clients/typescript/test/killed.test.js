// Slots and paths whose owner is killed, or loses its hold.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { suite, test } from "node:test";
import { Holdfast, Path } from "holdfast-client";
import { serve, until } from "./server.js";

/** Runs code in a process of its own, and kills that as soon as a condition is true. */
async function killWhen(url, code, condition) {
  const program = `import { Holdfast, Path } from "holdfast-client"; const holdfast = new Holdfast("${url}"); await ${code}; setInterval(() => {}, 60_000);`;
  const process = spawn(globalThis.process.execPath, ["--input-type=module", "--eval", program], { cwd: import.meta.dirname, stdio: "inherit" });
  const ended = once(process, "exit");
  try {
    await until(condition);
  } finally {
    process.kill("SIGKILL");
    await ended;
  }
}

suite("owners that are killed, or lose their hold", { timeout: 120_000 }, () => {
  test("the slot of a killed owner goes to the next one, whether it has a seat or a number as well", async (t) => {
    const { url } = await serve(t);
    const holdfast = new Holdfast(url);
    const maintenance = await holdfast.lock("gpu/0", { exp: 3_600_000 });
    await killWhen(url, `holdfast.slot("gpu", 1, { exp: 1_000 })`, () => holdfast.check("gpu"));
    await holdfast.unlock(maintenance);
    const first = await holdfast.slot("gpu", 1);
    await first.hold.unlock();
    await killWhen(url, `holdfast.slot("gpu", 1, { exp: 1_000 })`, () => holdfast.check("gpu/0"));
    const next = await holdfast.slot("gpu", 1);
    assert.equal(next.number, 0);
    assert.ok(next.hold.tokens[0].version > first.hold.tokens[0].version);
    await next.hold.unlock();
  });

  test("the directory of a killed owner goes to the next one", async (t) => {
    const { url } = await serve(t);
    const holdfast = new Holdfast(url);
    await killWhen(url, `holdfast.hold(new Path("r/", "src/a.ts"), { exp: 1_000 })`, () => holdfast.check("r/src/a.ts"));
    const hold = await holdfast.hold(new Path("r/", "src"));
    assert.equal(await holdfast.check("r/src/a.ts"), false);
    await hold.unlock();
  });

  test("a slot or a path is lost with any of its keys", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url);
    const slot = async () => (await holdfast.slot("gpu", 1, { exp: 2_000 })).hold;
    const path = () => holdfast.hold(new Path("r/", "src/a.ts"), { exp: 2_000 });
    for (const [acquire, keys] of [
      [slot, ["gpu", "gpu/0"]],
      [path, ["r/", "r/src", "r/src/a.ts"]],
    ]) {
      for (const key of keys) {
        const hold = await acquire();
        await holdfast.force(key);
        await until(() => !hold.held());
        assert.equal(hold.over.code, "lost", key);
        await hold.unlock();
      }
    }
  });

  test("paths that are locked at once exclude each other", async (t) => {
    const { url } = await serve(t);
    let atWork = 0;
    const work = async (path) => {
      const holdfast = new Holdfast(url);
      for (let turn = 0; turn < 20; turn++) {
        await holdfast.withLock(new Path("r/", path), {}, async () => {
          assert.equal(++atWork, 1, path);
          await new Promise((resolve) => setTimeout(resolve, 1));
          atWork--;
        });
      }
    };
    await Promise.all([".", "a", "a/b", "a/b/c"].map(work));
  });
});
