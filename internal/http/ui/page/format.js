// How numbers and times are written, and how keys are ordered.

const whole = new Intl.NumberFormat("en");
const tenth = new Intl.NumberFormat("en", { maximumFractionDigits: 1 });

export const number = (n) => whole.format(n);
export const rate = (n) => (n < 10 ? tenth.format(n) : whole.format(Math.round(n)));

/** Formats a duration, rounded to the last unit shown, as the command line does: 4.2 s, 42 s, 3 min 20 s, 2 h 5 min. */
export function duration(ms, fine = false) {
  const s = Math.max(0, ms) / 1000;
  if (fine && s < 9.95) return `${s.toFixed(1)} s`;
  if (s < 59.5) return `${Math.round(s)} s`;
  if (s < 3599.5) return two(Math.round(s), 60, "min", "s");
  const min = Math.round(s / 60);
  return min < 24 * 60 ? two(min, 60, "h", "min") : two(Math.round(s / 3600), 24, "d", "h");
}

/** Says whether a wait, in ms, is long enough to be highlighted. */
export const isLong = (ms) => ms >= 60_000;

/** Formats n of a small unit, of which a large one has size. */
const two = (n, size, large, small) => `${Math.floor(n / size)} ${large}${n % size === 0 ? "" : ` ${n % size} ${small}`}`;

const clock = new Intl.DateTimeFormat("en", { hour: "2-digit", minute: "2-digit", second: "2-digit", hourCycle: "h23" });
const timeOfDay = (when) => clock.format(when);

const zoned = new Intl.DateTimeFormat("en", { timeZoneName: "short" });

/** Returns the time zone of the browser at a time, such as UTC, or GMT+2 in summer. All times are shown in it. */
export const zone = (time) => zoned.formatToParts(new Date(time)).find(({ type }) => type === "timeZoneName").value;

const day = new Intl.DateTimeFormat("en", { day: "numeric", month: "short" });

/** Formats a time of the server's clock, with its day unless that is today. */
export function moment(time) {
  const when = new Date(time);
  return when.toDateString() === new Date().toDateString() ? clock.format(when) : `${day.format(when)}, ${clock.format(when)}`;
}

/** Formats the end of a time that began at from, with its day if that is another one. */
export const endOf = (from, until) => (new Date(from).toDateString() === new Date(until).toDateString() ? timeOfDay(new Date(until)) : moment(until));

const plurals = new Intl.PluralRules("en");
export const count = (n, one, many = `${one}s`) => `${number(n)} ${plurals.select(n) === "one" ? one : many}`;

/** Compares as the server does: by the bytes of UTF-8, which is by code point. */
export function compare(a, b) {
  const length = Math.min(a.length, b.length);
  for (let i = 0; i < length; i++) {
    const x = a.charCodeAt(i);
    const y = b.charCodeAt(i);
    if (x !== y) return isSurrogate(x) === isSurrogate(y) ? x - y : isSurrogate(x) ? 1 : -1;
  }
  return a.length - b.length;
}

const isSurrogate = (unit) => unit >= 0xd800 && unit <= 0xdfff;

/**
 * Returns the weight of a holder, a waiter or an entry of the history in words, or "" for the default of 1.
 * @param {{ weight?: number }} request
 * @returns {string}
 */
export const weightOf = ({ weight = 1 }) => (weight > 1 ? `weight ${number(weight)}` : "");
