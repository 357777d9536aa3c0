// Prisma writes a migration, deploys it, reads the schema back, and runs its client.
import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { PrismaPg } from "@prisma/adapter-pg";

const prisma = (...words) => execFileSync("npx", ["prisma", ...words], { encoding: "utf8" });
mkdirSync("migrations/1_init", { recursive: true });
writeFileSync("migrations/1_init/migration.sql", prisma("migrate", "diff", "--from-empty", "--to-schema-datamodel", "schema.prisma", "--script"));
prisma("migrate", "deploy");
console.log(prisma("db", "pull", "--print"));
prisma("generate");

const { PrismaClient } = await import("@prisma/client");
const db = new PrismaClient({ adapter: new PrismaPg({ connectionString: process.env.DATABASE_URL }) });
const posts = { create: [{ price: 1 }, { price: 2 }] };
await db.user.create({ data: { email: "ann", tags: ["new"], settings: { pages: [1] }, posts } });
const promotion = { where: { email: "ann" }, create: { email: "ann" }, update: { role: "AUTHOR", tags: { push: "paid" } } };
await db.$transaction((tx) => tx.user.upsert(promotion), { isolationLevel: "Serializable" });
const where = { settings: { path: ["pages"], array_contains: [1] }, tags: { has: "paid" } };
console.log(await db.user.findMany({ where, select: { role: true, _count: true } }));
console.log(await db.post.aggregate({ _sum: { price: true } }));
console.log(await db.user.create({ data: { email: "ann" } }).catch((error) => error.code));
await db.$disconnect();
