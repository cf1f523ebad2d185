import { elapsed, now, type Instant } from "./clock.js";

// If the whole service is unavailable, new connections only cost handshakes. The minimum interval
// between reconnects therefore doubles from minInterval to maxInterval ms. It starts over after
// `memory` ms without a reconnect.
const minInterval = 1_000;
const maxInterval = 8_000;
const memory = 2 * maxInterval;

/** Limits how often a client replaces its connections to a server. */
export class ReconnectLimit {
  #last: Instant | undefined;
  #interval = 0;

  /** Returns whether a failed attempt that started at `sent` may cause a reconnect, and if so records the reconnect. */
  allow(sent: Instant): boolean {
    if (this.#last && sent.monotonic < this.#last.monotonic) return false; // its connection has already been replaced
    const since = this.#last ? elapsed(this.#last) : Infinity;
    if (since < this.#interval) return false;
    this.#interval = since > memory ? minInterval : Math.min(2 * this.#interval, maxInterval);
    this.#last = now();
    return true;
  }
}
