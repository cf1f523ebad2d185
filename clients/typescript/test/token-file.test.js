// HOLDFAST_TOKEN_FILE.
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { suite, test } from "node:test";
import { inspect } from "node:util";
import { Holdfast } from "holdfast-client";

/** Makes HOLDFAST_TOKEN_FILE the only variable, and returns its value: the path of a file that does not exist yet. */
function setTokenFile(t) {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-"));
  const { env } = process;
  t.after(() => {
    process.env = env;
    rmSync(directory, { recursive: true });
  });
  process.env = { HOLDFAST_TOKEN_FILE: join(directory, "token") };
  return process.env.HOLDFAST_TOKEN_FILE;
}

/** Creates a client, calls `afterwards`, and returns the Authorization header of a request. */
async function authorization(options = {}, afterwards = () => {}) {
  let sent;
  const fetch = async (_, { headers }) => {
    sent = headers.authorization;
    return new Response('{"locked":false}');
  };
  const holdfast = Holdfast.fromEnv({ ...options, fetch });
  afterwards();
  await holdfast.check("x");
  return sent;
}

/** Asserts that creating a client fails with a message that includes all `parts`, and that logging the error shows no secret. */
function assertFails(...parts) {
  assert.throws(
    () => Holdfast.fromEnv(),
    (error) => parts.every((part) => error.message.includes(part)) && !inspect(error).includes("s3cret"),
  );
}

suite("token file", { timeout: 120_000 }, () => {
  test("is read once, as editors save it", async (t) => {
    const path = setTokenFile(t);
    for (const text of ["hf_1", "\ufeffhf_1\r\n", '\n "hf_1" \n\n']) {
      for (const content of [Buffer.from(text), Buffer.from(text, "utf16le"), Buffer.from(text, "utf16le").swap16()]) {
        writeFileSync(path, content);
        assert.equal(await authorization({}, () => rmSync(path)), "Bearer hf_1", inspect(content));
      }
    }
  });

  test("is not opened if a token is set", async (t) => {
    setTokenFile(t);
    assert.equal(await authorization({ token: "a" }), "Bearer a");
    process.env.HOLDFAST_TOKEN = "b";
    assert.equal(await authorization(), "Bearer b");
  });

  test("an error names the path but not the contents", (t) => {
    const path = setTokenFile(t);
    assertFails(path, "no such file");
    for (const [content, reason] of [
      ["\r\n", "is empty"],
      ["s3cret\ns3cret", "only the access token"],
      ["HOLDFAST_TOKEN=s3cret", "only the access token"],
      ["s3cret".repeat(20_000), "larger than 64 KiB"],
    ]) {
      writeFileSync(path, content);
      assertFails(path, reason);
    }
    process.env.HOLDFAST_TOKEN_FILE = "/dev/zero";
    assertFails("/dev/zero", "larger than 64 KiB");
    process.env.HOLDFAST_TOKEN_FILE = `hf_A${"s3cret".repeat(7)}`;
    assertFails("looks like a secret");
  });

  test("an error hides an encoded token, but not a long path", (t) => {
    setTokenFile(t);
    const encoded = Buffer.from(`hf_A${"s3cret".repeat(7)}`).toString("base64");
    for (const path of [encoded, `/run/secrets/${encoded}`]) {
      process.env.HOLDFAST_TOKEN_FILE = path;
      assertFails("looks like a secret");
      assert.throws(() => Holdfast.fromEnv(), (error) => !inspect(error).includes(encoded));
    }
    process.env.HOLDFAST_TOKEN_FILE = `/Users/App/secrets/${"0123456789abcdef".repeat(4)}`;
    assertFails(process.env.HOLDFAST_TOKEN_FILE, "no such file");
  });

  test("is ignored if Deno denies access to the variable, or would ask for it", async (t) => {
    setTokenFile(t);
    globalThis.Deno = { permissions: { querySync: () => ({ state: "prompt" }) } };
    t.after(() => delete globalThis.Deno);
    assert.equal(await authorization(), undefined);
    globalThis.Deno.permissions.querySync = () => ({ state: "denied" });
    Object.defineProperty(process.env, "HOLDFAST_TOKEN_FILE", { get: () => assert.fail("Deno denies access") });
    assert.equal(await authorization(), undefined);
  });
});
