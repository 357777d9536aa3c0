// TypeORM generates a migration for each version of its entities, runs it, and then finds nothing left to change.
import { DataSource, EntitySchema } from "typeorm";

const entities = (roles) => [
  new EntitySchema({
    name: "user",
    columns: {
      id: { type: "uuid", primary: true, generated: "uuid" },
      email: { type: "citext", unique: true, comment: "The login" },
      role: { type: "enum", enum: roles, default: roles[0] },
      settings: { type: "jsonb", default: {} },
      credit: { type: "numeric", precision: 8, scale: 2, default: 0 },
      version: { type: "int", version: true },
    },
    checks: [{ expression: "credit >= 0" }],
    indices: [{ columns: ["role"], where: "credit > 1" }],
  }),
  new EntitySchema({
    name: "post",
    columns: { id: { type: "int", primary: true, generated: true } },
    relations: {
      author: { type: "many-to-one", target: "user", onDelete: "CASCADE" },
      likes: { type: "many-to-many", target: "user", joinTable: true },
    },
  }),
];

for (const roles of [["reader"], ["reader", "author"]]) {
  const db = await new DataSource({ type: "postgres", url: process.env.DATABASE_URL, entities: entities(roles) }).initialize();
  const pending = async () => (await db.driver.createSchemaBuilder().log()).upQueries.map((it) => it.query);
  const queries = await pending();
  const up = async (runner) => {
    for (const query of queries) await runner.query(query);
  };
  db.migrations.push({ name: `Roles170000000000${roles.length}`, up });
  console.log(queries, (await db.runMigrations()).length, await pending());
  const author = await db.getRepository("user").save({ email: `user ${roles.length}`, role: roles.at(-1) });
  await db.getRepository("post").save({ author, likes: [author] });
  const posts = await db.getRepository("post").find({ relations: { author: true, likes: true }, order: { id: "ASC" }, take: 2 });
  console.log(posts.map((post) => [post.id, post.author.role, post.likes.length]));
  await db.destroy();
}
