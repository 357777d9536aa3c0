import java.math.BigDecimal;
import java.sql.*;

/** JDBC applies migrations in transactions, and uses batches, procedures, cursors and metadata. */
public class Ledger {
    static final String[] MIGRATIONS = {
        "CREATE TABLE accounts (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, owner text UNIQUE, balance numeric(8, 2))",
        "ALTER TABLE accounts ADD tags text[], ADD parent bigint REFERENCES accounts; CREATE INDEX ON accounts (balance DESC)",
        """
        CREATE PROCEDURE pay(who text, INOUT amount numeric) LANGUAGE plpgsql AS $$
        BEGIN UPDATE accounts SET balance = balance + amount WHERE owner = who RETURNING balance INTO amount; END $$;
        CREATE FUNCTION richest() RETURNS refcursor LANGUAGE plpgsql AS $$
        DECLARE c refcursor; BEGIN OPEN c FOR SELECT owner FROM accounts ORDER BY balance DESC LIMIT 2; RETURN c; END $$""",
    };

    static void print(ResultSet rows, String... columns) throws SQLException {
        while (rows.next()) {
            for (String column : columns) System.out.print(rows.getObject(column) + " ");
            System.out.println();
        }
    }

    public static void main(String[] arguments) throws SQLException {
        var env = System.getenv();
        var url = "jdbc:postgresql://127.0.0.1:" + env.get("PGPORT") + "/" + env.get("PGDATABASE") + "?escapeSyntaxCallMode=callIfNoReturn";
        var db = DriverManager.getConnection(url, env.get("PGUSER"), env.get("PGPASSWORD"));
        db.setAutoCommit(false);
        for (String migration : MIGRATIONS) {
            db.createStatement().execute("SELECT pg_advisory_xact_lock(1); " + migration);
            db.commit();
        }
        var insert = db.prepareStatement("INSERT INTO accounts (owner, balance, tags) VALUES (?, ?, ?)", Statement.RETURN_GENERATED_KEYS);
        for (int n = 0; n < 12; n++) {
            insert.setString(1, "owner " + n);
            insert.setBigDecimal(2, BigDecimal.valueOf(n * 150, 2));
            insert.setArray(3, db.createArrayOf("text", new String[] {"a", null}));
            insert.addBatch();
        }
        insert.executeBatch();
        print(insert.getGeneratedKeys(), "id", "balance", "tags");
        var pay = db.prepareCall("{call pay(?, ?)}");
        pay.setString(1, "owner 3");
        pay.setBigDecimal(2, BigDecimal.valueOf(100));
        pay.registerOutParameter(2, Types.NUMERIC);
        pay.execute();
        var richest = db.prepareCall("{? = call richest()}");
        richest.registerOutParameter(1, Types.REF_CURSOR);
        richest.execute();
        print((ResultSet) richest.getObject(1), "owner");
        var upper = db.prepareCall("{? = call upper(?)}");
        upper.registerOutParameter(1, Types.VARCHAR);
        upper.setString(2, "paid");
        upper.execute();
        System.out.println(upper.getString(1) + " " + pay.getBigDecimal(2));
        db.commit();
        var meta = db.getMetaData();
        print(meta.getColumns(null, "public", "accounts", "%"), "COLUMN_NAME", "TYPE_NAME", "COLUMN_SIZE", "IS_AUTOINCREMENT");
        print(meta.getIndexInfo(null, "public", "accounts", false, false), "INDEX_NAME", "ASC_OR_DESC");
        print(meta.getImportedKeys(null, "public", "accounts"), "FK_NAME", "PKCOLUMN_NAME");
        print(meta.getProcedureColumns(null, "public", "pay", "%"), "COLUMN_NAME", "COLUMN_TYPE");
        print(meta.getTablePrivileges(null, "public", "accounts"), "GRANTEE", "PRIVILEGE");
    }
}
