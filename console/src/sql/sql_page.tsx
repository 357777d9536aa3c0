import { useAsked } from "../api/asked.ts";
import type { SqlDatabases } from "../api/bodies.ts";
import { link } from "../page.ts";
import { Empty, Refusal } from "../parts/notices.tsx";
import { Editor } from "./editor.tsx";
import { Schemas } from "./schemas.tsx";
import { Sessions } from "./sessions.tsx";
import { Sizes } from "./sizes.tsx";
import { Statements } from "./statements.tsx";
import { useWorkbench } from "./workbench.ts";

/** One database: a query editor, its tables, its sessions, and its slowest statements. */
export function SqlPage({ rest }: { rest: string[] }) {
  const { answer, problem } = useAsked<SqlDatabases>("/v1/sql/databases");
  // Its first client creates `postgres`.
  const names = [...(answer?.databases ?? []).filter((name) => name !== "postgres"), "postgres"];
  const isUsable = (name: string) => answer?.usable.includes(name) ?? true;
  const database = rest[0] ?? names.find(isUsable) ?? names[0] ?? "postgres";
  return (
    <>
      <div class="headline">
        <div>
          <h1>SQL</h1>
          <p>Statements run with your privileges, as for a client of this region.</p>
        </div>
        <select
          aria-label="Database"
          value={database}
          onChange={(event) => location.assign(link("sql", event.currentTarget.value))}
        >
          {[...new Set([...names, database])].map((name) => (
            <option key={name} value={name}>
              {isUsable(name) ? name : `${name} (no access)`}
            </option>
          ))}
        </select>
      </div>
      <Refusal problem={problem} />
      {answer !== null && (
        <Database
          key={database}
          name={database}
          exists={answer.databases.includes(database)}
          isUsable={isUsable(database)}
        />
      )}
    </>
  );
}

function Database({ name, exists, isUsable }: { name: string; exists: boolean; isUsable: boolean }) {
  const { runs } = useWorkbench();
  if (exists && !isUsable) {
    return (
      <>
        <section class="card">
          <Empty title={`You have no privileges in ${name}`}>
            A user needs a GRANT there. The read-only token has none.
          </Empty>
        </section>
        <Statements database={name} />
      </>
    );
  }
  return (
    <>
      <Editor database={name} />
      {exists ? (
        <>
          <Schemas database={name} runs={runs} />
          <Sessions database={name} />
          <Sizes database={name} runs={runs} />
          <Statements database={name} />
        </>
      ) : (
        <section class="card">
          <Empty title="No database">
            Choose postgres, and run <code>CREATE DATABASE shop</code>.
          </Empty>
        </section>
      )}
    </>
  );
}
