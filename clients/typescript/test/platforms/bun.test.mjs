// The client in Bun, whose fetch sends at most 256 requests at a time.
import { afterEach, expect, mock, spyOn, test } from "bun:test";
import { Holdfast } from "holdfast-client";

const holdfast = new Holdfast(process.env.HOLDFAST_SERVER);
const original = fetch;

afterEach(() => {
  mock.restore();
  globalThis.fetch = original;
});

test("300 waiting calls do not delay the owner's requests", async () => {
  const hold = await holdfast.hold("x");
  const calls = Array.from({ length: 300 }, () => holdfast.withLock("x", () => {}));
  while ((await holdfast.get("x", { limit: 1 })).queue_length !== calls.length) expect(hold.held()).toBe(true);
  expect((await holdfast.extend(hold)).lost).toEqual([]);
  await hold.unlock();
  await Promise.all(calls);
});

const locked = async () => Response.json({ locked: true });
for (const [name, replace] of Object.entries({
  "a function": () => (globalThis.fetch = locked),
  "a bound function": () => (globalThis.fetch = locked.bind(null)),
  "a Proxy": () => (globalThis.fetch = new Proxy(original, { apply: locked })),
  "a spy": () => spyOn(globalThis, "fetch").mockImplementation(locked),
})) {
  test(`${name} that replaces fetch is not bypassed`, async () => {
    expect(await holdfast.check("free")).toBe(false);
    replace();
    expect(await holdfast.check("free")).toBe(true);
  });
}
