// Keeps the access token out of errors. A gateway may quote the request's headers in its response.

/** Returns `text` without the access token. */
export type Redact = (text: string) => string;

/** A shorter credential is a placeholder, and would match parts of ordinary words. */
const minLength = 6;

/** Returns a function that removes the credential in the Authorization header of `headers`. */
export function redactor(headers: Record<string, string>): Redact {
  const secrets = Object.entries(headers)
    .filter(([name]) => name.toLowerCase() === "authorization")
    .map(([, value]) => String(value).trim().split(" ").pop()!)
    .filter((secret) => secret.length >= minLength);
  return (text) => secrets.reduce((rest, secret) => rest.replaceAll(secret, "[redacted]"), text);
}

/** Removes the received bytes that the HTTP parsers of Node.js attach to the cause of a failed `fetch`. */
export function dropReceivedBytes(thrown: unknown): void {
  const { cause } = Object(thrown) as { cause?: unknown };
  for (const name of ["data", "rawPacket"]) Reflect.deleteProperty(Object(cause) as object, name);
}
