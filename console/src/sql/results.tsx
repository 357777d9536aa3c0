import type { SqlMessage, SqlResult, SqlResults } from "../api/bodies.ts";
import { Problem } from "../api/problem.ts";
import { counted, duration } from "../format.ts";
import { Refusal } from "../parts/notices.tsx";

const UNKNOWN_OUTCOME =
  "The outcome is unknown: some or all statements may have been committed. Check the data before you run them again.";

/** The end of a run: its results, or the reason why none have arrived. */
export function Outcome({ outcome }: { outcome: SqlResults | Problem }) {
  if (!(outcome instanceof Problem)) return <Results answer={outcome} />;
  if (!outcome.isOutcomeUnknown) return <Refusal problem={outcome} />;
  return (
    <p class="notice bad" role="alert">
      {outcome.code === "timeout" ? "The node ends a run after 60 s." : "No result has arrived."} {UNKNOWN_OUTCOME}
    </p>
  );
}

function Results({ answer }: { answer: SqlResults }) {
  const { results, notices, error, rolled_back, outcome_unknown, took_ms } = answer;
  const lastCommit = results.map(({ tag }) => tag).lastIndexOf("COMMIT");
  const undone =
    lastCommit < 0 ? "All statements were rolled back" : "All statements after the last COMMIT were rolled back";
  const mark = outcome_unknown ? "outcome unknown" : rolled_back ? "rolled back" : "";
  return (
    <>
      {results.map((result, at) => (
        <Result key={at} result={result} mark={at > lastCommit ? mark : ""} />
      ))}
      {notices.map((notice, at) => (
        <p key={at} class="notice warn">
          {textOf(notice)}
        </p>
      ))}
      {error !== null && (
        <p class="notice bad" role="alert">
          {textOf(error)}
        </p>
      )}
      {rolled_back && (
        <p class="notice warn">
          {undone}
          {error === null && ", because a COMMIT is missing"}.
        </p>
      )}
      {outcome_unknown && <p class="notice warn">{UNKNOWN_OUTCOME}</p>}
      <p class="quiet" role="status">
        {error === null ? "Done in" : outcome_unknown ? "Ended after" : "Failed after"} {duration(took_ms)}
      </p>
    </>
  );
}

function textOf({ code, message, detail, hint }: SqlMessage): string {
  return [`${message} (${code})`, detail, hint].filter((line) => line !== null).join("\n");
}

function Result({ result: { tag, columns, rows, truncated }, mark }: { result: SqlResult; mark: string }) {
  return (
    <>
      <p>
        <span class="tag">{tag}</span> {mark !== "" && <b class="warn">{mark} </b>}
        {truncated && `Showing only the first ${counted(rows.length, "row")}.`}
      </p>
      {columns.length + rows.length > 0 && (
        <div class="result">
          <table aria-label="Result">
            <thead>
              <tr>
                {columns.map((name, at) => (
                  <th key={at} scope="col">
                    {name}
                  </th>
                ))}
              </tr>
            </thead>
            <tbody>
              {rows.map((row, number) => (
                <tr key={number}>
                  {row.map((value, at) => (
                    <td key={at}>{value ?? <i class="quiet">NULL</i>}</td>
                  ))}
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
    </>
  );
}
