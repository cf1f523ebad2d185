import { settled } from "./abort.js";
import { builtin, type Address, type Lookup } from "./builtin.js";
import { elapsed, now, type Instant } from "./clock.js";

/** How many ms a lookup may take before the last known addresses are used instead. */
const lookupGrace = 100;

/** Returns whether the host of a URL is a name that may have several addresses. */
export function isName({ hostname }: URL): boolean {
  return !/^[\d.]+$|^\[|(^|\.)localhost\.?$/i.test(hostname);
}

/**
 * A host name and its last known addresses, which keep the client working while a name server is
 * down. A name may stand for several servers, like that of a headless service in Kubernetes.
 */
export class HostName {
  /** The addresses in the order of the system; empty if none are known. */
  addresses: readonly Address[] = [];
  readonly #name: string;
  #error: Error | null = null; // of the last lookup
  #inFlight: { done: Promise<void>; began: Instant } | undefined;

  constructor(name: string) {
    this.#name = name;
  }

  /** Finds the addresses for a new connection. It waits for a slow lookup only if none are known. */
  readonly lookup: Lookup = (_, { all }, callback) => {
    void (this.addresses.length > 0 ? this.refresh() : this.resolve()).then(() => {
      const [first] = this.addresses;
      if (!first) callback(this.#error, []);
      else if (all) callback(null, [...this.addresses]);
      else callback(null, first.address, first.family);
    });
  };

  /** Updates the addresses, however long that takes. */
  resolve(): Promise<void> {
    return this.#start().done;
  }

  /** Updates the addresses. A slow lookup continues in the background. */
  async refresh(): Promise<void> {
    const { done, began } = this.#start();
    await settled(done, undefined, Math.max(0, lookupGrace - elapsed(began)));
  }

  /** The lookup that is still running, if any. It never rejects. */
  get pending(): Promise<void> | undefined {
    return this.#inFlight?.done;
  }

  #start(): { done: Promise<void>; began: Instant } {
    this.#inFlight ??= { done: this.#query().finally(() => (this.#inFlight = undefined)), began: now() };
    return this.#inFlight;
  }

  async #query(): Promise<void> {
    try {
      const found = await new Promise<Address[]>((resolve, reject) => {
        builtin("dns")!.lookup(this.#name, { all: true }, (error, found) => (error ? reject(error) : resolve(found as Address[])));
      });
      this.addresses = found.filter(({ address }, i) => found.findIndex((other) => other.address === address) === i);
    } catch (error) {
      this.#error = error as Error;
      if ((error as { code?: string }).code === "ENOTFOUND") this.addresses = [];
    }
  }
}
