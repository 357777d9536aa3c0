import { PrismaPg } from "@prisma/adapter-pg";
import pg from "pg";

// Prisma stays at version 6, whose engines in WebAssembly come with the packages; the native ones would be downloaded.
// With any server, their adapter cannot read the types "char", name and name[], so this pool reports them as text.
const AS_TEXT: Record<number, number> = { 18: 25, 19: 25, 1003: 1009 };
const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL, allowExitOnIdle: true });
pool.on("connect", (client: any) =>
  client.connection.prependListener("rowDescription", ({ fields }: pg.QueryResult) => {
    for (const field of fields) field.dataTypeID = AS_TEXT[field.dataTypeID] ?? field.dataTypeID;
  }),
);

export default { experimental: { adapter: true }, engine: "js", schema: "schema.prisma", adapter: async () => new PrismaPg(pool) };
