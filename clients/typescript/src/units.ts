import { warn } from "./warn.js";

// All durations are in milliseconds, but many lock libraries take seconds. These warnings point out
// values that were probably meant as seconds. Each appears once per process.

const [minute, hour, day] = [60, 3_600, 86_400]; // in seconds

/** No lock with a shorter TTL, in ms, can be renewed reliably. */
const minRenewableTTL = 100;

const warned = new Set<string>();

function warnOnce(option: string, value: number, consequence: string): void {
  if (warned.has(option)) return;
  warned.add(option);
  warn(`${option}: ${value} means ${value} milliseconds, not seconds: ${consequence}. For ${value} seconds, pass ${value * 1000}`);
}

/** Warns if `done` is a whole number of hours in seconds, or a whole number of minutes that is not a round value in ms. */
export function checkUnitOfDone(done: number): void {
  const looksLikeSeconds = done % hour === 0 || (done % minute === 0 && done % 500 !== 0);
  if (looksLikeSeconds && done <= day) warnOnce("done", done, `the job can run again after ${done / 1000} s`);
}

/** Warns if `exp` is too short for a lock that the client renews. */
export function checkUnitOfTTL(exp: number): void {
  if (exp > 0 && exp < minRenewableTTL) warnOnce("exp", exp, "the lock will probably be lost");
}
