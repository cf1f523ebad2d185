// The uids that the client generates.
import assert from "node:assert/strict";
import { suite, test } from "node:test";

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
