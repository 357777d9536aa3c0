import { useState } from "preact/hooks";

/** A position in a list that the node returns in pages. */
export interface Paging {
  /** The cursor of the current page; null on the first. */
  cursor: string | null;
  number: number;
  forward: (cursor: string) => void;
  back: () => void;
}

export function usePaging(): Paging {
  const [cursors, setCursors] = useState<string[]>([]);
  return {
    cursor: cursors.at(-1) ?? null,
    number: cursors.length + 1,
    forward: (cursor) => setCursors([...cursors, cursor]),
    back: () => setCursors(cursors.slice(0, -1)),
  };
}

export function Pager({ paging, next }: { paging: Paging; next: string | null }) {
  if (paging.number === 1 && next === null) return null;
  return (
    <div class="actions pager">
      <button type="button" disabled={paging.number === 1} onClick={paging.back}>
        Previous
      </button>
      <span class="quiet">Page {paging.number}</span>
      <button type="button" disabled={next === null} onClick={() => next !== null && paging.forward(next)}>
        Next
      </button>
    </div>
  );
}
