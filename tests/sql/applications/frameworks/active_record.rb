# ActiveRecord migrates up, uses its models, dumps and loads the schema, and migrates down.
require "active_record"
require "stringio"

ActiveRecord::Base.establish_connection(ENV.fetch("DATABASE_URL"))
ActiveRecord::Migration.verbose = false
connection = ActiveRecord::Base.connection

class CreateBlog < ActiveRecord::Migration[6.1]
  def self.version = 1

  def change
    enable_extension "pgcrypto"
    enable_extension "citext"
    create_table :users, id: :uuid, comment: "People" do |t|
      t.citext :email, null: false, index: { unique: true }
      t.string :name, default: "nobody", limit: 40
      t.jsonb :settings, default: {}
      t.string :tags, array: true, default: []
      t.decimal :credit, precision: 8, scale: 2, default: 0
      t.interval :trial
      t.timestamps
    end
    create_table :posts do |t|
      t.references :user, type: :uuid, foreign_key: { on_delete: :cascade }
      t.text :body
      t.integer :lock_version, default: 0
    end
    up_only { add_index :users, "lower(name)", where: "credit > 0", name: "paying" }
    add_check_constraint :users, "credit >= 0", name: "solvent"
  end
end

class User < ActiveRecord::Base
  has_many :posts
end

class Post < ActiveRecord::Base
  belongs_to :user
end

def migrate(direction, version)
  migrations = [CreateBlog.new("CreateBlog", 1)]
  ActiveRecord::Migrator.new(direction, migrations, ActiveRecord::SchemaMigration, version).migrate
end

migrate(:up, 1)
user = User.create!(email: "Ann@example.org", tags: ["new"], trial: 3.days)
user.posts.create!(body: "first")
user.with_lock { user.update!(credit: 2) }
p User.create_or_find_by(email: "ann@EXAMPLE.org").slice(:tags, :trial, :credit)
p Post.upsert_all([{ id: 9, body: "imported" }]).to_a, connection.reset_pk_sequence!("posts")
connection.change_column :posts, :body, :string, limit: 20
connection.add_index :posts, :body, algorithm: :concurrently
schema = ActiveRecord::SchemaDumper.dump(connection, StringIO.new).string
puts schema
connection.truncate_tables("users", "posts")
eval(schema)
migrate(:down, 0)
p connection.tables.sort
