import { onAbort } from "./abort.js";
import type { Call } from "./call.js";
import { Failure } from "./failure.js";

/**
 * Sends a renewal in two ways at once. It returns the result of `main`, unless `backup` succeeds
 * first. Both receive a copy of `call` whose signal is aborted when the result is known.
 */
export async function hedge<M, B>(call: Call, main: (call: Call) => Promise<M>, backup: (call: Call) => Promise<B | Failure | undefined>): Promise<M | B> {
  call.signal?.throwIfAborted();
  const ending = new AbortController();
  const unregister = onAbort(call.signal, () => ending.abort(call.signal?.reason));
  const copy = { ...call, signal: ending.signal };
  try {
    const result = main(copy);
    const early = backup(copy).then<M | B>((response) => (response === undefined || response instanceof Failure ? result : response));
    return await Promise.race([result, early]);
  } finally {
    unregister();
    ending.abort();
  }
}
