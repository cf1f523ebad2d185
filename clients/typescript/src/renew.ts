import { onAbort } from "./abort.js";
import { sleep } from "./clock.js";
import { timesOut } from "./timeout.js";

/**
 * Waits for one answer with several requests, each of which begins before the one before it ends. A request of the same
 * owner for the same keys shares the queue position of an earlier request that still waits, so the position outlives
 * every request.
 *
 * A new request begins each `interval` ms. The one before it is ended `overlap` ms later, when the server must have
 * received the new one. If the new one was refused by then, for example by a server that is at a limit, the earlier one
 * waits on, and another begins. The first answer counts, or the refusal of the last request that waited. The signal, which
 * must not be aborted yet, ends all requests.
 */
export async function renewRequests<T>(
  request: (signal: AbortSignal) => Promise<T>,
  { interval, overlap, signal }: { interval: number; overlap: number; signal?: AbortSignal | undefined },
): Promise<T> {
  const ending = new AbortController();
  const unregister = onAbort(signal, () => ending.abort(signal?.reason));
  const waiting = new Set<AbortController>();
  try {
    return await new Promise<T>((resolve, reject) => {
      const begin = async () => {
        const earlier = [...waiting];
        const own = new AbortController();
        waiting.add(own);
        request(own.signal).then(resolve, (error: unknown) => {
          if (waiting.delete(own) && waiting.size === 0) reject(error);
        });
        if (!(await timesOut(overlap, ending.signal))) return;
        if (waiting.has(own)) {
          for (const request of earlier) {
            waiting.delete(request);
            request.abort();
          }
          if (!(await sleep(interval - overlap, ending.signal))) return;
        }
        void begin();
      };
      ending.signal.addEventListener("abort", () => {
        for (const request of waiting) request.abort(ending.signal.reason);
      });
      void begin();
    });
  } finally {
    ending.abort();
    unregister();
  }
}
