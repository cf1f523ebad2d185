import { settled } from "./abort.js";
import { sleep } from "./clock.js";
import { untilDown, type Failover } from "./failover.js";
import { AnswerTimeout, Failure, type Reply } from "./failure.js";

/** How often a server is pinged while HTTP requests wait there, and how long it may take to respond, in ms. */
export const pingEvery = 4_000;

/** With another server to go to, requests leave a dead one within the 5 s for which their queue positions are kept. */
const downCheck = { every: 1_500, patience: 2_000 };

/** Pings a server. It rejects with the reason of the signal, or with an interruption by a framework. */
export type Ping = (signal: AbortSignal | undefined) => Promise<Reply | Failure>;

/** Lets concurrent callers share one ping. */
export class SharedPing {
  readonly #ping: Ping;
  readonly #timeout: number;
  #inFlight: Promise<Reply | Failure> | undefined;

  /** `timeout` is the longest time that `ping` takes, in ms. */
  constructor(ping: Ping, timeout: number) {
    this.#ping = ping;
    this.#timeout = timeout;
  }

  /**
   * Returns the result of the ping in flight, or of a new one. A ping belongs to the caller that
   * started it: if that caller is aborted or interrupted, the others start another one.
   */
  async send(signal: AbortSignal | undefined): Promise<Reply | Failure> {
    while (this.#inFlight) {
      const shared = this.#inFlight;
      // Serverless platforms discard the pending requests of a handler that has ended.
      const result = await settled(shared, signal, 2 * this.#timeout);
      if (result) return result;
      if (this.#inFlight === shared) this.#inFlight = undefined;
    }
    const own = this.#ping(signal);
    this.#inFlight = own;
    try {
      return await own;
    } finally {
      if (this.#inFlight === own) this.#inFlight = undefined;
    }
  }
}

/** Detects that a server has stopped responding while requests wait there. All of them share its pings. */
export class StallDetector {
  readonly #ping: Ping;
  readonly #failover: Failover;
  readonly #waiting = new Set<AbortController>();
  #watching = new AbortController(); // aborted when no request waits

  constructor(ping: Ping, failover: Failover) {
    this.#ping = ping;
    this.#failover = failover;
  }

  /** Aborts `request` if a ping times out or the server is down. Returns a function to call when the request has ended. */
  watch(request: AbortController): () => void {
    this.#waiting.add(request);
    if (this.#waiting.size === 1) {
      this.#watching = new AbortController();
      void this.#run(this.#watching.signal);
      void this.#abortWhenDown(this.#watching.signal);
    }
    return () => {
      this.#waiting.delete(request);
      if (this.#waiting.size === 0) this.#watching.abort();
    };
  }

  async #abortWhenDown(signal: AbortSignal): Promise<void> {
    while (await untilDown(this.#failover, downCheck, signal)) {
      for (const request of [...this.#waiting]) request.abort(new AnswerTimeout("the server stopped responding"));
    }
  }

  async #run(signal: AbortSignal): Promise<void> {
    while (await sleep(pingEvery, signal)) {
      const pong = await settled(this.#ping(signal)); // a ping that rejects says nothing about the server
      if (!(pong instanceof Failure && pong.error.cause instanceof AnswerTimeout)) continue;
      for (const request of [...this.#waiting]) request.abort(pong.error.cause);
    }
  }
}
