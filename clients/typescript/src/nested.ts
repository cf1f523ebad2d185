import { builtin } from "./builtin.js";
import type { Caller } from "./caller.js";
import { HoldfastError } from "./error.js";
import type { HoldOptions, Keys } from "./types.js";
import { warn } from "./warn.js";

/** After how many ms a request that waits for itself is reported. */
const warnAfter = 10_000;

/** A hold, and the request for it. */
interface Outer {
  hold: { uid: string; signal: AbortSignal; extended(): boolean };
  service: Caller;
  asks: Requested[];
}

/** The holds within which a piece of work runs, the innermost first. */
interface Place {
  /** Those with whose signal the signal of the work ends. */
  bySignal: readonly Outer[];
  /** Also those whose work made a call without their signal. */
  all: readonly Outer[];
}

/** The places of works by their signals, which are those of their holds. */
const places = new WeakMap<AbortSignal, Place>();

let storage: ReturnType<typeof openStorage>;

/** Opens the storage in which Node passes the place of a work to all that it calls. */
function openStorage() {
  const hooks = builtin("async_hooks");
  return hooks && new hooks.AsyncLocalStorage<Place>();
}

/** Returns the place of a call that is given this signal. */
function placeOf(signal: AbortSignal | undefined): Place {
  const given = signal && places.get(signal);
  const live = (outers: readonly Outer[] = []) => outers.filter(({ hold }) => hold.extended());
  const bySignal = live(given?.bySignal);
  return { bySignal, all: [...new Set([...live(given?.all), ...live(storage?.getStore()?.all)])] };
}

/** Notes within which other holds a hold was acquired. */
export function enter(hold: Outer["hold"], service: Caller, keys: Keys, options: HoldOptions): void {
  const outer = { hold, service, asks: requested(keys, options) };
  const { bySignal, all } = placeOf(options.signal);
  places.set(hold.signal, { bySignal: [outer, ...bySignal], all: [outer, ...all] });
}

/** Runs the work of the hold to which the signal belongs. */
export function runWithin<T>(signal: AbortSignal, work: () => T): T {
  const place = places.get(signal);
  storage ??= openStorage();
  return place && storage ? storage.run(place, work) : work();
}

/** Returns whether the hold of one signal was acquired by the work of another hold. */
export function isWithin(signal: AbortSignal, other: AbortSignal): boolean {
  return places.get(signal)?.all.some(({ hold }) => hold.signal === other && other !== signal) ?? false;
}

/** Returns the other owners whose work makes a call that is given this signal: they wait for it. */
export function outerOwners(service: Caller, uid: string, signal: AbortSignal | undefined): string[] {
  if (!signal && !storage) return [];
  const outers = placeOf(signal).all.filter((outer) => outer.hold.uid !== uid && outer.service.sharesServer(service));
  return [...new Set(outers.map(({ hold }) => hold.uid))];
}

/**
 * Refuses to wait for a key that is held by the work which asks for it: its signal is that of the hold, so the wait would end
 * with the hold. Without that signal, work that nobody awaits may rightly wait for the end of the hold: then a warning names the key after
 * 10 s. It returns a function that is to be called when the wait has ended.
 */
export function checkNested(service: Caller, keys: Keys, options: HoldOptions): () => void {
  const done = () => {};
  if (options.wait !== undefined && !(options.wait > 0)) return done; // the server refuses it at once
  if (options.signal?.aborted) return done;
  const { bySignal, all } = placeOf(options.signal);
  if (all.length === 0) return done;
  const asks = requested(keys, options);
  for (const outer of all) {
    if (outer.hold.uid === options.uid || !outer.service.sharesServer(service)) continue;
    const conflict = asks.find((a) => outer.asks.some((h) => h.key === a.key && !(h.shared && a.shared && a.limit !== 1)));
    if (!conflict) continue;
    if (bySignal.includes(outer)) throw endlessWait(outer.hold.uid, conflict.key);
    const message = `a nested request is waiting for key "${conflict.key}", which its caller already holds: if the caller awaits the request, they will deadlock`;
    const timer: unknown = setTimeout(() => warn(message), warnAfter);
    (timer as { unref?: () => void }).unref?.();
    return () => clearTimeout(timer as number);
  }
  return done;
}

/**
 * Refuses to wait if a request without a wait was refused because of an owner that waits for it. The server does not: it does not know
 * which of the owners in `within` wait.
 */
export function checkBlockers({ blockers }: HoldfastError, within: readonly string[], keys: Keys, options: HoldOptions): void {
  const asks = requested(keys, options);
  for (const { key, uid, mode, waiting } of blockers) {
    if (waiting || !within.includes(uid)) continue;
    const limited = mode === "shared" && asks.some((ask) => ask.key === key && ask.shared);
    const mayGetRoom = limited && blockers.some((other) => other.key === key && !within.includes(other.uid));
    if (!mayGetRoom) throw endlessWait(uid, key);
  }
}

function endlessWait(uid: string, key: string): HoldfastError {
  const message = `waiting would never end: the caller already holds key "${key}"`;
  return new HoldfastError("deadlock", message, { cycle: [{ uid, key }] });
}

/** A key with the mode and limit that apply to it. */
interface Requested {
  key: string;
  shared: boolean;
  limit: number | undefined;
}

function requested(keys: Keys, { mode, limit }: HoldOptions): Requested[] {
  return (typeof keys === "string" ? [keys] : keys).map((ask) => {
    const own = typeof ask === "string" ? { key: ask } : ask;
    return { key: own.key, shared: (own.mode ?? mode) === "shared", limit: own.limit ?? limit };
  });
}
