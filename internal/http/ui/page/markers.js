// Tells the done markers of jobs from ordinary locks whose key ends in "/done". The Go package
// donemark applies the same rule, and explains it.

import { ask, list } from "./ask.js";
import { jobOf } from "./names.js";

/**
 * A holder as GET /locks returns it. Durations are in milliseconds.
 * @typedef {{ uid: string, version: number, mode: string, exp: number, held?: number, heard?: number }} Holder
 * @typedef {{ key: string, holders: Holder[], waiters: object[], isSought?: boolean }} Lock
 * @typedef {"marker" | "ordinary" | "unknown"} Kind
 */

const MAX_LOOKUPS = 10; // a list with more doubtful locks than this is not looked up in the history
const MAX_KNOWN = 1_000;

/**
 * The results of the lookups, by key and fencing token.
 * @type {Map<string, Kind>}
 */
const known = new Map();

/** @type {(key: string, holder: Holder) => string} */
const idOf = (key, { version }) => `${version} ${key}`;

/**
 * Returns the kind of a hold if its key, mode or uid decides it.
 * @param {string} key
 * @param {Holder} [holder]
 * @returns {Kind | undefined}
 */
function evidentKind(key, holder) {
  if (jobOf(key) === "" || holder?.mode !== "exclusive") return "ordinary";
  return /\/once-[^/]*$/.test(holder.uid) || holder.uid.endsWith("/done") ? "marker" : undefined;
}

/**
 * Asks the history for the kind of a hold.
 * @param {string} key
 * @param {Holder} holder
 * @returns {Promise<Kind>}
 */
async function lookUp(key, holder) {
  try {
    const runs = await ask("GET", "history", { key: jobOf(key) });
    if (runs.holds.some((hold) => hold.outcome)) return "marker";
    return wasRenewed(holder) || await coversGrant(runs, key, holder.version) ? "ordinary" : "unknown";
  } catch {
    return wasRenewed(holder) ? "ordinary" : "unknown";
  }
}

/**
 * Reports whether a holder's lock on a key records the success of a job. If the history cannot
 * tell, a lock that has not been renewed counts as a marker.
 * @type {(key: string, holder: Holder) => Promise<boolean>}
 */
export const isDoneMarker = async (key, holder) => (evidentKind(key, holder) ?? await lookUp(key, holder)) !== "ordinary";

/**
 * Returns the kind of a lock, as far as it is known without a request.
 * @param {Lock} lock
 * @returns {Kind}
 */
export function kindOf({ key, holders: [holder] }) {
  const kind = evidentKind(key, holder) ?? known.get(idOf(key, holder)) ?? "unknown";
  return kind === "unknown" && wasRenewed(holder) ? "ordinary" : kind;
}

/**
 * Reports whether a lock is shown as a done marker.
 * @type {(lock: Lock) => boolean}
 */
export const isMarker = (lock) => kindOf(lock) !== "ordinary";

/**
 * Reports whether the table hides a lock until the user selects "Done markers". It never hides a
 * queue, or a possibly ordinary lock that a narrow search has found.
 * @type {(lock: Lock) => boolean}
 */
export const isHidden = (lock) => isMarker(lock) && lock.waiters.length === 0 && !lock.isSought;

/**
 * Lists locks, and looks up the doubtful ones so that kindOf knows them. Each hold is looked up once.
 * @param {{ search?: string, uid?: string }} query
 * @returns {Promise<{ locks: Lock[], next?: string }>}
 */
export async function listIdentified(query) {
  const page = await list(query);
  const doubtful = page.locks.filter(({ key, holders }) => !evidentKind(key, holders[0]));
  if (doubtful.length > MAX_LOOKUPS) return page;
  if (known.size > MAX_KNOWN) known.clear();
  await Promise.all(doubtful.map(async (lock) => {
    const { key, holders: [holder] } = lock;
    if (!known.has(idOf(key, holder))) known.set(idOf(key, holder), await lookUp(key, holder));
    lock.isSought = kindOf(lock) === "unknown" && Boolean(query.search || query.uid);
  }));
  return page;
}

/**
 * Reports whether a holder has renewed its lock as a client library does.
 * @param {Holder} holder
 * @returns {boolean}
 */
const wasRenewed = ({ exp, held = 0, heard }) => heard !== undefined && held - heard > (heard + exp) / 4;

/**
 * Reports whether runs would contain a run that was active when key was locked with the given fencing token.
 * @param {{ since: string, deadlocks_since?: string, partial?: boolean, next?: string }} runs
 * @param {string} key
 * @param {number} version
 * @returns {Promise<boolean>}
 */
async function coversGrant(runs, key, version) {
  if (runs.partial || runs.next) return false;
  const { holds: [current] } = await ask("GET", "history", { key, limit: 1 });
  if (current?.version !== version) return false;
  const [granted, since] = [Date.parse(current.from), Date.parse(runs.since)];
  return granted > since || (granted === since && granted === Date.parse(runs.deadlocks_since));
}
