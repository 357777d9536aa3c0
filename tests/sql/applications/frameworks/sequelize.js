// Sequelize creates and alters its tables. findOrCreate defines a temporary PL/pgSQL function.
import { DataTypes, Op, Sequelize } from "sequelize";

const db = new Sequelize(process.env.DATABASE_URL, { logging: false, define: { timestamps: false } });
const show = (value) => console.log(JSON.stringify(value));
const User = db.define("user", {
  email: { type: DataTypes.CITEXT, unique: true },
  role: { type: DataTypes.ENUM("reader", "author"), defaultValue: "reader" },
  settings: { type: DataTypes.JSONB, comment: "Preferences" },
});
const Post = db.define("post", { title: DataTypes.STRING });
User.hasMany(Post);
await db.query("CREATE EXTENSION IF NOT EXISTS citext");
for (const options of [{ force: true }, {}, { alter: true }]) await db.sync(options);
for (const email of ["Ann@example.org", "ann@EXAMPLE.org"]) {
  show(await User.findOrCreate({ where: { email }, defaults: { settings: { page: { size: 20 } } } }));
}
const racing = await Promise.all([1, 2, 3].map(() => User.findOrCreate({ where: { email: "bob" } })));
show(racing.map(([, isNew]) => isNew).sort());
await Post.create({ title: "draft", userId: 1 });
show(await User.findAndCountAll({ where: { "settings.page.size": { [Op.gt]: 1 } }, include: Post, limit: 3 }));
const schema = db.getQueryInterface();
await schema.changeColumn("posts", "title", { type: DataTypes.ENUM("draft", "final") });
await schema.renameColumn("posts", "title", "state");
show(Object.entries(await schema.describeTable("users")).sort());
show((await schema.showIndex("users")).map((index) => index.definition));
show((await schema.getForeignKeyReferencesForTable("posts")).map((key) => key.referencedTableName));
await schema.dropAllTables();
await schema.dropAllEnums();
await db.close();
