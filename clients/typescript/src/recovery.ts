import { settled } from "./abort.js";
import { answerTimeout } from "./call.js";
import { elapsed, now, sleep, type Instant } from "./clock.js";
import { Failure } from "./failure.js";
import { SharedPing, type Ping } from "./ping.js";

/**
 * How many ms a retried request waits before the first readiness check, and between checks. A server
 * that is ready but cannot write rejects requests sooner than that.
 */
const readyEvery = 1_000;

/** The maximum number of checks for one attempt. A proxy may never forward them. */
const maxChecks = 15;

/**
 * Finds out whether an outage ends while retried lock requests wait at a server. A request cannot tell
 * by itself: it may be in a queue, or on a node that is waiting for a leader. All requests share the checks.
 */
export class Recovery {
  readonly #check: SharedPing;
  #checked: Instant | undefined;
  #ready = false;

  /** `check` sends a readiness request. */
  constructor(check: Ping) {
    this.#check = new SharedPing(check, answerTimeout);
  }

  /** Returns true once the server is ready, or false if `attempt` settles first. */
  async during(attempt: Promise<unknown>): Promise<boolean> {
    const ending = new AbortController();
    const ended = settled(attempt).then(() => ending.abort());
    return (await settled(Promise.race([this.#untilReady(ending.signal), ended]))) === true;
  }

  async #untilReady(signal: AbortSignal): Promise<boolean> {
    for (let checks = 0; checks < maxChecks && (await sleep(readyEvery, signal)); checks++) {
      if (!this.#checked || elapsed(this.#checked) >= readyEvery) {
        const reply = await this.#check.send(signal);
        this.#checked = now();
        this.#ready = !(reply instanceof Failure) && reply.status === 200 && "status" in reply.body;
      }
      if (this.#ready) return true;
    }
    return false;
  }
}
