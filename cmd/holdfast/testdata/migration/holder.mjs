// Holds the lock "job" with the guide's withLock until standard input is closed. The argument is the
// TTL in milliseconds. The program prints a dot when its work starts, and fails if it loses the lock.
import { once } from "node:events";
import process from "node:process";
import { newLocks, withLock } from "./locks.mjs";

await withLock(newLocks, "job", Number(process.argv[2]), async (signal) => {
  process.stdout.write(".");
  await once(process.stdin.resume(), "end", { signal });
});
process.exit();
