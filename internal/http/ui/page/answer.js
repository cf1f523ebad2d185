// What an answer of the server says about the past: the same rules as those of the command line, in
// history_rows.go and history_verdict.go. testdata/past.json has cases for both.

import { isGroup } from "./names.js";

/**
 * Returns the entries of an answer, as { kind, of }, in their order. Without a time, the latest comes first. For a time, those who held the
 * key come first, then those who waited, each in the order in which it happened; a hold that began later was a request that waited.
 */
export function entries({ holds, waiting = [], abandoned, deadlocks }, until) {
  const others = [
    ...abandoned.map((of) => ({ kind: "left", of, time: until === undefined ? of.until : of.from })),
    ...waiting.map((of) => ({ kind: "waits", of, time: of.from })),
    ...deadlocks.map((of) => ({ kind: "deadlock", of, time: of.time })),
  ];
  const held = holds.map((of) => ({ kind: "held", of, time: of.from }));
  if (until === undefined) return sorted([...held.toReversed(), ...others]).reverse(); // the server's order decides within a millisecond
  const isLater = ({ time }) => Date.parse(time) > until;
  const granted = held.filter(isLater).map(({ of }) => ({ kind: "granted", of, time: new Date(Date.parse(of.from) - of.waited).toISOString() }));
  return [...sorted(held.filter((entry) => !isLater(entry))), ...sorted([...others, ...granted])];
}

const sorted = (list) => list.sort((a, b) => Date.parse(a.time) - Date.parse(b.time));

/** Says who held a key at a time: { from, until, now }, in ms since 1970. at formats a time. */
export function verdict(answer, time, at) {
  const holds = isFuture(time) ? [] : heldDuring(answer, time);
  const known = othersMayKnow(answer, time) ? ", as far as this server knows" : "";
  if (holds.length > 0) return `${owners(holds, time, at)}${known}${answer.next ? "; there are more entries" : ""}${unseen(answer, holds[0], time, at)}${unfinished(time)}`;
  const said = absence(answer, time, at, "nobody held it");
  return answer.before && !said.startsWith("unknown") ? `${said}; ${lastOwner(answer.before, at)}` : said;
}

/**
 * Reports whether a time has not started yet by the server's clock. For such a time, the server
 * still lists the current holders and waiters, because they have no end.
 * @type {(time: { from?: number, now: number }) => boolean}
 */
export const isFuture = ({ from, now }) => from > now;

const heldDuring = (answer, time) => inTurn(entries(answer, time.until).filter(({ kind }) => kind === "held").map(({ of }) => of), time.from);

/** Says whether other servers over the same Redis may know more about a time. */
export const othersMayKnow = (answer, time) => answer.partial === true && time.from <= time.now && !fill(heldDuring(answer, time), time);

/** Returns the command that asks all these servers. The fields are those of the address of the page, with a time. */
export function command({ key, at, ...filter }) {
  const [from, to] = at.split("/").map((time) => {
    const utc = new Date(time).toISOString();
    return `${/:\d\d:\d\dZ$/.test(time) ? utc.slice(0, 19).replace("T", " ") : utc.slice(0, 16)}Z`; // a second, or a minute
  });
  const process = isGroup(filter.uid ?? "") && { search: filter.uid, uid: "" }; // --uid needs a whole uid
  const options = Object.entries({ ...(to ? { from, to } : { at: from }), ...filter, ...process }).filter(([, value]) => value);
  const words = options.map(([name, value]) => `--${name}=${quoted(value)}`);
  if (key) words.push(key.startsWith("-") ? `-- ${quoted(key)}` : quoted(key));
  return `holdfast history --server=A,B ${words.join(" ")}`;
}

/** Quotes a word for a shell, if necessary. */
const quoted = (word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", String.raw`'\''`)}'`);

/**
 * Returns holds in the order of their grants. Over Redis, the end of a hold is recorded some milliseconds late; one that it excludes, with a
 * version above its newest, was granted after its end. So it ends there, and is omitted if that was before from.
 */
function inTurn(holds, from) {
  const inOrder = holds.map((hold) => ({ ...hold })).sort((a, b) => a.version - b.version || Date.parse(a.from) - Date.parse(b.from));
  let next, nextExclusive;
  for (const hold of inOrder.toReversed()) {
    const excluded = hold.mode === "exclusive" ? next : nextExclusive;
    if (excluded?.version > hold.newest && Date.parse(hold.until) > Date.parse(excluded.from)) {
      if (Date.parse(hold.from) > Date.parse(excluded.from)) excluded.from = hold.from;
      hold.until = excluded.from;
    }
    if (hold.end === "undelivered") continue; // after an upgrade that was not delivered, the shared hold goes on
    next = hold;
    if (hold.mode === "exclusive") nextExclusive = hold;
  }
  return inOrder.filter(({ until }) => !until || Date.parse(until) >= from);
}

/** Reports whether holds, which are in their order, leave no time at which the key may have had another owner. */
function fill(holds, { from, until }) {
  let held = from; // until then
  for (const hold of holds) {
    if (hold.mode !== "exclusive" || Date.parse(hold.from) > held || hold.end === "unknown") return false;
    if (!hold.until) return true;
    held = Date.parse(hold.until);
  }
  return held > until;
}

/** Returns the end of a sentence about owners if there may be others from before the history; otherwise "". first is the earliest hold. */
function unseen({ since }, first, { from }, at) {
  const excludesOthers = first.mode === "exclusive" && Date.parse(first.from) <= from;
  return from < Date.parse(since) && !excludesOthers ? `; other owners before ${at(since)} are unknown` : "";
}

/** Says who held the key before, and how that hold ended. */
function lastOwner({ uid, until, end }, at) {
  const how = {
    expired: ", when it expired", forced: ", when it was released by force", unknown: " at the latest",
    undelivered: ", when the grant was revoked: its client had disconnected",
  };
  return `${uid} held it until ${at(until)}${how[end] ?? ""}`;
}

/** Names the owners of holds, which are in their order, each with the part of the time in which it held the key. */
function owners(holds, { from, until }, at) {
  const spans = new Map(); // uid → from its first hold until the end of its last one
  for (const hold of holds) {
    const begin = Date.parse(hold.from);
    const end = hold.until ? Date.parse(hold.until) : Infinity;
    const span = spans.get(hold.uid);
    if (!span) spans.set(hold.uid, { begin, end, hold, last: hold, breaks: false, shares: hold.mode === "shared" });
    else {
      span.shares ||= hold.mode === "shared";
      span.breaks ||= begin > span.end;
      if (end > span.end) Object.assign(span, { end, last: hold });
    }
  }
  const groups = []; // of owners that overlap
  let latest = -Infinity; // end of the owners before
  for (const [uid, { begin, end, hold, last, breaks, shares }] of spans) {
    const said = uid + (begin > from ? ` from ${at(hold.from)}` : "") + (end <= until ? ` until ${at(last.until)}` : "") + (breaks ? " with breaks" : "");
    if (begin >= latest) groups.push({ owners: [], share: true });
    groups.at(-1).owners.push(said);
    groups.at(-1).share &&= shares;
    latest = Math.max(latest, end);
  }
  let verb;
  return groups.map(({ owners, share }) => {
    const before = verb;
    verb = share && owners.length > 1 ? "shared by " : "held by ";
    const names = verb === "held by " ? owners.join(", and by ") : `${owners.slice(0, -1).join(", ")} and ${owners.at(-1)}`;
    return (verb === before ? "by " : verb) + names;
  }).join(", then ");
}

const unfinished = ({ until, now }) => (until < now ? "" : "; that time is not over yet");

/** Says how certain it is that there was nothing at a time. nothing says that there was nothing. */
export function absence(answer, time, at, nothing = "no matching locks or requests") {
  const none = answer.all_keys === false ? `${nothing} among the keys that you may list` : nothing;
  const { from, until, now } = time;
  const since = Date.parse(answer.since);
  if (isFuture(time)) return "unknown: that time is in the future";
  if (until < since && answer.partial) return `unknown: this server has no history before ${at(answer.since)}`;
  if (until < since) return `unknown: the history is complete only since ${at(answer.since)}`;
  if (answer.next) return "unknown: the latest entries have no owner, but there are more entries";
  if (answer.partial) {
    const known = from < since ? ` since ${at(answer.since)}` : "";
    return `probably ${none}${known}${unfinished(time)}`;
  }
  if (from < since) return `${none} since ${at(answer.since)}; earlier history is unavailable${unfinished(time)}`;
  if (until >= now) return `${none} so far${unfinished(time)}`;
  return `${none}: the history is complete for that time`;
}
