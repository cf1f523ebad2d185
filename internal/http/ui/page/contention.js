// The prefixes of keys with the longest waits.

import { to } from "./address.js";
import { ask } from "./ask.js";
import { $, h, reconcile, say } from "./dom.js";
import { count, duration, moment } from "./format.js";
import { visible } from "./names.js";
import { poll } from "./polling.js";

const EVERY = 10_000; // ms
const MOST = 5; // prefixes that are shown
const ALL = 1_000; // prefixes that the server sends at most, ordered by the sum of their waits

/** Shows the prefixes, and keeps them up to date. */
export function start() {
  poll(EVERY, async () => {
    if (!$("key").hidden || !$("jobs").hidden) return;
    try {
      draw(await ask("GET", "contention", { limit: ALL }));
    } catch (error) {
      if (error.status === 404) $("contention").hidden = true; // the server keeps no history, until it is restarted with one
      return error.status !== 403;
    }
  });
}

function draw({ since, prefixes: all }) {
  const prefixes = all.sort((a, b) => b.longest - a.longest).slice(0, MOST);
  $("contention").hidden = prefixes.length === 0;
  say($("contention-facts"), `since ${moment(since)}`);
  reconcile($("prefixes"), prefixes, ({ prefix }) => prefix, make, (element, { waits, waited, longest }) => {
    say(element.querySelector(".longest"), duration(longest, true));
    say(element.querySelector(".facts"), `${count(waits, "request")}, ${duration(waited)} in total`);
    element.querySelector("i").style.transform = `scaleX(${longest / Math.max(1, prefixes[0].longest)})`;
  });
}

function make({ prefix }) {
  return h("li", {},
    h("a", { className: "key", translate: false, href: to({ prefix }), title: "Show only these keys" }, h("bdi", {}, visible(prefix))), " ",
    h("span", { className: "longest" }), " ", h("span", { className: "facts" }), h("span", { className: "bar", ariaHidden: "true" }, h("i")));
}
