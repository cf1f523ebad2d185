// The uids that the client generates.
import assert from "node:assert/strict";
import { suite, test } from "node:test";
import { Holdfast, Path } from "holdfast-client";
import { newToken, serve } from "./server.js";

let copies = 0;

/** Returns a copy of the module that has its own state, as in another process. */
const loadCopy = () => import(`../dist/uid.js?copy=${++copies}`);

suite("generated uids", { timeout: 120_000 }, () => {
  test("are unique and keep their format, even if the clocks are frozen", async (t) => {
    const { newUID, newRunUID } = await loadCopy();
    t.mock.method(Date, "now", () => 0);
    t.mock.method(performance, "now", () => 0);
    const uids = new Set(Array.from({ length: 500 }, () => newUID()));
    assert.equal(uids.size, 500);
    for (const uid of uids) assert.match(uid, /^[\w.-]+\/\d+\/[0-9a-f]{20}$/);
    assert.match(newRunUID(), /^[\w.-]+\/\d+\/once-[0-9a-f]{20}$/);
  });

  for (const [name, difference] of [
    ["random generators", { random: 2 }],
    ["wall clocks", { wall: 1_800_000_060_001 }],
    ["monotonic clocks", { monotonic: 5_000.001 }],
  ]) {
    test(`differ between processes from one snapshot if only their ${name} differ`, async (t) => {
      const processes = [await loadCopy(), await loadCopy()];
      const machine = { random: 1, wall: 1_800_000_000_000, monotonic: 5_000 };
      t.mock.method(globalThis.crypto, "getRandomValues", (array) => array.fill(machine.random));
      t.mock.method(Date, "now", () => machine.wall);
      t.mock.method(performance, "now", () => machine.monotonic);
      assert.equal(processes[0].newUID(), processes[1].newUID(), "the state must be equal before the snapshot");

      machine.wall += 60_000;
      const [uid, runUID] = [processes[0].newUID(), processes[0].newRunUID()];
      Object.assign(machine, difference);
      assert.notEqual(processes[1].newUID(), uid);
      assert.notEqual(processes[1].newRunUID(), runUID);
    });
  }
});

suite("uidPrefix", { timeout: 120_000 }, () => {
  test("lets every call work with a restricted access token", async (t) => {
    const { token, file } = newToken(t, "=lock,check,list", "--uid", "billing-");
    const { url } = await serve(t, "--auth-file", file);
    const holdfast = new Holdfast(url, { token, uidPrefix: "billing-" });
    const options = { exp: 60_000 };
    const ownerOf = async (key) => (await holdfast.get(key)).holders[0].uid;
    const generated = /^billing-[\w.-]+\/\d+\/[0-9a-f]{20}$/;

    assert.match((await holdfast.lock("lock", options)).uid, generated);
    assert.match(await holdfast.withLock(new Path("tree/", "file"), options, () => ownerOf("tree/file")), generated);
    const { hold } = await holdfast.slot("slot", 2, options);
    await hold.unlock();
    assert.match(hold.uid, generated);
    const election = holdfast.election("leader", options);
    await election.campaign();
    assert.match(await ownerOf("leader"), /^billing-.*\/elect-[0-9a-f]{20}$/);
    await election.resign();
    assert.match(await holdfast.once("job", { done: 60_000 }, () => ownerOf("job")), /^billing-.*\/once-[0-9a-f]{20}$/);
    assert.equal(await holdfast.check("job/done"), true);
    await assert.rejects(new Holdfast(url, { token }).lock("other client"), { code: "forbidden" });
  });

  test("does not change a uid that the program has chosen", async (t) => {
    const holdfast = new Holdfast((await serve(t)).url, { uidPrefix: "billing-" });
    assert.equal((await holdfast.lock("x", { uid: "mine" })).uid, "mine");
    const { hold } = await holdfast.slot("slot", 2, { uid: "mine", exp: 60_000 });
    await hold.unlock();
    assert.equal(hold.uid, "mine");
  });

  test("is validated by the constructor", () => {
    const create = (uidPrefix) => new Holdfast("http://127.0.0.1:1", { uidPrefix });
    for (const valid of [undefined, "", "🔑".repeat(20)]) create(valid);
    for (const invalid of [7, "billing-\n", "\ud83d", "é".repeat(41)]) {
      assert.throws(() => create(invalid), { name: "TypeError", message: /^uidPrefix: / });
    }
  });
});
