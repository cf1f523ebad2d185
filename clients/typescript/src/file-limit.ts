// Without a stream, each waiting lock request occupies a connection, so waiters can use up the file
// limit of the process. An extension or an unlock that then cannot open a socket takes the file
// descriptor of the newest waiter, which retries like any call that could not connect.
import { elapsed, now, type Instant } from "./clock.js";

/** The maximum number of waiters that one attempt evicts. Other code may take each descriptor that becomes free. */
export const maxEvictions = 3;

/** For how many ms to let the connection of an evicted waiter close. */
export const evictionDelay = 20;

/** For how many ms new waiters are kept from taking the freed descriptor. */
const evictionPause = 1_000;

/** The waiting HTTP requests of all clients, which share the file limit. The oldest is first. */
const waiters = new Set<AbortController>();

let evicted: Instant | undefined;

/** Returns the error with which a waiter fails when it must leave its connection to a lock holder. */
export function evictionError(): Error {
  return Object.assign(new Error("too many open files: the remaining connections are reserved for renewing locks"), { code: "EMFILE" });
}

/** Returns whether an error, or one of its causes, says that the process has no free file descriptor. */
export function isFileLimit(error: unknown): boolean {
  if (typeof error !== "object" || error === null) return false;
  const { code, cause } = error as { code?: unknown; cause?: unknown };
  return code === "EMFILE" || code === "ENFILE" || isFileLimit(cause);
}

/** Returns whether a request that waits may be sent now. */
export function mayWait(): boolean {
  return evicted === undefined || elapsed(evicted) >= evictionPause;
}

/** Registers a waiting request for eviction, and returns a function that unregisters it. */
export function addWaiter(request: AbortController): () => void {
  waiters.add(request);
  return () => waiters.delete(request);
}

/** Aborts the newest waiting request, and returns whether there was one. */
export function evictNewest(): boolean {
  const newest = [...waiters].pop();
  if (!newest) return false;
  waiters.delete(newest);
  evicted = now();
  newest.abort(evictionError());
  return true;
}
