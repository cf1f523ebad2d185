// Times as people type them and as programs print them, in the time zone of the browser. The command line reads the same: see time_arg.go.
// testdata/times.json has cases for both.

const units = { ns: 1e-6, us: 1e-3, µs: 1e-3, ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const LONGEST_AGO = 65_535 * units.d;

// The zone names that the date command prints, by their offset from UTC in hours. Browsers know only a few of them.
const zoneNames = new Map([
  [-11, "SST"], [-10, "HST"], [-9, "AKST HDT"], [-8, "PST AKDT"], [-7, "MST PDT"], [-6, "CST MDT"], [-5, "EST CDT CST"], [-4, "AST EDT CDT"],
  [-3.5, "NST"], [-3, "ADT"], [-2.5, "NDT"], [0, "WET"], [1, "CET MET WEST BST IST WAT"], [2, "CEST MEST EET CAT SAST IST"], [3, "EEST EAT MSK IDT"],
  [5, "PKT"], [5.5, "IST"], [7, "WIB"], [8, "CST HKT PST AWST WITA"], [9, "JST KST WIT"], [9.5, "ACST"], [10, "AEST ChST"], [10.5, "ACDT"],
  [11, "AEDT"], [12, "NZST"], [13, "NZDT"],
]);

// What comes before the time of day.
const dates = [
  /^(?:(?<name>yesterday|today) )?(?=\d{1,2}:)/,
  /^(?<year>\d{4})[-/](?<month>\d\d)[-/](?<day>\d\d)[T ]/,
  /^(?<day>\d{1,2})[ /](?<month>[A-Z][a-z]{2})(?:[ /](?<year>\d{4}))?[ :]/,
  /^(?<month>[A-Z][a-z]{2}) {1,2}(?<day>\d{1,2}),? /,
];
const dayOfWeek = /^(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun),? +/;
const clock = /^([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d)(?:[.,]\d+)?)?(?<rest>[^\d:].*)?$/;

/**
 * Returns the time that a text names, as the address has it, in UTC; or undefined. 02:10 is a whole minute, a date is
 * a whole day, and all else is a second. When the clocks are turned back, they show a time twice: it then lasts from the first
 * one to the second, with a slash between them.
 */
export function addressed(text, now = new Date()) {
  const given = text.trim().replace(/^\[(.*)\]$/, "$1"); // nginx prints brackets
  const ago = readAgo(given);
  if (ago !== undefined) return secondOf(now - ago);
  if (/^\d{4}-\d\d-\d\d$/.test(given)) return wholeDay(given);
  const parts = partsOf(given.replace(dayOfWeek, ""));
  const times = parts ? timesOf(parts, now) : [];
  return times.map(parts?.second === undefined ? minuteOf : secondOf).join("/") || undefined;
}

/** Reads 90m, 1.5h, 2h ago or 1d12h, in ms; or returns undefined. */
function readAgo(text) {
  const terms = [...text.matchAll(/(\d+(?:\.\d*)?|\.\d+) ?([nuµm]?s|[mhd])/gy)];
  const rest = text.slice(terms.map(([term]) => term).join("").length);
  const ago = terms.reduce((sum, [, amount, unit]) => sum + amount * units[unit], 0);
  return terms.length > 0 && ["", " ago"].includes(rest) && ago <= LONGEST_AGO ? ago : undefined;
}

/**
 * Returns the first and the last minute of a local day, as the address has them; or undefined if there is no such day.
 * @param {string} date such as 2026-12-20
 * @returns {string | undefined}
 */
function wholeDay(date) {
  const [year, month, day] = date.split("-").map(Number);
  const [start, end] = [new Date(year, month - 1, day), new Date(year, month - 1, day + 1)];
  return start.getFullYear() === year && start.getMonth() === month - 1 ? `${minuteOf(start)}/${minuteOf(end - 1)}` : undefined;
}

/** Returns the parts of a time, or undefined. */
function partsOf(text) {
  const date = dates.map((form) => text.match(form)).find(Boolean);
  const time = date && text.slice(date[0].length).match(clock);
  if (!time) return undefined;
  const parts = { ...date.groups, hour: Number(time[1]), minute: Number(time[2]), second: time[3] };
  for (const word of time.groups.rest?.trim().split(" ") ?? []) { // in any order
    if (!parts.day) return undefined;
    if (/^[AP]M$/.test(word)) parts.hour = parts.hour % 12 + (word === "PM" ? 12 : 0);
    else if (/^\d{4}$/.test(word)) parts.year = word;
    else parts.zone ??= word; // the name of a zone may follow its offset
  }
  return parts;
}

/** Returns the time with these parts, both if the clocks have shown it twice, or none. */
function timesOf({ name, year, month, day, hour, minute, second = 0, zone }, now) {
  const offset = offsetOf(zone) ?? localOffsetOf(zone, year ?? now.getFullYear());
  if (zone && offset === undefined) return [];
  const on = (y, m, d) => (offset === undefined ? new Date(y, m, d, hour, minute, second) : new Date(Date.UTC(y, m, d, hour, minute, second) - offset));
  const today = [now.getFullYear(), now.getMonth(), now.getDate()];
  let time;
  if (day) {
    const m = months.includes(month) ? months.indexOf(month) : month - 1;
    const years = year ? [year] : [...Array(9).keys()].map((ago) => today[0] + 1 - ago); // 29 February is rare
    const isDate = (y) => new Date(Date.UTC(y, m, day)).getUTCMonth() === m;
    time = years.filter(isDate).map((y) => on(y, m, day)).find((then) => year || then <= now);
  } else {
    time = on(...today);
    if (name === "yesterday" || !name && time > now) time = on(today[0], today[1], today[2] - 1);
  }
  if (!time || offset !== undefined) return time ? [time] : [];
  return [time, shownAgain(time)].filter(Boolean);
}

const months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/** Returns the offset of a zone from UTC in ms, or undefined if it has none or only a name. */
function offsetOf(zone) {
  if (/^(Z|UTC|GMT)$/.test(zone)) return 0;
  const [, sign, hours, minutes = 0] = zone?.match(/^([+-])(\d\d)(?::?(\d\d))?$/) ?? [];
  return sign && (sign === "-" ? -1 : 1) * (hours * units.h + minutes * units.m);
}

/**
 * Returns the offset in ms of a zone name that fits the browser's standard or summer time in a year, or undefined. The name
 * alone is ambiguous: CST is used in both Chicago and Shanghai.
 * @param {string | undefined} zone
 * @param {number | string} year
 * @returns {number | undefined}
 */
function localOffsetOf(zone, year) {
  const hours = [0, 6].map((month) => new Date(year, month).getTimezoneOffset() / -60).filter((offset) => zoneNames.get(offset)?.split(" ").includes(zone));
  if (hours.length === 0) return undefined;
  return (zone.endsWith("DT") ? Math.max(...hours) : Math.min(...hours)) * units.h;
}

/** Returns when the clocks of this time zone show a time again, or undefined. */
function shownAgain(time) {
  const shown = (when) => when.toLocaleTimeString("en");
  return [30, 60, 120].map((minutes) => new Date(time.getTime() + minutes * units.m)).find((later) => shown(later) === shown(time));
}

/** Returns the second of a time, as the address has it. */
const secondOf = (time) => `${new Date(time).toISOString().slice(0, 19)}Z`;

/** Returns the minute of a time, as the address has it: with milliseconds, which a second does not have. */
export const minuteOf = (time) => new Date(time - time % units.m).toISOString();

/** Returns the first and the last millisecond of a time in the address, or undefined. */
export function spanOf(at) {
  const [first, last = first] = at.split("/");
  if (![first, last].every((time) => /^\d{4}-\d\d-\d\dT/.test(time))) return undefined; // Date.parse accepts almost any text
  const [from, until] = [Date.parse(first), Date.parse(last) + (/:\d\d:\d\dZ$/.test(last) ? units.s : units.m) - 1];
  return until > from ? { from, until } : undefined;
}

/** Returns a time in the address as people type it. */
export function typed(at) {
  const { from, until } = spanOf(at.split("/")[0]);
  const local = new Date(from - new Date(from).getTimezoneOffset() * units.m).toISOString().replace("T", " ");
  if (wholeDay(local.slice(0, 10)) === at) return local.slice(0, 10);
  return local.slice(0, until - from < units.s ? 19 : 16);
}

/**
 * Returns the end of a range in the address as people type it. It returns "" if typed already
 * describes all of the time: a second, a minute or a local day.
 * @param {string} at
 * @returns {string}
 */
export function typedEnd(at) {
  const [, last] = at.split("/");
  return last && wholeDay(typed(at).slice(0, 10)) !== at ? typed(last) : "";
}
