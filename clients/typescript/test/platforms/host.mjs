// Takes a lock, and prints the host name in its uid.
import { Holdfast } from "./node_modules/holdfast-client/dist/index.js";

const holdfast = new Holdfast(process.argv[2]);
const { holders } = await holdfast.withLock("host", { exp: 60_000 }, () => holdfast.get("host"));
console.log(holders[0].uid.split("/")[0]);
