import { HoldfastError } from "./error.js";
import { Failure } from "./failure.js";
import { warn } from "./warn.js";

/** Notices servers that do not share one state: each names its service in the header `Holdfast-Service`. */
export class Service {
  #id: string | undefined;
  #addresses = new Set<string>(); // where it was seen

  /** Returns a failure if the server at an address belongs to another service than the servers at other addresses. */
  refuse(address: string, id: string | null | undefined): Failure | undefined {
    if (!id) return undefined; // such as a proxy's own response, which proves nothing
    if (id !== this.#id) {
      const [known] = this.#addresses;
      if (known !== undefined && !this.#addresses.has(address)) {
        const message = `${address} belongs to a different service than ${known}: all servers must form one cluster or share one Redis`;
        return new Failure(new HoldfastError("unavailable", message), { hopeless: true });
      }
      if (known !== undefined) warn(`the lock service at ${address} was replaced, or has lost its data: earlier locks may be gone`);
      this.#id = id;
      this.#addresses = new Set();
    }
    this.#addresses.add(address);
    return undefined;
  }
}
