// A bundler may load the package twice. Here, the second copy is the build for bundlers, which Node does not otherwise use.
import assert from "node:assert/strict";
import { suite, test } from "node:test";
import * as first from "holdfast-client";
import * as second from "../dist/index.js";
import { serve } from "./server.js";

test("a busy lock is a HoldfastError for another copy of the package", { timeout: 60_000 }, async (t) => {
  const holdfast = new first.Holdfast((await serve(t)).url);
  await holdfast.lock("report", { exp: 600_000 });
  const error = await holdfast.withLock("report", { wait: 0 }, () => {}).catch((error) => error);
  assert.equal(error.code, "locked");
  assert.ok(error instanceof second.HoldfastError);
});

test("an error of another copy is marked when it leaves the work", { timeout: 60_000 }, async (t) => {
  const { url } = await serve(t);
  const inner = () => new second.Holdfast(url).lock("report", { wait: 0 });
  await assert.rejects(new first.Holdfast(url).withLock("report", { exp: 600_000 }, inner), { code: "locked", workBegan: true });
});

for (const [name, code, otherName] of [
  ["HoldfastError", "locked", "FenceError"],
  ["FenceError", "stale", "HoldfastError"],
]) {
  suite(`instanceof ${name}`, () => {
    const [Own, Copy] = [first[name], second[name]];

    test("accepts the errors of both copies", () => {
      assert.notEqual(Own, Copy);
      for (const error of [new Own(code, ""), new Copy(code, "")]) {
        assert.deepEqual([error instanceof Own, error instanceof Copy, error instanceof Error], [true, true, true]);
      }
    });

    test("rejects other values, even with the same name and code", () => {
      const error = new Own(code, "");
      const similar = [{ ...error }, Object.assign(new Error(), error), new first[otherName](code, "")];
      for (const value of [...similar, Own, null, undefined, code, 0]) assert.equal(value instanceof Own, false, String(value));
    });

    test("does not extend to a subclass", () => {
      class Subclass extends Own {}
      const errors = [new Subclass(code, ""), new Own(code, ""), new Copy(code, "")];
      assert.deepEqual(errors.map((error) => error instanceof Subclass), [true, false, false]);
      assert.deepEqual(errors.map((error) => error instanceof Copy), [true, true, true]);
    });
  });
}
