import { useState } from "preact/hooks";

interface Properties {
  to: string;
  dollars: number;
  set: (dollars: number) => void;
}

/** The price of a gigabyte. A number that is being typed stays as it is, while those around it are redrawn. */
export function PriceField({ to, dollars, set }: Properties) {
  const [draft, setDraft] = useState<string | null>(null);
  const type = (text: string) => {
    setDraft(text);
    const typed = Number.parseFloat(text);
    if (typed >= 0) set(typed);
  };
  return (
    <input
      type="number"
      min="0"
      step="0.001"
      aria-label={`Dollars per gigabyte to ${to}`}
      value={draft ?? dollars}
      onInput={(event) => type(event.currentTarget.value)}
      onBlur={() => setDraft(null)}
    />
  );
}
