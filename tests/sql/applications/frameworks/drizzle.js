// drizzle-kit generates a migration, runs it, pushes the schema and reads it back.
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync } from "node:fs";
import { count, eq } from "drizzle-orm";
import { drizzle } from "drizzle-orm/node-postgres";
import { migrate } from "drizzle-orm/node-postgres/migrator";
import { posts, users } from "./drizzle_schema.js";

const url = process.env.DATABASE_URL;
const kit = (command, ...options) => execFileSync("npx", ["drizzle-kit", command, "--dialect", "postgresql", ...options]);
const [migrationsFolder, pulled] = [mkdtempSync("out-"), mkdtempSync("out-")];
kit("generate", "--schema", "drizzle_schema.js", "--out", migrationsFolder);
const db = drizzle(url);
await migrate(db, { migrationsFolder });
kit("push", "--schema", "drizzle_schema.js", "--url", url, "--force");
await db.transaction(async (tx) => {
  const [{ id }] = await tx.insert(users).values({ email: "ann", tags: ["new"] }).returning();
  await tx.insert(posts).values([{ author: id }, { author: id }]);
});
const counts = db.select({ tags: users.tags, posts: count() }).from(users).innerJoin(posts, eq(posts.author, users.id));
console.log(await counts.groupBy(users.id));
kit("pull", "--url", url, "--out", pulled);
console.log(readFileSync(`${pulled}/schema.ts`, "utf8").split("\n").slice(1).sort().join("\n"));
await db.$client.end();
