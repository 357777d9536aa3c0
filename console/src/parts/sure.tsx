import { useState } from "preact/hooks";

interface Properties {
  /** The button's text at first. */
  title: string;
  /** Its text before it acts, such as how far that goes. */
  question: string;
  act: () => void;
  disabled: boolean;
}

/** A button for what cannot be undone: it acts at the second click, and forgets the first one when the visitor turns to something else. */
export function Sure({ title, question, act, disabled }: Properties) {
  const [asked, setAsked] = useState(false);
  const press = (event: MouseEvent) => {
    // The second half of a double click is no answer to the question.
    if (event.detail > 1) return;
    if (asked) act();
    setAsked(!asked);
  };
  return (
    <button type="button" class="danger" onClick={press} onBlur={() => setAsked(false)} disabled={disabled}>
      {asked ? question : title}
    </button>
  );
}
