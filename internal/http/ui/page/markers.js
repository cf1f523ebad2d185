// Tells the done markers of jobs from ordinary locks whose key ends in "/done". The Go package
// donemark applies the same rule, and explains it.

import { ask } from "./ask.js";
import { jobOf } from "./names.js";

/**
 * A holder as GET /locks returns it. Durations are in milliseconds.
 * @typedef {{ uid: string, version: number, mode: string, exp: number, held?: number, heard?: number }} Holder
 */

/**
 * Reports whether a holder's lock on a key records the success of a job. If the history cannot
 * tell, a lock that has not been renewed counts as a marker.
 * @param {string} key
 * @param {Holder} holder
 * @returns {Promise<boolean>}
 */
export async function isDoneMarker(key, holder) {
  const job = jobOf(key);
  if (job === "" || holder.mode !== "exclusive") return false;
  if (/\/once-[^/]*$/.test(holder.uid) || holder.uid.endsWith("/done")) return true;
  try {
    const runs = await ask("GET", "history", { key: job });
    if (runs.holds.some((hold) => hold.outcome)) return true;
    return !wasRenewed(holder) && !(await coversGrant(runs, key, holder.version));
  } catch {
    return !wasRenewed(holder);
  }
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
