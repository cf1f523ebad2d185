// Requests that filter by an owner's name. The server's uid parameter needs a whole uid, but the
// tables hide the random end of a generated one. Such a name is therefore sent as a search, and
// the response is narrowed to that owner.

import { isGroup, isOwner, ownerFilter } from "./names.js";

/**
 * An Entry is a lock, a past hold, a past request or a deadlock. A Page is the response of GET /locks or GET /history.
 * @typedef {{ key?: string, uid?: string, note?: string, reason?: string, holders?: Entry[], waiters?: Entry[], cycle?: Entry[] }} Entry
 * @typedef {Record<string, any>} Page
 */

const MAX_PAGES = 5; // pages that are read while the search finds only other owners

/**
 * Returns a page of the entries of the owner query.uid.
 * @param {(query: object) => Promise<Page>} get sends one request
 * @param {{ uid: string, search?: string, after?: string }} query
 * @param {boolean} maySearch whether any name, and not only HOST/PID, is searched for if no uid equals it
 * @returns {Promise<Page>}
 */
export async function getByOwner(get, query, maySearch) {
  const { uid: name, search = "" } = query;
  if (!name.endsWith("/")) {
    const exact = await get(query);
    const isWholeUID = ownerFilter(name) !== name;
    if (!isEmpty(exact) || isWholeUID || !(maySearch || isGroup(name))) return exact;
  }
  let page = { next: query.after };
  for (let i = 0; i < MAX_PAGES; i++) {
    page = await get({ ...query, uid: undefined, search: name.trim(), after: page.next });
    for (const field of listFields(page)) page[field] = page[field].filter((entry) => matches(entry, name, search));
    if (!isEmpty(page) || !page.next) break;
  }
  return page;
}

/** @type {(page: Page) => string[]} */
const listFields = (page) => Object.keys(page).filter((field) => Array.isArray(page[field]));

/** @type {(page: Page) => boolean} */
const isEmpty = (page) => listFields(page).every((field) => page[field].length === 0);

/**
 * Reports whether an entry involves the named owner and contains the search text.
 * @param {Entry} entry
 * @param {string} name
 * @param {string} search
 * @returns {boolean}
 */
function matches(entry, name, search) {
  const parts = [entry, ...entry.holders ?? [], ...entry.waiters ?? [], ...entry.cycle ?? []];
  const texts = parts.flatMap(({ key, uid, note, reason }) => [key, uid, note, reason]);
  return parts.some(({ uid }) => uid !== undefined && isOwner(name, uid)) && texts.some((text) => text?.toLowerCase().includes(search.toLowerCase()));
}
