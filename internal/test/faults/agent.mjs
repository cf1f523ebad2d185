// An agent that uses the TypeScript client. agent_test.go describes the commands and the reports.
// The argument is the directory of the compiled client.
import { createRequire } from "node:module";
import { resolve } from "node:path";
import { createInterface } from "node:readline";

const { Holdfast } = createRequire(import.meta.url)(resolve(process.argv[2], "index.js"));
const locks = Holdfast.fromEnv();

/** @type {Map<string, () => void>} */
const releases = new Map();

/** @type {Record<string, (key: string) => Promise<void>>} */
const commands = {
  async hold(key) {
    const released = new Promise((release) => releases.set(key, release));
    await locks.withLock([key], async (signal) => {
      console.log("granted", key);
      await released;
      signal.throwIfAborted();
    });
    console.log("released", key);
  },
  async release(key) {
    releases.get(key)();
  },
  async watch(key) {
    for await (const leader of locks.election(key).observe()) {
      if (leader) console.log("owner", key, leader.uid);
    }
  },
};

console.log("started agent");
for await (const line of createInterface({ input: process.stdin })) {
  const [command, key] = line.split(" ");
  commands[command](key).catch((error) => console.log("failed", key, String(error)));
}
