import type { SqlMessage, SqlResult, SqlResults } from "../api/bodies.ts";
import { counted, duration } from "../format.ts";

export function Results({ answer }: { answer: SqlResults }) {
  const { results, notices, error, rolled_back, took_ms } = answer;
  return (
    <>
      {results.map((result, at) => (
        <Result key={at} result={result} />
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
      {rolled_back && <p class="notice warn">The transaction was not committed, and has been rolled back.</p>}
      <p class="quiet" role="status">
        {error === null ? "Done in" : "Failed after"} {duration(took_ms)}
      </p>
    </>
  );
}

function textOf({ code, message, detail, hint }: SqlMessage): string {
  return [`${message} (${code})`, detail, hint].filter((line) => line !== null).join("\n");
}

function Result({ result: { tag, columns, rows, truncated } }: { result: SqlResult }) {
  return (
    <>
      <p>
        <span class="tag">{tag}</span> {truncated && `Showing only the first ${counted(rows.length, "row")}.`}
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
