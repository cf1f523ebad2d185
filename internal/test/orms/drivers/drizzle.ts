import { drizzle } from "drizzle-orm/node-postgres";
import pg from "pg";
import { accounts } from "./accounts.js";

export { accounts };

export const db = drizzle({ client: new pg.Pool() });

export const load = (): Promise<unknown> => db.select().from(accounts);
