// Below the list, the keys that match its filter and are not locked: the one with exactly the name searched for, which may never have
// been locked, and those in the history of the server.

import { ofKey } from "./address.js";
import { ask, coalesced, list } from "./ask.js";
import { $, h, reconcile, sayParts } from "./dom.js";
import { endOf, moment } from "./format.js";
import { afterScan } from "./history.js";
import { visible } from "./names.js";

const PAUSE = 600; // ms between a new list and the request for the history, so that there is none while the user types
const AGAIN = 5_000; // ms between a release and the next request
const ENTRIES = 1_000; // entries that the server sends at most
const KEYS = 10; // keys that are shown
const BYTES = 512; // length of the longest key

let filter = {}; // of the list
let listed = new Set(); // the keys in the list
let past = []; // the latest hold of each key that matches and was free
let more = false; // the server may know further ones
let awaited = false; // past is not yet that of the filter
let timer = 0; // until the next request
let remembers = true; // false if the server has no history

const request = coalesced(load, (took) => Math.min(20 * took, afterScan(took)));

/** Searches the history again, because it may have changed. */
export const catchUp = coalesced(async () => {
  remembers = true; // the server may have been restarted with a history
  if (!timer) await load();
}, (took) => Math.max(AGAIN, afterScan(took)));

/** Says whether an event makes the shown last owner of a key out of date. */
export const concerns = ({ type, key }) => ["released", "expired", "forced"].includes(type) && $("earlier-keys").children_?.has(key);

/** Shows the earlier locks that match the filter of the list, which has these locks. */
export function show(next, locks) {
  const before = listed;
  listed = new Set(locks.map(({ key }) => key));
  if (next !== filter) {
    filter = next;
    past = past.filter(isNamed); // they stay until the answer, so that they do not flicker while the user types
    more = false;
    awaited = isFiltered();
    schedule(PAUSE);
  } else if (!timer && [...before].some((key) => !listed.has(key))) schedule(AGAIN);
  draw();
}

/** Puts off the next request, since the user is typing. */
export function wait() {
  if (timer) schedule(PAUSE);
}

function schedule(pause) {
  clearTimeout(timer);
  timer = remembers && isFiltered() ? setTimeout(request, pause) : 0;
}

const isFiltered = () => Boolean(filter.search || filter.prefix || filter.uid);

/** Says whether the filter finds all holds of a key, by its name. */
const isNamed = ({ key }) => isFiltered() && !filter.uid && key.startsWith(filter.prefix) && key.toLowerCase().includes(filter.search.toLowerCase());

/** Opens the page of the key with this name. If the server knows no such key, but the text matches others, the results stay. */
export async function open(key) {
  const here = location.hash;
  if (isKey(key) && (await isLocked(key) || await isRemembered(key) || !await isFilter(key)) && location.hash === here) location.hash = ofKey(key);
}

async function load() {
  timer = 0;
  if (!$("key").hidden || !$("jobs").hidden) filter = {}; // the list calls show again when the user returns to it
  if (!isFiltered()) return;
  const asked = filter;
  const { search, prefix, uid } = asked;
  const answer = await ask("GET", "history", { search, prefix, uid, limit: ENTRIES }).catch((error) => {
    remembers = error.status !== 404;
    return { holds: [] };
  });
  if (asked !== filter) return;
  const latest = new Map();
  for (const hold of answer.holds) if (!latest.has(hold.key)) latest.set(hold.key, { ...hold, isLast: isNamed(hold) });
  past = [...latest.values()].filter(({ until }) => until);
  more = answer.next !== undefined;
  awaited = false;
  draw();
}

function draw() {
  const { search } = filter;
  const free = past.filter(({ key }) => !listed.has(key));
  const exact = isKey(search) ? [free.find(({ key }) => key === search) ?? { key: search }] : [];
  const others = free.filter(({ key }) => key !== search);
  const shown = [...exact, ...others.slice(0, KEYS)];
  reconcile($("earlier-keys"), shown, ({ key }) => key, item, (child, hold) => sayParts(child.lastElementChild, ...facts(hold)));
  $("earlier-awaited").hidden = !awaited || listed.size > 0;
  $("earlier-more").hidden = !more && others.length <= KEYS;
  $("earlier").hidden = !remembers || shown.length === 0 && $("earlier-awaited").hidden && $("earlier-more").hidden;
}

const item = ({ key }) => h("li", {}, h("a", { href: ofKey(key) }, "History of ", name(key, "key")), " ", h("span", { className: "facts" }));

/** Says who held a key. Only its name may be known. */
const facts = ({ uid, from, until, isLast }) => (uid ? [isLast ? "last held by " : "held by ", name(uid), `, ${moment(from)} – ${endOf(from, until)}`] : []);

const name = (text, className = "") => h("bdi", { className, translate: false }, visible(text));

/** Says whether a text can be a key. */
const isKey = (text) => text !== "" && !/\p{Cc}/u.test(text) && new TextEncoder().encode(text).length <= BYTES;

async function isLocked(key) {
  const { locks } = await list({ key, waiters: 1 }).catch(() => ({ locks: [] })); // the list of locks shows the error
  return locks.length > 0;
}

/** Says whether a text is the beginning of keys, or is found in a key, an owner or a note. */
async function isFilter(text) {
  if (text.endsWith("/")) return true;
  const query = { search: text, limit: 1 };
  const found = await Promise.all([
    list({ ...query, waiters: 1 }).then(({ locks }) => locks),
    ask("GET", "history", query).then(({ holds, abandoned }) => [...holds, ...abandoned], () => []), // a server may have no history
  ]).catch(() => undefined); // the list of locks shows the error
  return !found || found.flat().length > 0;
}

async function isRemembered(key) {
  const past = await ask("GET", "history", { key, limit: 1 }).catch(() => ({ holds: [], abandoned: [], deadlocks: [] }));
  return past.holds.length + past.abandoned.length + past.deadlocks.length > 0;
}
