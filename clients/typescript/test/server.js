// Real servers for tests, and ones that misbehave.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";

/** How many ms a test waits for something that must happen. */
export const timeout = 60_000;

/** Starts a server, and stops it after the test. Returns its url and process. */
export async function serve(t, ...args) {
  const cwd = mkdtempSync(join(tmpdir(), "holdfast-"));
  const process = spawn(globalThis.process.env.HOLDFAST_TEST_SERVER, ["serve", "-N", "-p", "0", ...args], {
    cwd, // where no .env is
    env: {},
    stdio: ["ignore", "ignore", "pipe"],
  });
  const ended = once(process, "exit");
  t.after(async () => {
    process.kill("SIGKILL");
    await ended;
    rmSync(cwd, { recursive: true });
  });
  const lines = createInterface({ input: process.stderr });
  const [line] = await once(lines, "line", { signal: AbortSignal.timeout(timeout) });
  const { url } = JSON.parse(line);
  if (!url) throw new Error(`the server says ${line}`);
  return { url, process };
}

/** Returns a new access token with this right, and the auth file for the server. */
export function newToken(t, grant, ...flags) {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-"));
  t.after(() => rmSync(directory, { recursive: true }));
  const file = join(directory, "auth.json");
  const args = ["token", "new", "--auth-file", file, "--grant", grant, ...flags, "test"];
  const token = execFileSync(globalThis.process.env.HOLDFAST_TEST_SERVER, args, { cwd: directory, encoding: "utf8" });
  return { token: token.trim(), file };
}

/** Returns the flags with which a server speaks TLS. Its certificate is signed by an authority that no client knows. */
export function newCertificate(t) {
  const cwd = mkdtempSync(join(tmpdir(), "holdfast-"));
  t.after(() => rmSync(cwd, { recursive: true }));
  for (const args of [["ca"], ["server", "server", "127.0.0.1"]]) {
    execFileSync(globalThis.process.env.HOLDFAST_TEST_SERVER, ["cert", ...args], { cwd, stdio: "ignore" });
  }
  return ["--tls-cert", join(cwd, "certs/server.pem"), "--tls-key", join(cwd, "certs/server-key.pem")];
}

/** Returns a new certificate for a TLS server of Node.js, and the file with the certificate of its CA. */
export function newTLSOptions(t) {
  const [, cert, , key] = newCertificate(t);
  return { cert: readFileSync(cert), key: readFileSync(key), caFile: join(dirname(cert), "ca.pem") };
}

/** Starts an HTTP server with this handler, and stops it after the test. It refuses streams. Returns its url. */
export async function serveHTTP(t, handler) {
  const answer = (request, response) => (request.headers.upgrade ? response.writeHead(404).end() : handler(request, response));
  const server = createServer(answer).listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => {
    server.closeAllConnections();
    server.close();
  });
  return `http://127.0.0.1:${server.address().port}`;
}

/** Returns a url at which no server listens. */
export async function unusedURL() {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address();
  server.close();
  await once(server, "close");
  return `http://127.0.0.1:${port}`;
}

/** Waits until the condition is true, for as many ms at most. */
export async function until(condition, ms = timeout) {
  const end = performance.now() + ms;
  while (!(await condition())) {
    if (performance.now() > end) throw new Error(`timeout: ${condition}`);
    await new Promise((resolve) => setTimeout(resolve, 2));
  }
}

/** Waits until a key has so many waiting requests. */
export async function untilWaiting(holdfast, key, count) {
  await until(async () => (await holdfast.get(key)).waiters.length === count);
}
