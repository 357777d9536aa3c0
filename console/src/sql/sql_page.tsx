import { useState } from "preact/hooks";
import { useAsked, useDoing } from "../api/asked.ts";
import { link } from "../page.ts";
import { Empty, Refusal } from "../parts/notices.tsx";
import { Editor } from "./editor.tsx";
import { query } from "./query.ts";
import { Results } from "./results.tsx";
import { Schemas } from "./schemas.tsx";
import { Sessions } from "./sessions.tsx";
import { Sizes } from "./sizes.tsx";
import { Statements } from "./statements.tsx";

/** One database: a query editor, its tables, its sessions, and its slowest statements. */
export function SqlPage({ rest }: { rest: string[] }) {
  const { answer, problem } = useAsked<{ databases: string[] }>("/v1/sql/databases");
  // Its first client creates `postgres`.
  const names = [...(answer?.databases ?? []).filter((name) => name !== "postgres"), "postgres"];
  const database = rest[0] ?? names[0] ?? "postgres";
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
          {names.map((name) => (
            <option key={name}>{name}</option>
          ))}
        </select>
      </div>
      <Refusal problem={problem} />
      {answer !== null && <Database key={database} name={database} exists={answer.databases.includes(database)} />}
    </>
  );
}

function Database({ name, exists }: { name: string; exists: boolean }) {
  const [text, setText] = useState("");
  const [runs, setRuns] = useState(0);
  const edit = (text: string) => {
    // A new database must not replace the one that is in use.
    location.replace(link("sql", name));
    setText(text);
  };
  const run = useDoing(() => query(name, text).finally(() => setRuns(runs + 1)));
  return (
    <>
      <section class="card sql">
        <Editor text={text} edit={edit} run={run} />
        <Refusal problem={run.problem} />
        {run.result !== null && <Results answer={run.result} />}
      </section>
      {exists ? (
        <>
          <Schemas database={name} runs={runs} edit={edit} />
          <Sessions database={name} runs={runs} />
          <Sizes database={name} />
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
