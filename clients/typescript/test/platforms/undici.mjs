// Makes an HTTP call in a program that has imported the package undici, which replaces the global agent: undici.mjs URL PATH_OF_UNDICI.
// With SET_AGENT, the program sets a global agent itself.
import dns from "node:dns";
import { createRequire } from "node:module";
import { Holdfast } from "holdfast-client";

const [url, undici] = process.argv.slice(2);
const { Agent, setGlobalDispatcher } = createRequire(import.meta.url)(undici);
if (process.env.SET_AGENT) {
  void globalThis.Headers; // makes Node create its own global agents first
  setGlobalDispatcher(new Agent());
}
const { lookup } = dns;
dns.lookup = (_, ...rest) => lookup("127.0.0.1", ...rest);
console.log((await new Holdfast(url, { token: process.env.HOLDFAST_TOKEN }).get("report")).key);
