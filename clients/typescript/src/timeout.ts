import { onAbort } from "./abort.js";

// After a pause of the process or a blocked event loop, timers run before sockets are read. A plain
// timer would then discard a response that has arrived in time. The timeouts in this file consist of
// several timers in a row, between which the event loop reads its sockets. They last longer than
// requested only if the program was paused.

/** The time for reading what has arrived during a pause, in ms. It is the length of a timeout's last timer. */
const readingTime = 100;

/** The turns of the event loop that a response needs on an open connection. */
export const turnsToRead = 1;

/** The turns of the event loop that a response needs on a new connection: one each for DNS, TCP, TLS and the response, and a spare. */
export const turnsToConnect = 5;

/** The turns of the event loop in which an HTTP request times out at a silent server, and another server responds. */
export const turnsToFailOver = 2 * turnsToConnect + 1;

export interface TimeoutOptions {
  /** The timeout does not expire before the event loop has read its sockets this many times. With 0, it is a plain timer. */
  turns?: number;
  /** The timeout does not keep Node running. */
  unref?: boolean;
}

/** Calls `expire` after `ms`, but not before the I/O that it limits has had its turns. Returns a function that cancels the timeout. */
export function startTimeout(ms: number, expire: () => void, { turns = turnsToConnect, unref = false }: TimeoutOptions = {}): () => void {
  return chainTimers(ms, expire, turns, (callback, delay) => {
    const timer: unknown = setTimeout(callback, delay);
    if (unref) (timer as { unref?: () => void }).unref?.();
    return () => clearTimeout(timer as number);
  });
}

/** Calls `callback` after `delay` ms. Returns a function that cancels the timer. */
type StartTimer = (callback: () => void, delay: number) => () => void;

/** Starts a timer that does not keep Node running, and that fires even if a test has replaced `setTimeout` with a fake. */
const startRealTimer: StartTimer = (callback, delay) => {
  const signal = AbortSignal.timeout(Math.ceil(delay));
  signal.addEventListener("abort", callback, { once: true });
  return () => signal.removeEventListener("abort", callback);
};

/** Implements {@link startTimeout} with the timers of `startTimer`. */
function chainTimers(ms: number, expire: () => void, turns: number, startTimer: StartTimer): () => void {
  const began = performance.now();
  const last = turns === 0 ? ms : Math.min(readingTime, ms / 2);
  const step = (ms - last) / turns;
  const minStep = Math.min(readingTime, step / 2); // the steps that catch up after a pause still allow a round trip
  let cancelTimer: () => void;
  const schedule = (callback: () => void, delay: number) => {
    cancelTimer = startTimer(callback, delay);
  };
  const continueAfter = (turn: number) => {
    if (turn === turns) return schedule(expire, last);
    // Fake timers may advance without the clock, so no step is longer than planned.
    const left = Math.min(began + (turn + 1) * step - performance.now(), step);
    schedule(() => continueAfter(turn + 1), Math.round(Math.max(minStep, left)));
  };
  continueAfter(0);
  return () => cancelTimer();
}

/** Waits for a timeout like that of {@link startTimeout}. Returns true when it expires, or false when `signal` is aborted. */
export function timesOut(ms: number, signal: AbortSignal, options?: TimeoutOptions): Promise<boolean> {
  return new Promise((resolve) => {
    const end = () => {
      cancel();
      unregister();
      resolve(!signal.aborted);
    };
    const cancel = startTimeout(ms, end, options);
    const unregister = onAbort(signal, end);
  });
}

/** Calls `work` with a signal like that of `AbortSignal.timeout`, whose timeout is like that of {@link startTimeout}. */
export async function withTimeout<T>(ms: number, work: (signal: AbortSignal) => Promise<T>, turns = turnsToConnect): Promise<T> {
  const ending = new AbortController();
  const cancel = chainTimers(ms, () => ending.abort(new DOMException("The operation timed out", "TimeoutError")), turns, startRealTimer);
  try {
    return await work(ending.signal);
  } finally {
    cancel();
  }
}
