import { integer, pgTable } from "drizzle-orm/pg-core";

/** The Drizzle model, which is the same for every database driver. */
export const accounts = pgTable("account", { id: integer().primaryKey(), balance: integer().notNull() });
