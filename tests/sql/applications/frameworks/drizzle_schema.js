import { sql } from "drizzle-orm";
import * as pg from "drizzle-orm/pg-core";

export const role = pg.pgEnum("role", ["reader", "author"]);
export const users = pg.pgTable(
  "users",
  {
    id: pg.uuid().primaryKey().defaultRandom(),
    email: pg.varchar({ length: 99 }).notNull().unique(),
    role: role().default("reader"),
    tags: pg.text().array(),
  },
  (t) => [pg.check("named", sql`${t.email} <> ''`), pg.pgPolicy("own", { for: "select", using: sql`email = current_user` })],
);
export const posts = pg.pgTable(
  "posts",
  {
    id: pg.integer().primaryKey().generatedAlwaysAsIdentity(),
    author: pg.uuid().references(() => users.id, { onDelete: "cascade" }),
  },
  (t) => [pg.index("by_author").on(t.author, t.id.desc())],
);
