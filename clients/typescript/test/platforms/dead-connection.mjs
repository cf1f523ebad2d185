// Calls a proxy that offers HTTP/2, before and after the proxy drops its connections without notice: dead-connection.mjs URL...
import { Holdfast } from "holdfast-client";

const holdfast = new Holdfast(process.argv.slice(2), { patience: 30_000 });
for (const key of ["before", "after"]) console.log((await holdfast.get(key)).key);
process.exit();
