// Starts the parts of the page, and passes events to them.

import * as access from "./access.js";
import * as address from "./address.js";
import { LoggedOut, words } from "./ask.js";
import * as cluster from "./cluster.js";
import * as contention from "./contention.js";
import * as dialogs from "./dialogs.js";
import { $, mark, say } from "./dom.js";
import * as force from "./force.js";
import { timeOfDay } from "./format.js";
import * as header from "./header.js";
import * as jobs from "./jobs.js";
import * as key from "./key.js";
import * as latest from "./latest.js";
import { freeze } from "./lives.js";
import * as locks from "./locks.js";
import { visible } from "./names.js";
import * as past from "./past.js";
import * as problems from "./problems.js";
import * as process from "./process.js";
import { follow } from "./stream.js";
import * as totals from "./totals.js";
import * as waits from "./waits.js";

const LOOK = 5_000; // ms between two updates without an event
const SOONER = 1_000; // the same, after a failed request
const GRACE = 1_000; // ms of errors before the page is shown as stale
const MISSED = 1_000; // ms after a reconnection in which missed events arrive

let lost; // why the stream is not connected
let watching = true; // false if the token may not follow events; the list is still fetched every few seconds
let refused; // why the last request for the list failed
let fresh; // when the list last arrived; a lost connection is noticed much later
let again = 0; // a timer, after a failed request
let missed = 0; // a timer, while missed events arrive
let stale = 0; // a timer during GRACE, then true
let health; // the problem of the cluster, { level, text }, or undefined
let serverHealth; // the number of the server's problems, in the same form; the cluster's problem takes precedence
let shown = {}; // the fields of the address
let list = "#"; // the address of the list that was shown last
let scrolled = 0; // how far it was scrolled

/** Returns the view that the address names: the lock table, one key, the jobs, or the history of all keys. */
function view() {
  if (shown.key) return "key";
  if (shown.view === "jobs") return "jobs";
  return shown.at || shown.view === "history" ? "past" : "list";
}

/** Reports whether the view is one key or the history. Both use the element #key. */
const isDetail = () => view() === "key" || view() === "past";

/** Shows the view that the address names. */
function route() {
  const previous = view();
  if (previous === "list") scrolled = scrollY;
  shown = address.read();
  $("key").hidden = !isDetail();
  $("jobs").hidden = view() !== "jobs";
  mark(document.querySelector("main"), "view", view());
  document.title = `${{ list: "", key: `${visible(shown.key)} · `, jobs: "Jobs · ", past: "History · " }[view()]}Holdfast`;
  header.show(view());
  key.show({ ...shown, view: view() === "past" ? "history" : "", at: isDetail() ? shown.at : "" });
  jobs.show(view() === "jobs", shown.prefix);
  if (view() !== "list") {
    locks.leave();
    if (view() !== previous) scrollTo(0, 0);
    return;
  }
  list = location.hash || "#";
  $("key-back").href = list;
  locks.show(shown);
  if (previous === "list") return;
  totals.refresh();
  waits.look();
  scrollTo(0, scrolled);
}

/** Moves the focus to the search when the user presses /, except in a text field. */
function search(event) {
  const isTyping = event.target.matches("input:not([type=checkbox])") || $("token").open; // without a token, there is nothing to search
  if (event.key !== "/" || event.ctrlKey || event.metaKey || event.altKey || isTyping) return;
  event.preventDefault();
  dialogs.close();
  if (isDetail()) {
    location.hash = list;
    route();
  }
  const field = $(view() === "jobs" ? "jobs-prefix" : "search");
  field.focus();
  field.select();
}

function refresh() {
  if (document.hidden) return;
  force.look();
  jobs.refresh();
  if (view() === "key") return key.refresh();
  if (view() === "past") return past.poll();
  if (view() === "jobs") return;
  locks.refresh();
  totals.refresh();
  waits.look();
}

/** Shows whether the page is up to date. */
function judge() {
  const trouble = (watching ? lost : undefined) ?? refused;
  if (!trouble) {
    clearTimeout(stale);
    if (stale === true) freeze(false);
    stale = 0;
    show("live", (health ?? serverHealth)?.text ?? "Live");
    return;
  }
  if (!stale) {
    stale = setTimeout(() => {
      stale = true;
      freeze(true);
      judge();
    }, GRACE);
    mark($("state"), "health", "degraded");
    say($("state-text"), "Reconnecting");
  } else if (stale === true) {
    const out = trouble instanceof LoggedOut;
    const isLeaderless = health?.level === "down" && refused?.status === 503; // the server itself still responds
    const what = fresh ? `This data is from ${timeOfDay(fresh)} and may be out of date` : "No data has been loaded";
    show("stale", isLeaderless ? health.text : "Stale", `${what}: ${words(trouble)}.${out ? "" : " Retrying."}`, out);
  }
}

function show(state, text, banner = "", loggedOut = false) {
  mark($("state"), "state", state);
  mark($("state"), "health", (health ?? serverHealth)?.level);
  say($("state-text"), text);
  mark(document.querySelector("main"), "stale", state === "stale");
  say($("banner"), banner);
  $("banner").hidden = banner === "";
  $("login").hidden = !loggedOut;
}

function caughtUp() {
  missed = 0;
  if (!lost) totals.known(true);
}

const on = {
  live(resumed) {
    mark($("state"), "events", "responded");
    if (lost) header.refresh();
    lost = undefined;
    watching = true;
    judge();
    refresh();
    totals.known(!resumed);
    clearTimeout(missed);
    missed = resumed ? setTimeout(caughtUp, MISSED) : 0;
  },
  forbidden() {
    mark($("state"), "events", "responded");
    watching = false;
  },
  lost(error) {
    lost = error;
    totals.known(false);
    judge();
  },
  events(events) {
    totals.add(events);
    latest.add(events, missed ? undefined : new Date());
    if (document.hidden) return;
    if (events.some(force.concerns)) force.look();
    if (view() !== "list") {
      if (events.some(key.concerns)) {
        key.refresh();
        past.refresh();
      }
      return;
    }
    // filter, not some: concerns applies extensions to the page. Missed events are out of date, so the list is fetched instead.
    if (missed || events.filter(locks.concerns).length > 0) locks.refresh();
    if (events.some(waits.concerns)) waits.refresh();
  },
};

header.start();
$("login-do").addEventListener("click", () => location.reload()); // the login proxy sends the browser to its page, and back
access.start();
force.start();
process.start();
totals.start();
totals.onCount(waits.counted);
totals.onCount(locks.counted);
waits.start();
const parts = {
  onForce: force.open,
  onTrouble(error) {
    refused = error;
    if (!error) fresh = Date.now();
    judge();
    clearTimeout(again);
    if (error) again = setTimeout(refresh, SOONER);
  },
};
locks.start(parts);
jobs.start(parts);
past.startAll(parts, (at) => (location.hash = address.to({ ...address.read(), sort: "", waited: "", at })));
key.start({ ...parts, onCopied: dialogs.tell });
addEventListener("hashchange", () => {
  dialogs.close();
  route();
});
addEventListener("keydown", search);
document.querySelector(".skip").addEventListener("click", (event) => {
  event.preventDefault(); // the address has another use here
  $({ list: "locks", jobs: "jobs" }[view()] ?? "key-name").focus();
});
route();
setInterval(refresh, LOOK);
document.addEventListener("visibilitychange", refresh);
header.refresh();
cluster.start((problem) => {
  health = problem;
  if (fresh || stale) judge();
});
problems.start((summary) => {
  serverHealth = summary;
  if (fresh || stale) judge();
});
contention.start();
latest.start();
follow(on);
