import { builtin } from "./builtin.js";

let own = ""; // where this process runs

/** Returns a unique uid that shows where its owner runs. */
export function newUID(): string {
  own ||= location();
  return `${own}/${randomDigits()}`;
}

/** Returns a unique uid that also marks its lock as the run of a job. Servers recognize runs by the "once-". */
export function newRunUID(): string {
  own ||= location();
  return `${own}/once-${randomDigits()}`;
}

let requests = 0;
let ownRequests = ""; // with what the names of this process begin

/** Returns a unique name for a request, which other clients cannot guess. */
export function newRequestName(): string {
  ownRequests ||= randomDigits();
  return `${ownRequests}-${++requests}`;
}

/** The two hexadecimal digits of each byte. */
const hexadecimal = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, "0"));

let digits = "";
let used = 0; // of them

/** Returns random hexadecimal digits. */
export function randomDigits(count = 20): string {
  if (used + count > digits.length) {
    digits = Array.from(crypto.getRandomValues(new Uint8Array(1024)), (byte) => hexadecimal[byte]!).join("");
    used = 0;
  }
  return digits.slice(used, (used += count));
}

/** The host and process in Node, the origin in a browser. */
function location(): string {
  const { process } = globalThis as { process?: { pid?: number } };
  if (process?.pid === undefined) return globalThis.location?.host || "browser";
  const host = builtin("os")?.hostname() ?? "";
  return `${/^[\w.-]{1,128}$/.test(host) ? host : "node"}/${process.pid}`;
}
