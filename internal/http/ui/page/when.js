// Times as people type them and as programs print them, in the time zone of the browser. The command line reads the same: see time_arg.go.
// testdata/times.json has cases for both.

const units = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };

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
 * Returns the time that a text names, as the address has it, in UTC; or undefined. 02:10 is a whole minute, all else a second. When the
 * clocks are turned back, they show a time twice: it then lasts from the first one to the second, with a slash between them.
 */
export function addressed(text, now = new Date()) {
  const given = text.trim().replace(/^\[(.*)\]$/, "$1"); // nginx prints brackets
  const ago = readAgo(given);
  if (ago !== undefined) return secondOf(now - ago);
  const parts = partsOf(given.replace(dayOfWeek, ""));
  const times = parts ? timesOf(parts, now) : [];
  return times.map(parts?.second === undefined ? minuteOf : secondOf).join("/") || undefined;
}

/** Reads 90m, 2h ago or 1d12h, in ms; or returns undefined. */
function readAgo(text) {
  const [whole, ...parts] = text.match(/^(?=\d)(\d{1,5} ?d)?(\d{1,5} ?h)?(\d{1,5} ?m)?(\d{1,5} ?s)?(?: ago)?$/) ?? [];
  return whole && parts.reduce((sum, part) => sum + (part ? Number.parseInt(part, 10) * units[part.at(-1)] : 0), 0);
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
  const offset = offsetOf(zone);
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
  const times = [time, shownAgain(time)].filter(Boolean);
  return zone ? times.filter((then) => zonesAt(then).includes(zone)) : times;
}

const months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/** Returns the offset of a zone from UTC in ms, or undefined if it has none or only a name. */
function offsetOf(zone) {
  if (/^(Z|UTC|GMT)$/.test(zone)) return 0;
  const [, sign, hours, minutes = 0] = zone?.match(/^([+-])(\d\d)(?::?(\d\d))?$/) ?? [];
  return sign && (sign === "-" ? -1 : 1) * (hours * units.h + minutes * units.m);
}

/** Returns the short names of the browser's time zone at a time. For many zones, browsers only know a long one, such as China Standard Time. */
function zonesAt(time) {
  const name = (locale, timeZoneName) => new Intl.DateTimeFormat(locale, { timeZoneName }).formatToParts(time).find(({ type }) => type === "timeZoneName").value;
  const short = ["en-GB", "en-US"].map((locale) => name(locale, "short")).filter((known) => !known.startsWith("GMT"));
  return short.length > 0 ? short : [name("en", "long").replace(/[^A-Z]/g, "")];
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
  const [from, until] = [Date.parse(first), Date.parse(last) + (/:\d\d:\d\dZ$/.test(last) ? units.s : units.m) - 1];
  return until > from ? { from, until } : undefined;
}

/** Returns a time in the address as people type it. */
export function typed(at) {
  const { from, until } = spanOf(at.split("/")[0]);
  const local = new Date(from - new Date(from).getTimezoneOffset() * units.m).toISOString().replace("T", " ");
  return local.slice(0, until - from < units.s ? 19 : 16);
}
