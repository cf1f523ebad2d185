// A TCP relay that imitates stalls and failed nodes behind a load balancer.
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { Racer } from "../dist/commonjs/race.js";

const body = JSON.stringify({ error: "unavailable", message: "no quorum" });
const rejection = `HTTP/1.1 503 Service Unavailable\r\nconnection: close\r\ncontent-length: ${body.length}\r\n\r\n${body}`;

/** Disables races for a test that counts connections. On a busy machine, a late pong would start one. */
export function disableRaces(t) {
  if (!new Racer().paused) t.mock.getter(Racer.prototype, "paused", () => true);
}

/**
 * Starts a relay in front of the server at `url`. Each new connection takes its fate from the list
 * `next`, or else from `fate`: "works", "hangs" or "rejects". A connection has the data that the
 * client has `sent`, and can `stall` and `resume`.
 */
export async function startRelay(t, url) {
  const relay = { connections: [], next: [], fate: "works" };
  const listener = createServer({ noDelay: true }, (client) => {
    const server = connect(new URL(url).port, "127.0.0.1").on("error", () => {});
    const connection = { client, sent: [], reset: false, stall: () => server.cork(), resume: () => server.uncork() };
    const fate = relay.next.shift() ?? relay.fate;
    relay.connections.push(connection);
    client.on("data", (data) => {
      connection.sent.push(data);
      if (fate === "works") server.write(data);
      if (fate === "rejects") client.end(rejection);
    });
    client.on("error", ({ code }) => (connection.reset = code === "ECONNRESET"));
    client.on("close", () => server.destroy());
    server.pipe(client);
  });
  await once(listener.listen(0, "127.0.0.1"), "listening");
  t.after(() => {
    listener.close();
    for (const { client } of relay.connections) client.destroy();
  });
  relay.url = `http://127.0.0.1:${listener.address().port}`;
  relay.streams = () => relay.connections.filter(({ sent }) => sent[0]?.includes("GET /stream"));
  return relay;
}
