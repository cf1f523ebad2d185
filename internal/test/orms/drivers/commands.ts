import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

type Load = () => Promise<unknown>;
type Transfer = (source: number, target: number, amount: number) => Promise<void>;

/** The examples call this function after their first write. */
export let betweenWrites = async (): Promise<void> => {};

/** Runs concurrent queries for longer than the idle timeout. They may fail, because a connection closes meanwhile. */
async function keepPoolBusy(load: Load): Promise<void> {
  const end = performance.now() + 12_000;
  while (performance.now() < end) await Promise.allSettled([load(), load(), load(), sleep(250)]);
}

async function slowly(load: Load, transfer: () => Promise<void>): Promise<void> {
  const original = betweenWrites;
  let busy: Promise<void> | undefined;
  betweenWrites = () => (busy = keepPoolBusy(load));
  try {
    await transfer();
  } finally {
    betweenWrites = original;
    // postgres.js rejects a transaction while its work is still running. Give that work time to write.
    await busy;
    await sleep(500);
  }
}

/** Executes the commands on standard input, which ../table.test.js describes. */
export async function serve(load: Load, transfer: Transfer): Promise<void> {
  for await (const line of createInterface({ input: process.stdin })) {
    const [command, source, target, amount] = line.split(" ");
    const run = (): Promise<void> => transfer(Number(source), Number(target), Number(amount));
    try {
      if (command === "load") await load();
      else if (command === "slow") await slowly(load, run);
      else await run();
      console.log("ok");
    } catch (error) {
      console.log("error", JSON.stringify(String(error)));
    }
  }
}
