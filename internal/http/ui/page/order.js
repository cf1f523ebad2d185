// The default order of the lock table. The server applies the same rule for sort=problems.

import { compare } from "./format.js";
import { LATE } from "./lives.js";
import { isMarker } from "./markers.js";

/** @typedef {import("./row.js").Lock} Lock */

/**
 * Reports whether a holder has missed a renewal.
 * @param {import("./row.js").Holder} holder
 * @returns {boolean}
 */
export const isOverdue = ({ due }) => due !== undefined && due <= -LATE;

/**
 * Reports whether any holder of a lock is overdue. The mark of a finished job is never renewed.
 * @param {Lock} lock
 * @returns {boolean}
 */
export const hasOverdueOwner = (lock) => !isMarker(lock) && lock.holders.some(isOverdue);

/**
 * Ranks a lock: 3 if it is contended and overdue, 2 if contended, 1 if overdue, 0 if healthy, and
 * -1 for the mark of a finished job. The rank ignores the length of the queue and all durations,
 * so that a row moves only when its state changes.
 * @param {Lock} lock
 * @returns {number}
 */
function severity(lock) {
  const rank = (lock.waiters.length > 0 ? 2 : 0) + (hasOverdueOwner(lock) ? 1 : 0);
  return rank === 0 && isMarker(lock) ? -1 : rank;
}

/**
 * Returns a copy of locks, sorted by descending severity and then by key.
 * @param {Lock[]} locks
 * @returns {Lock[]}
 */
export const problemsFirst = (locks) => [...locks].sort((a, b) => severity(b) - severity(a) || compare(a.key, b.key));
