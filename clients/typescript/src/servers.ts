import { settled } from "./abort.js";
import { sleep } from "./clock.js";
import { acceptsAgent } from "./exchange.js";
import { findReplacement, firstReachable } from "./failover.js";
import { AnswerTimeout, type Failure } from "./failure.js";
import type { Server } from "./server.js";

/** How many ms each server has to answer a ping before the one that comes after it, and may have failed later. */
const grace = 25;

// A new client waits lookupTimeout ms for all names, and up to slowLookupTimeout ms for any address
// at all. The system takes 5 s to skip each dead name server.
const lookupTimeout = 2_000;
const slowLookupTimeout = 15_000;

/**
 * The servers of a client, and which one to ask. A name with several addresses stands for several servers. They are pinged side by side,
 * so that a dead one takes no time from the patience of a call.
 */
export class Servers {
  /** The one to ask: that which answered last. */
  current: Server;
  /** {@link find} must run before the next call. */
  outdated: boolean;
  readonly #given: readonly Server[]; // one for each URL
  readonly #named: boolean; // the client has names to look up
  readonly #direct: () => boolean;
  #isNew = true; // the client has neither chosen nor left a server
  #metServer = false; // a failure has shown that the requests probably reach no mock
  #list: readonly Server[];
  #finding: Promise<void> | undefined;

  /** With `looksUp`, the client itself looks up names, as far as no proxy does. */
  constructor(given: readonly Server[], looksUp: boolean, direct: () => boolean) {
    this.#direct = direct;
    this.current = given[0]!;
    this.#given = given;
    this.#list = given;
    this.#named = looksUp && given.some(({ name }) => name);
    this.outdated = this.#named || (looksUp && given.length > 1);
  }

  get count(): number {
    return this.#list.length;
  }

  /** Closes the connections that carry no call. */
  close(): void {
    for (const server of this.all()) server.close();
  }

  /** Goes to the next server, since this one has failed. */
  leave(server: Server, { error }: Failure): void {
    this.#metServer ||= server.identified || error.cause instanceof AnswerTimeout;
    this.#replace(server, this.#after(server)[0] ?? server);
  }

  /** Implements `Failover.candidates` for `server`. */
  candidates(server: Server): readonly Server[] {
    return this.#list.includes(server) ? [...this.#after(server), server] : this.#list;
  }

  /** Looks up the names again and updates the list, but keeps the current server. */
  async refresh(): Promise<void> {
    if (!this.#named) return;
    await Promise.all(this.#given.map(async ({ name }) => name?.refresh()));
    this.#list = this.#given.flatMap((given) => this.#at(given));
  }

  /** Returns all servers in the order of failover, beginning with the current one. */
  all(): readonly Server[] {
    return [this.current, ...this.#after(this.current)];
  }

  /** Switches from `server` to `working`, which has just responded, unless another call has already left `server`. */
  move(server: Server, working: Server): void {
    if (this.current === server) this.current = working;
  }

  /** Implements `Failover.leaveIfDown` for `server`. */
  async leaveIfDown(server: Server, patience: number, signal: AbortSignal): Promise<boolean> {
    if (this.count < 2) return false;
    const replacement = await findReplacement(server, this.#after(server), patience, signal);
    if (replacement) this.#replace(server, replacement);
    return replacement !== undefined;
  }

  /** Returns the other servers in the order of failover. */
  #after(server: Server): readonly Server[] {
    const i = this.#list.indexOf(server);
    return i < 0 ? this.#list : [...this.#list.slice(i + 1), ...this.#list.slice(0, i)];
  }

  #replace(server: Server, next: Server): void {
    if (this.current !== server) return; // another call has done so
    this.current = next;
    this.outdated = this.#named;
    this.#isNew = false;
  }

  /** Looks up the names and chooses a server, before the first call and after failures. A server that works stays, whatever has become of its name. */
  async find(signal: AbortSignal | undefined): Promise<void> {
    // A mock expects no pings, so a replaced fetch gets the plain name until that fails.
    if (!this.#direct() && !(this.#metServer && acceptsAgent())) return;
    this.#finding ??= this.#find().finally(() => {
      this.#finding = undefined;
      this.outdated = false;
    });
    await settled(this.#finding, signal);
  }

  async #find(): Promise<void> {
    const isNew = this.#isNew;
    this.#isNew = false;
    await (isNew ? this.#resolveNames() : Promise.all(this.#given.map(async ({ name }) => name?.refresh())));
    const list = this.#updateList();
    let chosen: Server | undefined;
    if (list.some(({ found }) => found)) {
      chosen = await this.#pingAndFollowNames();
      // A wrapper of fetch may depend on an agent of its own, which the choice of an address overrides.
      if (!chosen && !this.#direct()) {
        this.#list = this.#given;
        chosen = this.#given.find(({ url }) => url === this.current.url);
      }
    } else if (isNew && list.length > 1) {
      // Later failovers keep the order of the list: a server that is reachable may be unable to serve.
      chosen = await firstReachable(this.#list);
    } else if (!isNew && list[0]!.name?.pending) {
      // The lookup is slow, and the last known address may be a former one that drops all packets.
      chosen = await firstReachable(list, list[0]!.name.pending);
    }
    this.current = chosen ?? this.#list[0]!;
  }

  /** Rebuilds the list from the last known addresses, beginning with the current server, and returns it. */
  #updateList(): readonly Server[] {
    const list = this.#given.flatMap((given) => this.#at(given));
    const begin = Math.max(0, list.indexOf(this.current));
    this.#list = [...list.slice(begin), ...list.slice(0, begin)];
    return this.#list;
  }

  /** Returns the first server that responds to a ping, including the servers that a slow lookup finds meanwhile. */
  async #pingAndFollowNames(): Promise<Server | undefined> {
    const known = this.#list;
    const pinging = this.#ping();
    const lookups = Promise.all(this.#given.map(async ({ name }) => name?.pending));
    const early = await Promise.race([pinging, lookups.then(() => undefined)]);
    if (early) return early;
    const hasNew = this.#updateList().some((server) => !known.includes(server));
    return hasNew ? this.#ping() : pinging;
  }

  /** Looks up all names for the first time, so that a slow lookup does not count against the timeout of a request. */
  async #resolveNames(): Promise<void> {
    const lookups = this.#given.map(async ({ name }) => {
      await name?.resolve();
      if (name?.addresses.length === 0) throw new Error("no address");
    });
    await settled(Promise.allSettled(lookups), undefined, lookupTimeout);
    await settled(Promise.any(lookups), undefined, slowLookupTimeout - lookupTimeout);
  }

  /** Returns the servers behind a URL. An address keeps its server. */
  #at(given: Server): readonly Server[] {
    const known = this.#list.filter(({ url }) => url === given.url);
    const addresses = given.name?.addresses ?? [];
    if (addresses.length === 0) return known;
    if (addresses.length < 2) return [given];
    return addresses.map((found) => known.find((server) => server.found?.address === found.address) ?? given.at(found));
  }

  /** Returns the first server that answers. */
  async #ping(): Promise<Server | undefined> {
    const answers = this.#list.map(async (server, i) => {
      if (!(await server.answers())) throw new Error("no answer");
      if (i > 0) await sleep(i * grace);
      return server;
    });
    return settled(Promise.any(answers));
  }
}
