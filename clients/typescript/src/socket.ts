import { settled } from "./abort.js";
import { builtin, type Lookup, type Socket } from "./builtin.js";

/** Returns the host of a URL, without the brackets of an IPv6 address. */
function hostOf({ hostname }: URL): string {
  return hostname.startsWith("[") ? hostname.slice(1, -1) : hostname;
}

export function defaultPort({ protocol }: URL): number {
  return protocol === "https:" ? 443 : 80;
}

/** Starts a TCP connection to the server at `url`. */
export function connectTCP(url: URL, lookup: Lookup | undefined): Socket {
  return builtin("net")!.connect({ host: hostOf(url), port: Number(url.port || defaultPort(url)), lookup });
}

/**
 * Starts TLS on a connection to the server at `url`. `socket` must be connected: Node replaces a
 * socket's handle when it tries the next address, and crashes if TLS already uses that handle.
 */
export function startTLS(url: URL, socket: Socket): Socket {
  const host = hostOf(url);
  return builtin("tls")!.connect({ socket, host, servername: builtin("net")!.isIP(host) ? "" : host });
}

/** Returns whether the server at `url` accepts a TCP connection. It rejects with the reason of the signal. */
export async function acceptsConnection(url: URL, lookup: Lookup | undefined, signal: AbortSignal): Promise<boolean> {
  const socket = connectTCP(url, lookup);
  const connecting = new Promise<boolean>((resolve) => {
    socket.on("connect", () => resolve(true));
    socket.on("error", () => resolve(false));
  });
  try {
    return (await settled(connecting, signal)) === true;
  } finally {
    socket.destroy();
  }
}
