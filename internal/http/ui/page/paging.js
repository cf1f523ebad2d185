// Fetches one page of the lock table. The server does not distinguish done markers from other
// locks, so hiding them means reading past them.

import { isHidden as isMarker, listIdentified as list } from "./markers.js";

/**
 * markers are the done markers that were read, and countedAll says that there are no others. next
 * is undefined on the last page. isCut says that the server could not sort all locks. readMore says
 * that the page took several requests.
 * @typedef {import("./row.js").Lock} Lock
 * @typedef {{ locks: Lock[], markers: Lock[], countedAll: boolean, next?: string, isCut?: boolean, readMore?: boolean }} Page
 */

const ALL = 1_000; // the most locks that the server sends or sorts
const MAX_READ = 5_000; // the most locks that are read to fill one page

/** @type {(locks: Lock[], withMarkers: boolean) => Lock[]} */
const shownOf = (locks, withMarkers) => locks.filter((lock) => withMarkers || !isMarker(lock));

/**
 * Returns the page that follows a key, in key order.
 * @param {object} query
 * @param {{ after: string, size: number, withMarkers: boolean }} options
 * @returns {Promise<Page>}
 */
export async function pageByKey(query, { after, size, withMarkers }) {
  let { locks, next } = await list({ ...query, limit: size, after });
  while (next && shownOf(locks, withMarkers).length < size && locks.some(isMarker) && locks.length < MAX_READ) {
    const more = await list({ ...query, limit: ALL, after: next });
    [locks, next] = [locks.concat(more.locks), more.next];
  }
  const shown = shownOf(locks, withMarkers);
  return {
    locks: shown.slice(0, size), markers: locks.filter(isMarker), countedAll: !after && !next,
    next: shown.length > size ? shown[size - 1].key : next, readMore: locks.length > size,
  };
}

/**
 * Returns the nth page of a sorted list. The server sends only the beginning of such a list.
 * @param {object} query
 * @param {{ n: number, size: number, withMarkers: boolean }} options
 * @returns {Promise<Page>}
 */
export async function sortedPage(query, { n, size, withMarkers }) {
  let limit = Math.min(n * size + 1, ALL);
  let { locks } = await list({ ...query, limit });
  if (!withMarkers && locks.length === limit && limit < ALL && locks.some(isMarker)) {
    limit = ALL;
    ({ locks } = await list({ ...query, limit }));
  }
  const shown = shownOf(locks, withMarkers);
  return {
    locks: shown.slice((n - 1) * size, n * size), markers: locks.filter(isMarker), countedAll: locks.length < limit,
    next: shown.length > n * size ? "sorted" : undefined, isCut: locks.length === ALL,
  };
}
