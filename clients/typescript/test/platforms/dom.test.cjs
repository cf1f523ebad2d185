// The client in the simulated browser of a test runner.
const { Holdfast } = require("holdfast-client");

/* global vi, test, expect, afterEach */
const url = process.env.HOLDFAST_SERVER;

afterEach(() => void vi.unstubAllGlobals());

test.each([{}, { direct: true }])("a client with the options %o locks and observes", async (options) => {
  const holdfast = new Holdfast(url, options);
  const observe = async () => {
    for await (const leader of holdfast.election("x").observe()) return leader.note;
  };
  expect(await holdfast.withLock("x", { note: "me" }, observe)).toBe("me");
  expect(await holdfast.check("x")).toBe(false);
});

test("a mock sees the call, and no real lock is taken", async () => {
  const holdfast = new Holdfast(url);
  await holdfast.check("mocked");
  const mock = vi.fn(async () => Response.json({ tokens: [{ key: "mocked", version: 7 }], exp: 60_000 }));
  vi.stubGlobal("fetch", mock);
  await holdfast.lock("mocked");
  expect(mock).toHaveBeenCalledTimes(1);
  vi.unstubAllGlobals();
  expect(await holdfast.check("mocked")).toBe(false);
});
