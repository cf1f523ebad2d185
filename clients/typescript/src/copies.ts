/**
 * Makes `instanceof type` also accept the instances of the class `name` from other copies of this package.
 * Bundlers such as that of Next.js load several copies into one process. A subclass of `type` still
 * accepts only its own instances.
 */
export function matchAcrossCopies(type: { prototype: object }, name: string): void {
  const brand = Symbol.for(`holdfast-client.${name}`);
  Object.defineProperty(type.prototype, brand, { value: true });
  Object.defineProperty(type, Symbol.hasInstance, {
    configurable: true,
    value(this: unknown, instance: unknown): boolean {
      if (this !== type) return Function.prototype[Symbol.hasInstance].call(this, instance);
      return typeof instance === "object" && instance !== null && brand in instance;
    },
  });
}
