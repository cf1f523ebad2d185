// The past of a key, or of all keys at a time: the owners, the requests that left a queue without a grant, and refused deadlocks.

import { absence, command, entries, othersMayKnow, verdict } from "./answer.js";
import { ask, coalesced, words } from "./ask.js";
import { to } from "./address.js";
import { $, h, mark, say, sayParts } from "./dom.js";
import { entryRow } from "./entries.js";
import { duration, endOf, moment, weightOf, zone } from "./format.js";
import { jobOf, owner, ownerFilter, spelled, visible } from "./names.js";
import { resultOf } from "./outcome.js";
import { addressed, minuteOf, spanOf, typed } from "./when.js";

const EVERY = 1_000; // ms between two requests
const PART = 50; // entries that "Show more" adds
const ALL = 1_000; // entries that the server sends at most
const LONGEST = 3_600_000; // ms until the next request for a time that is not over

let of = {}; // { key, at, time, filter, isShown }: key is "" for all keys with the filter; time is that of the address, { from, until } in ms, or undefined
let most = PART;
let over = 0; // a timer, until the time that the user asks for is over
let report = () => {};
let known = true; // false if the server has no memory

/** Fetches the past again. */
export const refresh = coalesced(load, EVERY);

/** Refreshes the history of all keys, unless that would move the entries while the user points at them or tabs through them. */
export function poll() {
  if (!$("past").matches(":hover, :focus-within")) refresh();
}

/** Starts this part. choose gets the time that the user has entered, or "". */
export function start(choose) {
  $("past-more").addEventListener("click", () => {
    most += PART;
    refresh();
  });
  $("past-when").addEventListener("submit", (event) => event.preventDefault());
  onTime("past-at", choose);
  $("past-now").addEventListener("click", () => choose(""));
  $("past-filter").addEventListener("submit", (event) => event.preventDefault());
  $("past-filter").addEventListener("change", ({ target }) => {
    location.replace(to({ view: "history", ...of.filter, at: of.at, [target.name]: target.value }));
  });
}

/** Starts the history of all keys. choose receives the time entered beside the list; onTrouble is called after each successful request. */
export function startAll({ onTrouble }, choose) {
  report = onTrouble;
  $("all-when").addEventListener("submit", (event) => event.preventDefault());
  onTime("all-at", (at) => {
    if (at) choose(at);
    $("all-at").value = "";
  });
}

/** Calls choose with the time that was entered in a field, as the address has it; or with "". */
function onTime(id, choose) {
  $(id).addEventListener("change", () => {
    const text = $(id).value;
    const entered = addressed(text);
    $(id).setCustomValidity(text && !entered ? "Enter a time such as 02:10, 2026-12-20 02:10, or 90m for 90 minutes ago" : "");
    showAnswer();
    if ($(id).reportValidity()) choose(entered ?? "");
  });
}

/** Shows the answer, unless the text in the field is not a time: then the answer belongs to an earlier question. */
function showAnswer() {
  $("past-answer").hidden = $("past-answer").textContent === "" || !$("past-at").validity.valid;
}

/** Shows the past of a key, at a time if there is one; or, in the History view, that of all keys that match a filter. */
export function show({ key, at, search, prefix, uid, view }) {
  const next = { key, at, isShown: Boolean(key || view), time: spanOf(at), filter: key ? {} : { search, prefix, uid } };
  const changed = Object.keys(next.filter).filter((name) => next.filter[name] !== of.filter?.[name]);
  for (const name of changed) $("past-filter").elements[name].value = next.filter[name]; // the user may be typing in the others
  $("past-filter").hidden = key !== "";
  if (next.key !== of.key || next.at !== of.at || changed.length > 0) {
    most = PART;
    $("past-list").replaceChildren();
    $("past-rows").replaceChildren();
    $("key-last").replaceChildren();
    say($("past-facts"), "");
    $("past-answer").hidden = true;
  }
  of = next;
  if (!next.isShown) return;
  $("past-at").value = next.time ? typed(at) : "";
  $("past-at").setCustomValidity("");
  $("past-now").hidden = next.time === undefined;
  refresh(true);
}

async function load() {
  const asked = of;
  if (!asked.isShown || !known) return;
  const during = asked.time && { from: new Date(asked.time.from).toISOString(), until: new Date(asked.time.until).toISOString() };
  const here = Date.now(); // servers up to ab2d4f92 do not tell their time
  try {
    const answer = await ask("GET", "history", { key: asked.key, ...asked.filter, limit: Math.min(most, ALL), ...during });
    const isUnknown = await lacksKey(asked, answer);
    const other = isUnknown && await similar(asked.key);
    if (asked !== of) return refresh(true);
    const now = answer.now ? Date.parse(answer.now) : here;
    draw(answer, now);
    if (!of.key) report();
    sayParts($("key-last"), ...isUnknown ? [unknown(answer.since, now, other)] : of.time || !of.key ? [] : trouble(answer));
  } catch (error) {
    if (error.status !== 404) {
      if (asked === of && !of.key) say($("past-facts"), `Cannot load the history: ${words(error)}.`); // that of a key has its state, which shows the error
      return;
    }
    known = false;
    $("past-when").hidden = true;
    say($("past-facts"), "This server keeps no history.");
  }
}

/** Returns a recent key that differs from this one by a typing error, or undefined. With other digits, it is that of another day or machine. */
async function similar(key) {
  const { holds } = await ask("GET", "history", { limit: ALL });
  const digits = (text) => text.replaceAll(/\D/g, "");
  return holds.map((hold) => jobOf(hold.key) || hold.key).find((used) => key.length > 4 && Math.abs(used.length - key.length) < 2 &&
    digits(used) === digits(key) && [...key].some((_, i) => used.startsWith(key.slice(0, i)) && used.endsWith(key.slice(i + 2))));
}

const isEmpty = (answer) => entries(answer).length === 0;

/** Reports whether the history has no entry for the key at any time. */
async function lacksKey({ key, time }, answer) {
  if (!key || answer.all_keys === false || answer.before || !isEmpty(answer)) return false;
  return !time || isEmpty(await ask("GET", "history", { key, limit: 1 }));
}

function draw(answer, now) {
  const until = of.time?.until;
  const list = entries(answer, until).map((item) => (of.key ? h("li", {}, ...write[item.kind](item.of)) : entryRow(item, of.at, period)));
  const parent = $(of.key ? "past-list" : "past-rows");
  // What has not changed stays, so that it can be selected.
  if (list.map((item) => item.textContent).join("\n") !== [...parent.children].map((item) => item.textContent).join("\n")) parent.replaceChildren(...list);
  $("past-more").hidden = !answer.next || most >= ALL;
  clearTimeout(over);
  if (until >= now) over = setTimeout(refresh, Math.min(until + 1 - now, LONGEST));
  const explain = of.key ? verdict : absence;
  const explained = until !== undefined && (of.key || list.length === 0);
  const time = { ...of.time, now };
  const said = explained ? [sentence(visible(explain(answer, time, moment)))] : [];
  if (explained && othersMayKnow(answer, time)) said.push(" ", askOthers());
  if (until === undefined && !of.key && list.length === 0) said.push("No matching entries.");
  sayParts($("past-answer"), ...said);
  showAnswer();
  const { since, deadlocks_since: later } = answer;
  const deadlocks = Date.parse(later) > Date.parse(since) ? `${zone(later) === zone(since) ? "" : ` (${zone(since)})`}, and for deadlocks since ${moment(later)}` : "";
  say($("past-facts"), `Complete since ${moment(since)}${deadlocks} (${zone(deadlocks ? later : since)})${answer.partial ? ", except for changes made through other servers" : ""}${answer.all_keys === false ? ", for the keys that you have permission to list" : ""}.`);
}

/** Returns an entry for a key that no program has asked for. other is a similar key, or undefined. */
const unknown = (since, now, other) => h("li", {}, h("span", { className: "span" }, `since ${moment(since)}`), " ", h("div", {},
  "No client has requested this key. The job may have run under another key", ...other ? [", such as ", keyLink(other)] : [], ". See ",
  h("a", { href: to({ at: [since, now].map((time) => minuteOf(new Date(time))).join("/") }) }, "what has run since then"),
  ". If it is not listed there, it never started or could not reach the server."));

/** Returns the latest entry, in a list, unless it is a hold that lasts, or that was unlocked after a success. */
function trouble(answer) {
  const [item] = entries(answer).slice(0, 1).map(({ kind, of: entry }) => h("li", {}, ...write[kind](entry)));
  const end = item?.querySelector(".end").dataset.end;
  if (end === "forced") item.lastElementChild.append("Before you restart the job, check whether its process is still running without the lock.");
  return ["", undefined, "unlocked", "upgraded", "succeeded", "skipped", "dismissed"].includes(end) ? [] : [item];
}

const keyLink = (key) => h("a", { className: "key", translate: false, href: to({ key }) }, h("bdi", {}, visible(key)));

const askOthers = () => h("span", { className: "fine" }, "Other servers may know more. To query all of them, replace A,B with their addresses: ",
  h("code", { translate: false }, ...spelled(command({ key: of.key, at: of.at, ...of.filter }))));

const ends = {
  unlocked: "then released it", expired: "until it expired", forced: "until it was released by force",
  undelivered: "then the grant was revoked because its client had disconnected", upgraded: "then upgraded to exclusive",
  unknown: "at most: the server did not see when it ended",
};

const sentence = (words) => `${words[0].toUpperCase()}${words.slice(1)}.`;

/** Returns the children of an entry, by its kind. */
const write = {
  held(hold) {
    const { uid, mode, version, waited, from, until, end, reason, by, exp, two_clocks: twoClocks } = hold;
    const { outcome, failure, note } = resultOf(hold);
    const took = until && duration(Date.parse(until) - Date.parse(from), true);
    const facts = [
      waited > 0 ? `acquired after waiting ${duration(waited, true)}` : "", mode === "shared" ? "shared" : "", weightOf(hold), `fencing token ${version}`,
      end === "expired" && exp ? `TTL ${duration(exp, true)}` : "", twoClocks ? "times may be inexact: a server restarted, the leader changed, or a clock was adjusted" : "",
    ].filter(Boolean);
    const how = ends[end] ?? end;
    const ofRun = {
      running: ["is running the job"],
      succeeded: [`ran the job for ${took} and succeeded`],
      failed: [`ran the job for ${took} and failed`, ...failure ? [" with ", h("bdi", { translate: false }, ...spelled(failure))] : []],
      skipped: ["skipped the job: it was already done"],
      dismissed: ["dismissed the failure"],
      lost: [`lost the lock while running the job: held it for ${took}, ${how}`],
    }[outcome];
    const what = tone(ofRun && outcome !== "running" && end !== "forced" ? outcome : end, ...ofRun ?? [until ? `held it for ${took}, ${how}` : "holds it"]);
    return entry(from, until, [name(uid), " ", what], { "Released by": by, Reason: reason, Note: note }, facts.join(" · "));
  },
  granted({ uid, weight, note, waited, from }) {
    return entry(new Date(Date.parse(from) - waited).toISOString(), from, [name(uid), " ", tone("", `waited ${duration(waited, true)}, then acquired it`)], { Note: note }, weightOf({ weight }));
  },
  waits({ uid, weight, note, from }) { // without a duration, which would be old while nothing happens
    return entry(from, undefined, [name(uid), " ", tone("", "is still waiting")], { Note: note }, weightOf({ weight }));
  },
  left({ uid, weight, note, from, until }) {
    const waited = duration(Date.parse(until) - Date.parse(from), true);
    return entry(from, until, [name(uid), " ", tone("left", `waited ${waited}, then gave up`)], { Note: note }, weightOf({ weight }));
  },
  deadlock({ time, cycle }) {
    const links = cycle.flatMap(({ uid, key }, i) => [...i > 0 ? [", ", name(uid)] : [" it"], " waited for ", keyLink(key)]);
    return entry(time, undefined, [name(cycle[0].uid), " ", tone("deadlock", "was rejected to prevent a deadlock:"), ...links]);
  },
};

/** Returns the children of an entry: its times, a sentence, and the texts of users, by their labels. */
function entry(from, until, sentence, texts = {}, facts = "") {
  const written = Object.entries(texts).filter(([, text]) => text)
    .flatMap(([label, text]) => [" ", h("span", { className: "written" }, `${label}: `, h("bdi", { translate: false }, ...spelled(text)))]);
  return [
    period(from, until), " ",
    h("div", {}, ...sentence, ...written, ...facts ? [" ", h("span", { className: "more" }, facts)] : []),
  ];
}

/**
 * Returns the times of an entry. A click on a time shows who held the key in that minute, and who waited.
 * @param {string} from
 * @param {string} [until]
 * @returns {HTMLElement}
 */
function period(from, until) {
  const clock = (time, words) => h("a", { href: to({ key: of.key, ...of.filter, at: minuteOf(new Date(time)) }) }, h("time", { dateTime: time }, words));
  const end = until ? [" – ", clock(until, endOf(from, until))] : [];
  return h("span", { className: "span" }, clock(from, moment(from)), ...end);
}

const name = (uid) => h("a", { className: "uid", translate: false, href: to({ uid: ownerFilter(uid) }) }, owner(uid));

function tone(end, ...words) {
  const element = h("span", { className: "end" }, ...words);
  mark(element, "end", end);
  return element;
}
