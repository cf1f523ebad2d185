// Is compiled with the examples, and not run: what may be left out may be undefined, as strict programs have it.
import { fenced, Holdfast, type Ask, type HoldOptions, type Keys, type Path, type Token } from "holdfast-client";

export interface Given {
  text: string | undefined;
  number: number | undefined;
  signal: AbortSignal | undefined;
}

export async function use({ text, number, signal }: Given): Promise<void> {
  const none = undefined;
  const holdfast = new Holdfast("http://localhost", { patience: number, token: text, headers: none, fetch: none });
  const ask: Ask = { key: "x", mode: none, limit: number };
  const options: HoldOptions = { uid: text, exp: number, wait: number, mode: none, limit: number, note: text, timeLimit: number, signal };
  const hold = await holdfast.hold([ask], options);
  await hold.unlock({ signal });
  await holdfast.extend(await holdfast.lock("x", options), { exp: number, signal });
  await holdfast.check("x", { signal });
  await holdfast.list({ prefix: text, uid: text, waited: none, search: text, sort: none, limit: number, after: text, signal });
  (await holdfast.get("x", { signal })).holders[0]?.heard?.toFixed();
  await holdfast.history({ key: text, prefix: text, uid: text, from: none, until: none, limit: number, after: text, signal });
  await holdfast.force("x", { reason: text, maxVersion: number, uid: text, asOf: number, signal });
  await holdfast.once("x", { done: 1, uid: text, exp: number, wait: number, note: text, signal, within: none }, () => {});
  await fenced(async () => 1, { key: "x", version: 1 }, () => {}, { database: none, idle: number });
  await holdfast.withLock("x", options, async (signal, [token]) => token?.version.toFixed(signal.aborted ? 1 : 0));
}

/** What a test puts in place of a client: it need not know that the options may be left out. */
export class Double implements Pick<Holdfast, "withLock"> {
  async withLock<T>(_: Keys | Path, { signal }: HoldOptions, work: (signal: AbortSignal, tokens: readonly Token[]) => Promise<T> | T): Promise<T> {
    return work(signal ?? new AbortController().signal, []);
  }
}
